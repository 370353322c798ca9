/**
 * Starts, watches and stops the PgBouncer process. Like PostgreSQL, the process outlives the supervisor, and
 * the next supervisor finds it by its working directory (invariant A6).
 */
import { closeSync, fstatSync, openSync, readFileSync } from "node:fs";
import type { Clock } from "../../base/clock.ts";
import { messageOf } from "../../base/message-of.ts";
import type { PoolerHost } from "../../cluster/pooler/pooler.ts";
import { INI_FILE } from "../../postgres/pooler/render-pooler.ts";
import {
  allProcesses,
  directoryId,
  processWorkingIn,
  readProcess,
  type StartedProcess,
  signalProcess,
  startedProcessOf,
} from "../../system/own-processes.ts";
import { giveOrdinaryPriority, programEnvironment, startDaemon } from "../../system/program.ts";
import { onProcessExit } from "../process/process-exit.ts";
import { isSameProcess } from "../process/process-table.ts";

export interface PoolerProcessOptions {
  readonly directory: string;
  readonly logFile: string;
  readonly clock: Clock;
  /** Called with PgBouncer's last error messages when it has exited without a call of `stop`. */
  readonly onCrash: (lastErrors: string) => void;
}

/**
 * How long running transactions get at a stop. The time is short because idle clients cannot start a
 * transaction meanwhile, and a pooled session keeps its server connection for all of it.
 */
const TRANSACTION_GRACE_MS = 5_000;
const EXIT_WAIT_MS = 1_000;
const POLL_MS = 5;

export class PoolerProcess {
  readonly #options: PoolerProcessOptions;
  #running: (StartedProcess & { readonly forget: () => void }) | null = null;

  constructor(options: PoolerProcessOptions) {
    this.#options = options;
  }

  /** The PgBouncer process, or null if none runs. */
  get running(): StartedProcess | null {
    return this.#running;
  }

  /** Finds and watches the PgBouncer that an earlier supervisor has started. */
  adopt(): void {
    const found = findPooler(this.#options.directory);
    if (found !== null) this.#watch(found, 0);
  }

  /**
   * Starts PgBouncer.
   * @throws {Error} with the cause of the failure, and with a remedy if the port is not available.
   */
  start(program: string, listen: PoolerHost["listen"]): void {
    requireFreePort(listen);
    const { directory, logFile } = this.#options;
    const output = openSync(logFile, "a", 0o600);
    try {
      const logOffset = fstatSync(output).size;
      const environment = programEnvironment(process.env);
      const child = startDaemon([program, `./${INI_FILE}`], { output, directory, environment });
      giveOrdinaryPriority(child.pid);
      const started = startedProcessOf(child.pid);
      if (started === null)
        throw new Error(`PgBouncer exited right after its start: ${this.#lastErrors(logOffset)}`);
      this.#watch(started, logOffset);
    } finally {
      closeSync(output);
    }
  }

  /**
   * Stops PgBouncer. It stops listening at once, and running transactions get `withinMs` to complete. Then it
   * exits, which closes its clients' connections.
   */
  async stop(withinMs = TRANSACTION_GRACE_MS): Promise<void> {
    const running = this.#running;
    if (running === null) return;
    this.release();
    const { clock } = this.#options;
    for (const signal of ["SIGINT", "SIGQUIT", "SIGKILL"] as const) {
      signalProcess(running, signal);
      const untilMs = clock.nowMs() + (signal === "SIGINT" ? withinMs : EXIT_WAIT_MS);
      while (isSameProcess(running.pid, running.startTicks) && clock.nowMs() < untilMs)
        await clock.sleep(POLL_MS);
    }
  }

  /** Stops watching PgBouncer, which keeps running without this supervisor. */
  release(): void {
    this.#running?.forget();
    this.#running = null;
  }

  #watch({ pid, startTicks }: StartedProcess, logOffset: number): void {
    const forget = onProcessExit({ pid, startTicks }, () => {
      this.#running = null;
      this.#options.onCrash(this.#lastErrors(logOffset));
    });
    this.#running = { pid, startTicks, forget };
  }

  /**
   * Returns PgBouncer's last errors from its log. Messages about single connections are omitted, because they
   * name clients.
   */
  #lastErrors(logOffset: number): string {
    const { logFile } = this.#options;
    try {
      const logTail = readFileSync(logFile).subarray(logOffset).subarray(-4_096).toString();
      const errors = [...logTail.matchAll(/\] (?:FATAL|ERROR) (?![CS]-0x)(.*)/g)].map(([, line]) => line);
      return errors.length === 0 ? `see ${logFile}` : errors.slice(-2).join("; ");
    } catch (error) {
      return `its log cannot be read (${messageOf(error)})`;
    }
  }
}

/** Returns the PgBouncer whose working directory is `path`, or null if there is none. */
export function findPooler(path: string): StartedProcess | null {
  const directory = directoryId(path);
  if (directory === null) return null;
  const found = allProcesses()
    .map((pid) => processWorkingIn(directory, pid))
    .find((each) => each !== null && readProcess(each.pid, "cmdline")?.endsWith(`\0./${INI_FILE}\0`));
  return found ?? null;
}

/**
 * Throws if the address cannot be bound. PgBouncer itself only logs a warning about an address that is in
 * use, as long as it can bind another one.
 */
function requireFreePort({ host, port }: PoolerHost["listen"]): void {
  try {
    const hostname = host === "*" ? "0.0.0.0" : host;
    Bun.listen({ hostname, port, exclusive: true, socket: { data: () => undefined } }).stop(true);
  } catch (error) {
    const code = error instanceof Error && "code" in error ? String(error.code) : messageOf(error);
    const hint =
      code === "EADDRINUSE"
        ? "Debian's package starts a PgBouncer of its own there: 'systemctl disable --now pgbouncer'. Or set"
        : "Set";
    throw new Error(`it cannot listen on port ${port} of ${host} (${code}). ${hint} pooler.listen`);
  }
}
