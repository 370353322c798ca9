/**
 * Gives each start of PostgreSQL the module that holds cancel requests back, unless it cannot be loaded there
 * (`roadmap/0030-held-cancels.md`). Only the command line of the member's own server names the module.
 */
import { readFileSync } from "node:fs";
import { messageOf } from "../../base/message-of.ts";
import { nullOnError } from "../../base/on-error.ts";
import type { CancelHoldStatus } from "../../cluster/failover/held-cancels.ts";
import { SHARED_PRELOAD_LIBRARIES } from "../../cluster/parameters/check-parameters.ts";
import {
  HOLD_CANCEL_FILE,
  holdCancelArguments,
  tryHoldCancel,
  writeHoldCancel,
} from "../../postgres/failover/hold-cancel.ts";
import { runShortProgram } from "../../system/program.ts";
import type { SupervisorComponents } from "../components.ts";

export class CancelHold {
  readonly #components: SupervisorComponents;
  #problem: string | null = null;
  /** The operator's `shared_preload_libraries` at the last start. */
  #libraries = "";
  /** The last server that was seen listening. It stays after its exit, because a failover asks what it had. */
  #seen: { readonly pid: number; readonly isLoaded: boolean } | null = null;

  constructor(components: SupervisorComponents) {
    this.#components = components;
  }

  get status(): CancelHoldStatus {
    const { running, place } = this.#components.postmaster;
    // An absence is checked again. After a power failure, the pid file of an earlier server with the same id makes
    // a server seem to listen before it has loaded its libraries.
    if (running !== null && place !== null && !(running.pid === this.#seen?.pid && this.#seen.isLoaded)) {
      // The process may have exited meanwhile, which leaves no memory map.
      const maps = nullOnError(() => readFileSync(`/proc/${running.pid}/maps`, "utf8"));
      if (maps) this.#seen = { pid: running.pid, isLoaded: maps.includes(`/${HOLD_CANCEL_FILE}`) };
    }
    const isLoaded = this.#seen?.isLoaded === true;
    return { isLoaded, ...(isLoaded || this.#problem === null ? {} : { problem: this.#problem }) };
  }

  /**
   * Returns the further arguments for a start with `command`. They are empty if the module is not wanted or
   * cannot be written. The promise never rejects, because PostgreSQL must start in any case.
   */
  async startArguments(command: readonly string[]): Promise<readonly string[]> {
    const { configuration, paths } = this.#components;
    this.#problem = null;
    if (configuration.effective?.holdsCancels !== true) return [];
    try {
      await writeHoldCancel(paths.holdCancelFile);
      const libraries = await runShortProgram([...command, "-C", SHARED_PRELOAD_LIBRARIES]);
      // If PostgreSQL cannot read its files, the start itself reports the error.
      if (!libraries.ok) return [];
      this.#libraries = libraries.value.stdout.replace(/\n$/, "");
      return holdCancelArguments(paths.holdCancelFile, this.#libraries);
    } catch (error) {
      this.recordProblem(messageOf(error));
      return [];
    }
  }

  recordProblem(why: string): void {
    this.#problem = why;
    this.#components.log.warn("supervisor.start.without-hold-cancel", { why });
  }

  /**
   * Checks whether PostgreSQL loads the module together with the operator's libraries, one of which may object to it.
   * The trial needs no port and no shared memory. One that cannot be prepared does not clear the module.
   */
  async isLoadable(): Promise<boolean> {
    const { installation, paths, log } = this.#components;
    try {
      const trial = await tryHoldCancel({
        binDirectory: installation.binDirectory,
        dataDirectory: paths.dataDirectory,
        file: paths.holdCancelFile,
        libraries: this.#libraries,
        trialDirectory: `${paths.trialDirectory}-module`,
      });
      return trial.ok;
    } catch (error) {
      log.info("supervisor.start.hold-cancel-untried", { why: messageOf(error) });
      return false;
    }
  }
}
