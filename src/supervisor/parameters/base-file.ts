/**
 * Protects against errors in the base file, which is the data directory's own `postgresql.conf`.
 *
 * One typo in that file, or in a file that it includes, makes PostgreSQL ignore every reload and refuse every
 * start, and a failover depends on both. So the supervisor keeps a copy of the last text that PostgreSQL
 * accepted, and includes the copy instead until the file is repaired. The user's files are never changed.
 */
import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import { writeDurably } from "../../disk/durable-file.ts";
import { unlessMissing } from "../../disk/missing.ts";
import { readFlatConfig } from "../../postgres/parameters/flat-config.ts";
import { failureMessagesOf } from "../../postgres/parameters/validate-config.ts";
import { runShortProgram } from "../../system/program.ts";
import type { StatePaths } from "../state-directory.ts";

export interface BaseFileOptions {
  readonly paths: Pick<StatePaths, "dataDirectory" | "stateDirectory" | "acceptedBaseFile">;
  readonly binDirectory: () => string;
  /** Called when `fallbackFile` has changed. */
  readonly onChange: () => void;
  readonly log: Log;
}

export class BaseFile {
  readonly #options: BaseFileOptions;
  /**
   * The text that PostgreSQL has rejected, its reason, and whether an accepted copy exists. Null if
   * PostgreSQL accepts the base file, or has not been asked yet.
   */
  #rejected: { readonly text: string; readonly why: string; readonly hasCopy: boolean } | null = null;
  #isOnChangePending = false;
  #runningCheck: Promise<void> = Promise.resolve();
  #queuedCheck: Promise<void> | null = null;
  #lastLoggedError = "";

  constructor(options: BaseFileOptions) {
    this.#options = options;
  }

  /**
   * The accepted copy to include instead of the base file. Null if the base file is not rejected, or if there
   * is no copy.
   */
  get fallbackFile(): string | null {
    return this.#rejected?.hasCopy === true ? this.#options.paths.acceptedBaseFile : null;
  }

  /** The text for `configProblem` in `MemberStatus`, or null if the base file is not rejected. */
  get problem(): string | null {
    if (this.#rejected === null) return null;
    const { why, hasCopy } = this.#rejected;
    const consequence = hasCopy
      ? "It uses the last version that it accepted"
      : "It may ignore reloads and would not start, so a failover may stall";
    return `PostgreSQL rejects its postgresql.conf: ${why}. ${consequence}`;
  }

  /**
   * Whether `check` must be called again. The repair of an included file is not noticed in any other way, so
   * a rejected configuration is read repeatedly.
   */
  get needsCheck(): boolean {
    return this.#rejected !== null || this.#isOnChangePending;
  }

  /**
   * Reads the base file with its includes, and lets PostgreSQL validate the text if it has changed. The
   * promise never rejects, and a stalled disk blocks only these checks.
   */
  check(): Promise<void> {
    this.#queuedCheck ??= this.#runningCheck.then(() => {
      this.#queuedCheck = null;
      this.#runningCheck = this.#check().catch((error: unknown) => this.#logErrorOnce(error));
      return this.#runningCheck;
    });
    return this.#queuedCheck;
  }

  async #check(): Promise<void> {
    const previousFallback = this.fallbackFile;
    await this.#validate();
    this.#isOnChangePending ||= this.fallbackFile !== previousFallback;
    if (this.#isOnChangePending) this.#options.onChange();
    this.#isOnChangePending = false;
  }

  async #validate(): Promise<void> {
    const { paths, log } = this.#options;
    const file = join(paths.dataDirectory, "postgresql.conf");
    const text = await unlessMissing(readFlatConfig(file));
    if (text === this.#rejected?.text) return;
    if (text === null || text === (await unlessMissing(readFile(paths.acceptedBaseFile, "latin1")))) {
      this.#rejected = null;
      return;
    }
    const why = await this.#whyRejected(file);
    // If the files changed while PostgreSQL read them, its answer may be about a different text.
    if (text !== (await unlessMissing(readFlatConfig(file)))) return this.#validate();
    this.#rejected = why === null ? null : { text, why, hasCopy: existsSync(paths.acceptedBaseFile) };
    if (why === null) writeDurably(paths.acceptedBaseFile, (write) => write(Buffer.from(text, "latin1")));
    else log.warn("supervisor.config.rejected", { why });
  }

  /**
   * Returns why PostgreSQL rejects the file, or null if it accepts the file. The check uses another data
   * directory in order to exclude `postgresql.auto.conf`, for which there is no fallback copy.
   */
  async #whyRejected(file: string): Promise<string | null> {
    const { paths, binDirectory } = this.#options;
    const settings = [`config_file=${file}`, `data_directory=${paths.stateDirectory}`, "lc_messages=C"];
    const options = [...settings, "log_min_messages=warning"].flatMap((setting) => ["-c", setting]);
    const program = join(binDirectory(), "postgres");
    const run = await runShortProgram([program, "-D", paths.stateDirectory, ...options, "-C", "port"]);
    if (run.ok) return null;
    if (!run.error.stderr.includes("contains errors")) throw new Error(run.error.message);
    return failureMessagesOf(run.error.stderr);
  }

  #logErrorOnce(error: unknown): void {
    if (messageOf(error) === this.#lastLoggedError) return;
    this.#lastLoggedError = messageOf(error);
    this.#options.log.warn("supervisor.config.not-checked", { error: this.#lastLoggedError });
  }
}
