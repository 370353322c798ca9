/**
 * The one way to start a PostgreSQL that is not the member's own: for a trial, a recovery, a check or an upgrade. Whatever its files say, it
 * has no TCP port, archives nothing, starts no workers and connects to nobody.
 */
import { closeSync, existsSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Clock } from "../base/clock.ts";
import { childOf, type StartedProcess, signalProcess } from "../system/own-processes.ts";
import { type ProgramOptions, type ProgramResult, runProgram, serverEnvironment } from "../system/program.ts";
import type { Limit } from "../system/program-limit.ts";

/** They go on the command line, where ALTER SYSTEM does not reach, and which every user of the host can read. Null: as the files say. */
export type ScratchSettings = Readonly<Record<string, string | null>>;

const SEALED: ScratchSettings = {
  // Nobody reaches it. A server must listen somewhere: in its own directory nobody finds the socket, and the path is never too long.
  listen_addresses: "",
  unix_socket_directories: ".",
  external_pid_file: "scratch.pid",
  ssl: "off",
  // It reaches nobody: subscriptions and the jobs of extensions are background workers.
  max_worker_processes: "0",
  max_logical_replication_workers: "0",
  autovacuum: "off",
  primary_conninfo: "",
  synchronous_standby_names: "",
  archive_mode: "off",
  archive_command: "",
  archive_library: "",
  archive_cleanup_command: "",
  recovery_end_command: "",
  // The member's own server has the memory.
  shared_buffers: "128MB",
  huge_pages: "off",
  // Its data may become the cluster's, which `pg_rewind` needs this for.
  wal_log_hints: "on",
  // Its log is read.
  logging_collector: "off",
  log_destination: "stderr",
  log_min_messages: "warning",
  log_error_verbosity: "default",
  lc_messages: "C",
};

const POLL_MS = 100;
/** At an immediate shutdown the postmaster kills its children after five seconds. Only a disk that hangs keeps it longer. */
const QUIT_MS_MAX = 60_000;

export interface Scratch extends ProgramOptions {
  readonly binDirectory: string;
  readonly dataDirectory: string;
  /** What differs from a sealed server. */
  readonly settings: ScratchSettings;
  /** Arguments that count less than `settings`. */
  readonly commandLine?: readonly string[];
}

/** Also for a program that starts such a server itself. */
export function scratchArguments(settings: ScratchSettings): readonly string[] {
  return Object.entries({ ...SEALED, ...settings }).flatMap(([name, value]) =>
    value === null ? [] : ["-c", `${name}=${value}`],
  );
}

/**
 * Runs a server to its end, as one in a directory without WAL comes to by itself.
 *
 * @param statement on one line. With it the server is a single-user one, which ends any recovery, answers and shuts down.
 */
export function runScratch(scratch: Scratch & Limit, statement?: string): Promise<ProgramResult> {
  const { binDirectory, dataDirectory, settings, commandLine = [], ...run } = scratch;
  const isAlone = statement !== undefined;
  const own = { data_directory: dataDirectory, ...(isAlone ? { exit_on_error: "on" } : {}), ...settings };
  const args = [...commandLine, "-D", dataDirectory, ...scratchArguments(own)];
  return runProgram({
    directory: dataDirectory,
    ...run,
    // People drop the other two databases of initdb.
    command: [join(binDirectory, "postgres"), ...(isAlone ? ["--single", ...args, "template0"] : args)],
    environment: serverEnvironment(process.env, dataDirectory),
    ...(isAlone ? { input: `${statement}\n` } : {}),
  });
}

export interface ScratchServerOptions extends Scratch {
  /** For its files and its socket. */
  readonly workDirectory: string;
  /** Its files are named after it. */
  readonly name: string;
  /** The text of its configuration file, which only this user reads. */
  readonly configuration: string;
  /** Its one rule for connections. Absent: nobody is let in. */
  readonly hba?: string;
  /** Its output is appended there. */
  readonly logFile?: string;
  /** Shuts it down at once. */
  readonly signal: AbortSignal;
}

/** A server that runs until it is stopped. With `await using` it is always stopped, and its files are removed. */
export class ScratchServer implements AsyncDisposable {
  /** Resolves when it has ended: with whether it did so cleanly. */
  readonly ended: Promise<boolean>;
  /** For a single-user server after it. */
  readonly scratch: Scratch & Limit;
  readonly #files: readonly string[];
  readonly #killed = new AbortController();
  #process: StartedProcess | null = null;
  #isRunning = true;

  constructor(options: ScratchServerOptions) {
    const { workDirectory, name, configuration, hba = "local all all reject", logFile, ...scratch } = options;
    const configFile = join(workDirectory, `${name}.conf`);
    const hbaFile = join(workDirectory, `${name}-hba.conf`);
    this.#files = [configFile, hbaFile];
    writeFileSync(configFile, configuration, { mode: 0o600 });
    writeFileSync(hbaFile, `${hba}\n`, { mode: 0o600 });
    const own = { config_file: configFile, hba_file: hbaFile, ident_file: "/dev/null" };
    this.scratch = {
      ...scratch,
      settings: { ...own, unix_socket_directories: workDirectory, ...scratch.settings },
    };
    const output = logFile === undefined ? null : openSync(logFile, "a", 0o600);
    if (scratch.signal.aborted) this.#killed.abort();
    const quit = () => void this.stop("immediate");
    scratch.signal.addEventListener("abort", quit);
    this.ended = runScratch({
      ...this.scratch,
      ...(output === null ? {} : { output }),
      signal: this.#killed.signal,
      onStarted: (pid) => {
        this.#process = childOf(pid);
      },
    }).then(({ ok }) => {
      scratch.signal.removeEventListener("abort", quit);
      this.#isRunning = false;
      // The postmaster ends with 0 after an immediate shutdown, too.
      return ok && !scratch.signal.aborted;
    });
    if (output !== null) closeSync(output);
  }

  get isRunning(): boolean {
    return this.#isRunning;
  }

  /** Waits until it accepts connections, and `isSo`. @returns false if it has ended instead. */
  async untilReady(clock: Clock, isSo = () => true): Promise<boolean> {
    const file = join(this.scratch.dataDirectory, "postmaster.pid");
    const isReady = () => existsSync(file) && readFileSync(file, "utf8").split("\n")[7]?.trim() === "ready";
    while (this.#isRunning && !(isSo() && isReady())) await clock.sleep(POLL_MS);
    return this.#isRunning;
  }

  /** A fast one has no deadline, because its checkpoint grows with the data. @returns whether it has ended cleanly. */
  stop(mode: "fast" | "immediate"): Promise<boolean> {
    if (this.#process !== null) signalProcess(this.#process, mode === "fast" ? "SIGINT" : "SIGQUIT");
    if (mode === "fast") return this.ended;
    const timer = setTimeout(() => this.#killed.abort(), QUIT_MS_MAX);
    return this.ended.finally(() => clearTimeout(timer));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop("immediate");
    for (const file of this.#files) rmSync(file, { force: true });
  }
}
