/**
 * Starts a supervisor process from the member, either as the first one or as the replacement of a running
 * one.
 */
import { closeSync, existsSync, fstatSync, readFileSync, renameSync, statSync } from "node:fs";
import { dirname } from "node:path";
import type { Clock } from "../../base/clock.ts";
import { messageOf } from "../../base/message-of.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { IO_THREAD_POOL_ENV } from "../../disk/io-threads.ts";
import { createOwnedDirectory, openOwned } from "../../disk/owned-file.ts";
import {
  type Environment,
  filterEnvironment,
  isLibpqVariable,
  runBlocking,
  SHORT_PROGRAM_MS_MAX,
  startDaemon,
} from "../../system/program.ts";
import { RUNTIME_SIZES_ENV } from "../../system/runtime-sizes.ts";
import { type SystemUser, systemUser, withSetpriv } from "../../system/system-user.ts";
import { connectSupervisor } from "../socket/client.ts";
import { statePaths } from "../state-directory.ts";
import { ENVIRONMENT_ID_VARIABLE, environmentId } from "./started-with.ts";

export interface StartSupervisorOptions {
  /** The program and its first arguments, for example `["/usr/bin/guacamole", "supervise"]`. */
  readonly command: readonly string[];
  readonly dataDirectory: string;
  readonly binDirectory: string;
  readonly socketPath: string;
  /**
   * PostgreSQL's system user, as whom the supervisor runs if this process runs as root. Otherwise the
   * supervisor runs as this process's user.
   */
  readonly user: string;
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly clock: Clock;
  /** How long the new supervisor may take until it answers on its socket. */
  readonly deadlineMs: number;
}

const POLL_MS = 10;
/** The poll interval during a replacement, while the old supervisor still serves the member. */
const REPLACEMENT_POLL_MS = 50;
const LOG_ROTATE_BYTES = 8 * 1024 * 1024;

/**
 * Matches the environment variables that the supervisor does not inherit: secrets, and variables that change
 * how programs work.
 */
const WITHHELD_VARIABLES =
  /^(GUACAMOLE_(TOKEN|STORE_KEY)|BUN_.*|NODE_OPTIONS|NOTIFY_SOCKET|WATCHDOG_(USEC|PID)|LISTEN_(FDS|PID|FDNAMES))$/;

/**
 * Starts the supervisor as PostgreSQL's system user, and in a Unix session of its own so that it outlives
 * this process. Resolves with the supervisor's process id once it answers.
 *
 * @throws {Error} with the supervisor's output if it exits or does not answer in time.
 */
export async function startSupervisorProcess(options: StartSupervisorOptions): Promise<number> {
  const started = launch(options);
  if (await awaitAnswer(started, options, POLL_MS, isAnySupervisorAnswering)) return started.pid;
  const { exitCode, recentOutput, logFile } = started;
  const failure =
    exitCode() === null ? `does not answer on ${options.socketPath}` : `ended with exit code ${exitCode()}`;
  throw new Error(
    `the supervisor of ${options.dataDirectory} ${failure}: ${recentOutput() || `see ${logFile}`}`,
  );
}

/**
 * Starts a supervisor that replaces the running one (`replace-supervisor.ts`). Resolves with the new supervisor's
 * process id once it answers, or with the reason why the old one continues.
 */
export async function replaceSupervisorProcess(
  options: StartSupervisorOptions,
): Promise<Result<number, string>> {
  try {
    const started = launch({ ...options, command: [...options.command, "--replace"] });
    const isAnswering = async (socketPath: string, clock: Clock) =>
      (await answeringPidOf(socketPath, clock)) === started.pid;
    if (await awaitAnswer(started, options, REPLACEMENT_POLL_MS, isAnswering)) return ok(started.pid);
    const { exitCode, recentOutput, logFile } = started;
    if (exitCode() === null) return err(`process ${started.pid} does not come up, see ${logFile}`);
    // The old supervisor writes to the same log file, but only JSON. So the last other line is the new
    // supervisor's error.
    const outputLines = recentOutput().split("\n");
    const why = outputLines.findLast((line) => line !== "" && !line.startsWith("{"));
    return err(why?.replace(/^guacamole: /, "") ?? `the next one ended with exit code ${exitCode()}`);
  } catch (error) {
    return err(messageOf(error));
  }
}

interface LaunchedSupervisor {
  readonly pid: number;
  /** Returns null while the supervisor runs. */
  readonly exitCode: () => number | null;
  readonly logFile: string;
  /** Returns the last part of what was written to the log file since the supervisor was started. */
  readonly recentOutput: () => string;
}

function launch(options: StartSupervisorOptions): LaunchedSupervisor {
  const identity = process.getuid?.() === 0 ? systemUser(options.user) : null;
  const log = openLog(options.dataDirectory, identity);
  const child = spawn(options, identity, log.fileDescriptor);
  closeSync(log.fileDescriptor);
  let exitCode: number | null = null;
  child.exited.then((code) => {
    exitCode = code;
  });
  return {
    pid: child.pid,
    exitCode: () => exitCode,
    logFile: log.path,
    recentOutput: () => readFileSync(log.path).subarray(log.offset).toString("utf8").trim().slice(-1500),
  };
}

