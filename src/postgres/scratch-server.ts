/**
 * The only code that starts a *scratch server*: a temporary PostgreSQL for a test, a recovery, a check or an
 * upgrade, as opposed to the member's regular server. Whatever its files say, a scratch server has no TCP
 * port, archives nothing, starts no background workers and connects to no other server, unless the caller's
 * settings ask for that.
 */
import { closeSync, existsSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Clock } from "../base/clock.ts";
import { type StartedProcess, signalProcess, startedProcessOf } from "../system/own-processes.ts";
import { type ProgramOptions, type ProgramResult, runProgram, serverEnvironment } from "../system/program.ts";
import type { Limit } from "../system/program-limit.ts";
import { replaySpoolVariables } from "./backup/replay-spool.ts";

/**
 * The settings of a scratch server. They are passed on the command line, which ALTER SYSTEM cannot override,
 * and which every user of the host can read. Null leaves a setting as the configuration files have it.
 */
export type ScratchSettings = Readonly<Record<string, string | null>>;

/** The default settings, which isolate a scratch server from everything else. */
const ISOLATED_SETTINGS: ScratchSettings = {
  // No client can reach the server. It must listen somewhere, so its socket is in its own directory, where
  // nobody finds it and where the path is never too long.
  listen_addresses: "",
  unix_socket_directories: ".",
  external_pid_file: "scratch.pid",
  ssl: "off",
  // The server connects to nobody. Subscriptions and the jobs of extensions would run as background workers.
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
  // The host's memory is needed for the member's regular server.
  shared_buffers: "128MB",
  huge_pages: "off",
  // The data may become the cluster's, and `pg_rewind` then needs this setting.
  wal_log_hints: "on",
  // guacamole reads the server's log, so its destination and format are fixed.
  logging_collector: "off",
  log_destination: "stderr",
  log_min_messages: "warning",
  log_error_verbosity: "default",
  lc_messages: "C",
};

const POLL_MS = 100;
/**
 * How long an immediate shutdown may take before the server is killed. The postmaster kills its children
 * after five seconds, so only a disk that hangs makes it take longer.
 */
const IMMEDIATE_SHUTDOWN_MS_MAX = 60_000;

export interface ScratchOptions extends ProgramOptions {
  readonly binDirectory: string;
  readonly dataDirectory: string;
  /** The settings that add to or override the defaults in `ISOLATED_SETTINGS`. */
  readonly settings: ScratchSettings;
  /**
   * More arguments for `postgres`. `settings` and the defaults in `ISOLATED_SETTINGS` take precedence over
   * them.
   */
  readonly commandLine?: readonly string[];
}

/**
 * Returns the `-c` arguments for a scratch server. They can also be passed to a program that starts such a
 * server itself.
 */
export function scratchArguments(settings: ScratchSettings): readonly string[] {
  return Object.entries({ ...ISOLATED_SETTINGS, ...settings }).flatMap(([name, value]) =>
    value === null ? [] : ["-c", `${name}=${value}`],
  );
}

/**
 * Runs a scratch server until it exits. A server in a directory without WAL exits by itself.
 *
 * @param statement SQL on one line. If it is given, the server runs in single-user mode: it finishes any
 * recovery, runs the statement and shuts down.
 */
export function runScratch(scratch: ScratchOptions & Limit, statement?: string): Promise<ProgramResult> {
  const { binDirectory, dataDirectory, settings, commandLine = [], ...run } = scratch;
  const isSingleUser = statement !== undefined;
  const allSettings = {
    data_directory: dataDirectory,
    ...(isSingleUser ? { exit_on_error: "on" } : {}),
    ...settings,
  };
  const args = [...commandLine, "-D", dataDirectory, ...scratchArguments(allSettings)];
  return runProgram({
    directory: dataDirectory,
    ...run,
    // Single-user mode uses `template0`, because users may have dropped `postgres` and `template1`.
    command: [join(binDirectory, "postgres"), ...(isSingleUser ? ["--single", ...args, "template0"] : args)],
    environment: { ...serverEnvironment(process.env, dataDirectory), ...replaySpoolVariables(dataDirectory) },
    ...(isSingleUser ? { input: `${statement}\n` } : {}),
  });
}

