/** PgBouncer's process. Like PostgreSQL it outlives the supervisor, and the next one finds it by its working directory (A6). */
import { closeSync, fstatSync, openSync, readdirSync, readFileSync } from "node:fs";
import type { Clock } from "../../base/clock.ts";
import { messageOf } from "../../base/message-of.ts";
import type { PoolerHost } from "../../cluster/pooler/pooler.ts";
import { INI_FILE } from "../../postgres/pooler/render-pooler.ts";
import {
  childOf,
  directoryId,
  processIn,
  readProcess,
  type StartedProcess,
  signalProcess,
} from "../../system/own-processes.ts";
import { giveOrdinaryPriority, programEnvironment, startDaemon } from "../../system/program.ts";
import { onProcessEnd } from "../process/process-end.ts";
import { isSameProcess } from "../process/process-table.ts";

export interface PoolerProcessOptions {
  readonly directory: string;
  readonly logFile: string;
  readonly clock: Clock;
  /** It has ended without `stop`. */
  readonly onCrash: (lastWords: string) => void;
}

/** Idle clients cannot go on meanwhile, and a session keeps its server for all of it. */
const FINISH_MS = 5_000;
const STOP_MS = 1_000;
const POLL_MS = 5;

export class PoolerProcess {
  readonly #options: PoolerProcessOptions;
  #running: (StartedProcess & { readonly forget: () => void }) | null = null;

  constructor(options: PoolerProcessOptions) {
    this.#options = options;
  }

  /** Null: it does not run. */
  get running(): StartedProcess | null {
    return this.#running;
  }

  /** Finds the one that an earlier supervisor has started. */
  adopt(): void {
    const found = findPooler(this.#options.directory);
    if (found !== null) this.#watch(found, 0);
  }

  /** @throws {Error} with the way out. */
  start(program: string, listen: PoolerHost["listen"]): void {
    requireFreePort(listen);
    const { directory, logFile } = this.#options;
    const output = openSync(logFile, "a", 0o600);
    try {
      const logFrom = fstatSync(output).size;
      const environment = programEnvironment(process.env);
      const child = startDaemon([program, `./${INI_FILE}`], { output, directory, environment });
      giveOrdinaryPriority(child.pid);
      const started = childOf(child.pid);
      if (started === null)
        throw new Error(`PgBouncer exited right after its start: ${this.#lastWords(logFrom)}`);
      this.#watch(started, logFrom);
    } finally {
      closeSync(output);
    }
  }

  /** It stops listening at once, and running transactions get `withinMs`. Then its clients' connections end with it. */
  async stop(withinMs = FINISH_MS): Promise<void> {
    const running = this.#running;
    if (running === null) return;
    this.release();
    const { clock } = this.#options;
    for (const signal of ["SIGINT", "SIGQUIT", "SIGKILL"] as const) {
      signalProcess(running, signal);
      const untilMs = clock.nowMs() + (signal === "SIGINT" ? withinMs : STOP_MS);
      while (isSameProcess(running.pid, running.startTicks) && clock.nowMs() < untilMs)
        await clock.sleep(POLL_MS);
    }
  }

  /** It goes on without this supervisor. */
  release(): void {
    this.#running?.forget();
    this.#running = null;
  }

  #watch({ pid, startTicks }: StartedProcess, logFrom: number): void {
    const forget = onProcessEnd({ pid, startTicks }, () => {
      this.#running = null;
      this.#options.onCrash(this.#lastWords(logFrom));
    });
    this.#running = { pid, startTicks, forget };
  }

  /** Only its own fatal messages: other lines name clients. */
  #lastWords(logFrom: number): string {
    const { logFile } = this.#options;
    try {
      const end = readFileSync(logFile).subarray(logFrom).subarray(-4_096).toString();
      const said = [...end.matchAll(/\] (?:FATAL|ERROR) (?![CS]-0x)(.*)/g)].map(([, line]) => line);
      return said.length === 0 ? `see ${logFile}` : said.slice(-2).join("; ");
    } catch (error) {
      return `its log cannot be read (${messageOf(error)})`;
    }
  }
}

/** The PgBouncer that works in this directory. Null: none does. */
export function findPooler(path: string): StartedProcess | null {
  const directory = directoryId(path);
  if (directory === null) return null;
  const found = readdirSync("/proc")
    .filter((name) => /^\d+$/.test(name))
    .map((name) => processIn(directory, Number(name)))
    .find((each) => each !== null && readProcess(each.pid, "cmdline")?.endsWith(`\0./${INI_FILE}\0`));
  return found ?? null;
}

/** PgBouncer only warns of an address that is taken, if it gets another one. */
function requireFreePort({ host, port }: PoolerHost["listen"]): void {
  try {
    const hostname = host === "*" ? "0.0.0.0" : host;
    Bun.listen({ hostname, port, exclusive: true, socket: { data: () => undefined } }).stop(true);
  } catch (error) {
    const code = error instanceof Error && "code" in error ? String(error.code) : messageOf(error);
    const other =
      code === "EADDRINUSE"
        ? "Debian's package starts a PgBouncer of its own there: 'systemctl disable --now pgbouncer'. Or set"
        : "Set";
    throw new Error(`it cannot listen on port ${port} of ${host} (${code}). ${other} pooler.listen`);
  }
}