/** Waits until the new supervisor answers. Returns false if it has exited, or if the deadline has passed. */
async function awaitAnswer(
  { exitCode }: LaunchedSupervisor,
  { socketPath, clock, deadlineMs }: StartSupervisorOptions,
  pollMs: number,
  isAnswering: (socketPath: string, clock: Clock) => Promise<boolean>,
): Promise<boolean> {
  const untilMs = clock.nowMs() + deadlineMs;
  while (clock.nowMs() < untilMs && exitCode() === null) {
    if (existsSync(socketPath) && (await isAnswering(socketPath, clock))) return true;
    await clock.sleep(pollMs);
  }
  return false;
}

async function isAnySupervisorAnswering(socketPath: string, clock: Clock): Promise<boolean> {
  const client = await connectSupervisor({ socketPath, clock });
  if (client.ok) client.value.close();
  return client.ok;
}

/** Returns the process id of the supervisor that answers on the socket, or null if none answers. */
async function answeringPidOf(socketPath: string, clock: Clock): Promise<number | null> {
  const connected = await connectSupervisor({ socketPath, clock });
  if (!connected.ok) return null;
  const client = connected.value;
  try {
    const response = await client.request({ kind: "look" });
    return response.ok ? response.look.supervisor.pid : null;
  } catch {
    // The connection was closed, because the old supervisor has just handed over.
    return null;
  } finally {
    client.close();
  }
}

/**
 * Returns the environment for a supervisor: the given one without the withheld variables and without libpq's.
 */
export function supervisorEnvironment(environment: Environment): Record<string, string> {
  return filterEnvironment(environment, (name) => !WITHHELD_VARIABLES.test(name) && !isLibpqVariable(name));
}

/**
 * Wraps the command so that PostgreSQL does not inherit the capabilities that the service has for its hooks
 * (`AmbientCapabilities=`).
 */
function withoutAmbientCapabilities(command: readonly string[]): readonly string[] {
  const hasAmbientCapabilities = /^CapAmb:\s*0*[1-9a-f]/m.test(readFileSync("/proc/self/status", "utf8"));
  return hasAmbientCapabilities
    ? ["setpriv", "--inh-caps=-all", "--ambient-caps=-all", "--", ...command]
    : command;
}

/**
 * Returns `HOME`, `USER` and `LOGNAME` for the system user, so that programs do not read root's home
 * directory. The result is empty if the user does not change, or if the user's home directory is unknown.
 */
function userVariablesOf(identity: SystemUser | null): Record<string, string> {
  if (identity === null || Bun.which("getent") === null) return {};
  const entry = runBlocking(["getent", "passwd", identity.name], { deadlineMs: SHORT_PROGRAM_MS_MAX });
  const home = entry.ok ? (entry.value.stdout.split(":")[5] ?? "") : "";
  return home === "" ? {} : { HOME: home, USER: identity.name, LOGNAME: identity.name };
}

function spawn(options: StartSupervisorOptions, identity: SystemUser | null, output: number): Bun.Subprocess {
  const command = [
    ...options.command,
    "--socket",
    options.socketPath,
    "--data-dir",
    options.dataDirectory,
    "--bin-dir",
    options.binDirectory,
  ];
  const setpriv = identity === null ? null : Bun.which("setpriv");
  const wrappedCommand =
    identity === null || setpriv === null
      ? withoutAmbientCapabilities(command)
      : withSetpriv(setpriv, identity, command);
  const environment = supervisorEnvironment(options.environment);
  const environmentIdVariable = { [ENVIRONMENT_ID_VARIABLE]: environmentId(environment) };
  return startDaemon(wrappedCommand, {
    output,
    directory: "/",
    environment: {
      ...environment,
      ...environmentIdVariable,
      ...userVariablesOf(identity),
      ...IO_THREAD_POOL_ENV,
      ...RUNTIME_SIZES_ENV,
    },
    ...(identity !== null && setpriv === null ? { user: identity } : {}),
  });
}

function openLog(
  dataDirectory: string,
  identity: SystemUser | null,
): { readonly fileDescriptor: number; readonly path: string; readonly offset: number } {
  const paths = statePaths(dataDirectory);
  createDirectoryIfMissing(dirname(dataDirectory), identity, 0o755);
  createDirectoryIfMissing(paths.stateDirectory, identity, 0o700);
  const path = paths.supervisorLogFile;
  if (existsSync(path) && statSync(path).size > LOG_ROTATE_BYTES) renameSync(path, `${path}.1`);
  const fileDescriptor = openOwned(path, identity);
  return { fileDescriptor, path, offset: fstatSync(fileDescriptor).size };
}

/**
 * Creates a directory that belongs to the system user, if it is missing. An existing directory keeps its
 * owner.
 */
function createDirectoryIfMissing(directory: string, identity: SystemUser | null, mode: number): void {
  if (existsSync(directory)) return;
  try {
    createOwnedDirectory(directory, identity, mode);
  } catch (error) {
    throw new Error(
      `${directory} cannot be made: ${messageOf(error)}; ` +
        "it must be there, and writable by PostgreSQL's system user",
    );
  }
}