export interface ScratchServerOptions extends ScratchOptions {
  /** The directory for the server's configuration files and its socket. */
  readonly workDirectory: string;
  /** The prefix of the names of the server's configuration files. */
  readonly name: string;
  /** The text of the server's configuration file, which only this system user can read. */
  readonly configuration: string;
  /** The only line of the server's `pg_hba.conf`. If absent, all connections are rejected. */
  readonly hba?: string;
  /** The file to which the server's output is appended. */
  readonly logFile?: string;
  /** Aborting this signal shuts the server down immediately. */
  readonly signal: AbortSignal;
}

/**
 * A scratch server that runs until it is stopped. With `await using` it is always stopped, and its
 * configuration files are removed.
 */
export class ScratchServer implements AsyncDisposable {
  /** Resolves when the server has exited, with true if it shut down cleanly. */
  readonly exited: Promise<boolean>;
  /** The server's options, with which a single-user server can be run on the same data afterwards. */
  readonly singleUserOptions: ScratchOptions & Limit;
  readonly #files: readonly string[];
  readonly #killController = new AbortController();
  #process: StartedProcess | null = null;
  #isRunning = true;

  constructor(options: ScratchServerOptions) {
    const { workDirectory, name, configuration, hba = "local all all reject", logFile, ...scratch } = options;
    const configFile = join(workDirectory, `${name}.conf`);
    const hbaFile = join(workDirectory, `${name}-hba.conf`);
    this.#files = [configFile, hbaFile];
    writeFileSync(configFile, configuration, { mode: 0o600 });
    writeFileSync(hbaFile, `${hba}\n`, { mode: 0o600 });
    const fileSettings = { config_file: configFile, hba_file: hbaFile, ident_file: "/dev/null" };
    this.singleUserOptions = {
      ...scratch,
      settings: { ...fileSettings, unix_socket_directories: workDirectory, ...scratch.settings },
    };
    const output = logFile === undefined ? null : openSync(logFile, "a", 0o600);
    if (scratch.signal.aborted) this.#killController.abort();
    const stopImmediately = () => void this.stop("immediate");
    scratch.signal.addEventListener("abort", stopImmediately);
    this.exited = runScratch({
      ...this.singleUserOptions,
      ...(output === null ? {} : { output }),
      signal: this.#killController.signal,
      onStarted: (pid) => {
        this.#process = startedProcessOf(pid);
      },
    }).then(({ ok }) => {
      scratch.signal.removeEventListener("abort", stopImmediately);
      this.#isRunning = false;
      // The postmaster exits with 0 after an immediate shutdown too, so the exit code is not enough.
      return ok && !scratch.signal.aborted;
    });
    if (output !== null) closeSync(output);
  }

  get isRunning(): boolean {
    return this.#isRunning;
  }

  /**
   * Waits until the server accepts connections and `extraCondition` returns true.
   * @returns false if the server has exited instead.
   */
  async untilReady(clock: Clock, extraCondition = () => true): Promise<boolean> {
    const file = join(this.singleUserOptions.dataDirectory, "postmaster.pid");
    const isReady = () => existsSync(file) && readFileSync(file, "utf8").split("\n")[7]?.trim() === "ready";
    while (this.#isRunning && !(extraCondition() && isReady())) await clock.sleep(POLL_MS);
    return this.#isRunning;
  }

  /**
   * Stops the server. A fast shutdown has no deadline, because its checkpoint takes longer with more data.
   * @returns whether the server has shut down cleanly.
   */
  stop(mode: "fast" | "immediate"): Promise<boolean> {
    if (this.#process !== null) signalProcess(this.#process, mode === "fast" ? "SIGINT" : "SIGQUIT");
    if (mode === "fast") return this.exited;
    const timer = setTimeout(() => this.#killController.abort(), IMMEDIATE_SHUTDOWN_MS_MAX);
    return this.exited.finally(() => clearTimeout(timer));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop("immediate");
    for (const file of this.#files) rmSync(file, { force: true });
  }
}
