/**
 * All external programs are started in this file. A program either runs to completion within a limit, runs
 * interactively at the user's terminal, or runs as a daemon that outlives this process.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { getPriority, setPriority } from "node:os";
import { messageOf } from "../base/message-of.ts";
import { err, ok, type Result } from "../base/result.ts";
import { killGroup, startedProcessOf, unlessGoneOrHidden } from "./own-processes.ts";
import { exceededDeadline, type Limit, type ReachedLimit, watchLimit } from "./program-limit.ts";
import { RUNTIME_SIZES_ENV } from "./runtime-sizes.ts";

export type Environment = Readonly<Record<string, string | undefined>>;

export interface ProgramOptions {
  /** Environment variables in addition to those of `programEnvironment`. */
  readonly environment?: Environment;
  /**
   * The working directory. It identifies a program that survives its supervisor, because no other process
   * works in that directory.
   */
  readonly directory?: string;
  /** The program's entire standard input. */
  readonly input?: string;
  /** Called for each line of standard error, where programs report their progress. */
  readonly onErrorLine?: (line: string) => void;
  /** Called for each line of standard output. */
  readonly onOutputLine?: (line: string) => void;
  /** A file descriptor that receives standard output and standard error, which are then not collected. */
  readonly output?: number;
  /** Retains all of standard output. By default, the result has only the end of a long output. */
  readonly keepsAllOutput?: true;
  /** Called once the program is running, with its pid, which is also the id of its process group. */
  readonly onStarted?: (pid: number) => void;
  /** Whether the program runs with a lower priority than PostgreSQL. See `withLowPriority`. */
  readonly isBackground?: boolean;
}

/**
 * The options with which a job runs a program, so that a cancellation or the next supervisor can terminate
 * the program.
 */
export interface JobProgramOptions extends Required<Pick<ProgramOptions, "directory" | "onStarted">> {
  readonly signal: AbortSignal;
}

export type ProgramRun = { readonly command: readonly string[] } & ProgramOptions & Limit;

export interface ProgramOutput {
  readonly stdout: string;
  readonly stderr: string;
}

export interface ProgramFailure {
  /** Says what failed, with the end of the program's output or with the limit that stopped the program. */
  readonly message: string;
  readonly stderr: string;
  /** Whether the program was stopped through its `signal`. */
  readonly wasCancelled: boolean;
  /**
   * Whether `deadlineMs` or `stillMs` stopped the program. A timeout says nothing about the data that the
   * program worked on.
   */
  readonly hasTimedOut: boolean;
  /** The exit code. Absent if the program did not exit by itself. */
  readonly exitCode?: number;
}

export type ProgramResult = Result<ProgramOutput, ProgramFailure>;

/**
 * The deadline for a program that only reads a few small files. Such a program takes this long only if a disk
 * or a name service hangs.
 */
export const SHORT_PROGRAM_MS_MAX = 60_000;

/** How many characters at the end of a program's output are retained. */
const OUTPUT_CHARACTERS_MAX = 64 * 1024;
const MESSAGE_OUTPUT_CHARACTERS_MAX = 2000;
/**
 * This nice value gives a tenth of an ordinary process's CPU share, so the program still finishes on a busy
 * host.
 */
const BACKGROUND_NICE = 10;

/**
 * Returns the program's name for messages. `setpriv` only drops privileges, so the program that it starts is
 * named instead.
 */
function nameOf(command: readonly string[]): string {
  const isSetpriv = command[0]?.endsWith("setpriv") === true;
  return command[isSetpriv ? command.indexOf("--") + 1 : 0] ?? "";
}

function failure(message: string, stderr = "", limit?: ReachedLimit): ProgramFailure {
  return {
    message,
    stderr,
    wasCancelled: limit?.isCancellation === true,
    hasTimedOut: limit?.isCancellation === false,
  };
}

function resultOf(
  file: string,
  { exitCode, signalCode }: { readonly exitCode: number | null; readonly signalCode?: unknown },
  { stdout, stderr }: ProgramOutput,
): ProgramResult {
  if (exitCode === 0) return ok({ stdout, stderr });
  const outputTail = (stderr.trim() || stdout.trim()).slice(-MESSAGE_OUTPUT_CHARACTERS_MAX);
  if (exitCode === null)
    return err(failure(`${file} ended with signal ${signalCode}: ${outputTail}`, stderr));
  return err({ ...failure(`${file} ended with exit code ${exitCode}: ${outputTail}`, stderr), exitCode });
}

/**
 * Runs a program in its own process group, so that a limit also kills its children. Resolves when the program
 * has exited and its output has ended, or soon after a time limit. Never rejects, because a failure is
 * returned as a result.
 *
 * After a cancellation, the function waits even for a program that hangs. That program could otherwise still
 * write to a directory that its job is cleaning up, or is using for the next attempt.
 */
export async function runProgram(run: ProgramRun): Promise<ProgramResult> {
  const file = nameOf(run.command);
  if (run.signal?.aborted) return err({ ...failure(`${file} was cancelled`), wasCancelled: true });
  let child: Bun.Subprocess;
  try {
    child = Bun.spawn([...(run.isBackground === true ? withLowPriority(run.command) : run.command)], {
      stdin: run.input === undefined ? "ignore" : Buffer.from(run.input),
      stdout: run.output ?? "pipe",
      stderr: run.output ?? "pipe",
      env: { ...programEnvironment(process.env), ...run.environment },
      cwd: run.directory ?? "/",
      detached: true,
    });
  } catch (error) {
    return err(failure(`${file} could not be started: ${messageOf(error)}`));
  }
  const started = startedProcessOf(child.pid);
  const kill = (): void => {
    if (started !== null) killGroup(started);
  };
  using limit = watchLimit(run, child.pid, kill);
  const charactersMax = run.keepsAllOutput === true ? Number.POSITIVE_INFINITY : OUTPUT_CHARACTERS_MAX;
  const stdout = collect(child.stdout, run.onOutputLine, charactersMax);
  const stderr = collect(child.stderr, run.onErrorLine, OUTPUT_CHARACTERS_MAX);
  try {
    if (run.isBackground !== true) {
      giveOrdinaryPriority(child.pid);
      dropOomProtection(child.pid);
    }
    run.onStarted?.(child.pid);
    await Promise.race([Promise.all([stdout.read(), stderr.read(), child.exited]), limit.givenUp]);
    if (limit.reached !== undefined)
      return err(failure(`${file} ${limit.reached.description}`, stderr.text, limit.reached));
    return resultOf(file, child, { stdout: stdout.text, stderr: stderr.text });
  } catch (error) {
    // The program is killed, because nobody reads its output any more.
    kill();
    return err(failure(`${file} could not be followed to its end: ${messageOf(error)}`, "", limit.reached));
  } finally {
    child.unref();
    // Errors from closing are ignored, because the failure of a pipe is already in the result.
    await Promise.allSettled([stdout.close(), stderr.close()]);
  }
}

/**
 * Runs a short program whose failure the caller takes as an answer, such as "this file is damaged".
 *
 * @throws {Error} if the program times out, so that a hanging disk is not mistaken for that answer.
 */
export async function runShortProgram(
  command: readonly string[],
  environment: Environment = {},
): Promise<ProgramResult> {
  const result = await runProgram({ command, environment, deadlineMs: SHORT_PROGRAM_MS_MAX });
  if (!result.ok && result.error.hasTimedOut) throw new Error(result.error.message);
  return result;
}

/**
 * Runs a program and blocks this thread until it exits, so use this only in commands and at the start of a
 * process. By default, the program has this process's environment and working directory.
 * @throws {Error} if the program cannot be started.
 */
export function runBlocking(
  command: readonly string[],
  options: { readonly deadlineMs: number } & Partial<
    Pick<DaemonOptions, "environment" | "directory" | "user">
  >,
): ProgramResult {
  const { deadlineMs: timeout, environment: env = process.env, directory: cwd = ".", user } = options;
  const result = Bun.spawnSync([...command], { ...user, cwd, env, timeout, killSignal: "SIGKILL" });
  const [file, stderr] = [nameOf(command), result.stderr.toString()];
  if (result.exitedDueToTimeout === true)
    return err(
      failure(`${file} ${exceededDeadline(timeout).description}`, stderr, exceededDeadline(timeout)),
    );
  return resultOf(file, result, { stdout: result.stdout.toString(), stderr });
}

/**
 * Runs a program interactively. There is no time limit, because the user at the terminal can stop the
 * program.
 * @returns the program's exit code.
 */
export function runAtTerminal(command: readonly string[], env: Environment = process.env): Promise<number> {
  return Bun.spawn([...command], { stdio: ["inherit", "inherit", "inherit"], env }).exited;
}

export interface DaemonOptions {
  /** The daemon's complete environment. Nothing is inherited from this process. */
  readonly environment: Environment;
  readonly directory: string;
  /** The destination of standard output and standard error. A number is a file descriptor. */
  readonly output: number | "inherit" | "ignore";
  readonly user?: { readonly uid: number; readonly gid: number };
  /**
   * Keeps the program in this process's session, so that Ctrl-C reaches it. This process then also waits for
   * the program before it exits.
   */
  readonly isAttached?: true;
}

/**
 * Starts a program that runs indefinitely, and can outlive this process.
 * @throws {Error} if the program cannot be started.
 */
export function startDaemon<Input extends "ignore" | "pipe" = "ignore">(
  command: readonly string[],
  {
    environment: env,
    directory: cwd,
    output,
    user,
    isAttached,
    input,
  }: DaemonOptions & { readonly input?: Input },
) {
  const stdio = { stdin: (input ?? "ignore") as Input, stdout: output, stderr: output };
  const child = Bun.spawn([...command], { ...stdio, ...user, cwd, env, detached: isAttached !== true });
  if (isAttached !== true) child.unref();
  return child;
}

/** Returns the environment variables that are set and whose names `shouldInclude` accepts. */
export function filterEnvironment(
  environment: Environment,
  shouldInclude: (name: string) => boolean,
): Record<string, string> {
  const entries = Object.entries(environment).filter(
    ([name, value]) => value !== undefined && shouldInclude(name),
  );
  return Object.fromEntries(entries) as Record<string, string>;
}

/**
 * Returns the environment for PostgreSQL's programs. It omits libpq's variables (such as PGPASSWORD and
 * PGOPTIONS), and selects English messages, because some of the messages are parsed. The runtime's sizes are
 * for `guacamole wal`, which some of these programs run.
 */
export function programEnvironment(environment: Environment): Record<string, string> {
  return {
    ...filterEnvironment(environment, (name) => /^(PATH|HOME|TZ|LD_LIBRARY_PATH|LOCPATH|TMPDIR)$/.test(name)),
    ...RUNTIME_SIZES_ENV,
    LC_ALL: "C",
  };
}

/**
 * Checks whether libpq or one of PostgreSQL's tools reads an environment variable. This excludes the
 * variables that only the server reads (`PG_OOM_ADJUST_FILE`), and those of pgBackRest.
 */
export function isLibpqVariable(name: string): boolean {
  return /^PG(?!_|BACKREST)/.test(name);
}

/**
 * Returns the environment for the PostgreSQL server. The server inherits this process's variables, because
 * its commands (`archive_command`) and libraries (Kerberos, OpenSSL) find their files through them. Only the
 * variables of libpq, guacamole and its runtime are removed. The runtime's sizes are added for
 * `guacamole wal`, which would lose time if it had to set them itself.
 */
export function serverEnvironment(environment: Environment, dataDirectory: string): Record<string, string> {
  const inherited = filterEnvironment(
    environment,
    (name) => !isLibpqVariable(name) && !/^(GUACAMOLE_|UV_)/.test(name),
  );
  // `PGDATA` is set as `pg_ctl` sets it.
  return { ...inherited, ...RUNTIME_SIZES_ENV, LC_ALL: "C", PGDATA: dataDirectory };
}

/**
 * Resets a program to the ordinary scheduling priority. A service manager can start the member with a high
 * priority (`Nice=-10`), so that the member decides in time on a busy host. The programs that the member
 * starts cause the load, so they must not inherit that priority. Every user may lower a priority
 * (setpriority(2)).
 *
 * @param pid a program that was just started, and may already have exited.
 */
export function giveOrdinaryPriority(pid: number): void {
  if (getPriority() >= 0) return;
  try {
    setPriority(pid, 0);
  } catch (error) {
    if (!(error instanceof Error && error.message.includes("ESRCH"))) throw error;
  }
}

/**
 * Wraps a command so that it and all its children have a lower priority than the member's PostgreSQL. The I/O
 * priority follows from the CPU priority (ioprio_set(2)). When memory runs out, the kernel kills the command
 * first.
 */
function withLowPriority(command: readonly string[]): readonly string[] {
  const script = `echo 1000 > /proc/self/oom_score_adj; exec nice -n ${Math.max(0, BACKGROUND_NICE - getPriority())} "$@"`;
  return ["/bin/sh", "-c", script, "sh", ...command];
}

/**
 * Removes a program's inherited protection from the OOM killer. The service manager can protect guacamole and
 * the server (`OOMScoreAdjust=-900`), but the loss of a short-lived program matters much less. Every user may
 * give up this protection.
 */
function dropOomProtection(pid: number): void {
  if (Number(readFileSync("/proc/self/oom_score_adj", "utf8")) >= 0) return;
  unlessGoneOrHidden(() => writeFileSync(`/proc/${pid}/oom_score_adj`, "0"));
}

/** Collects the output of a stream. `text` holds the output so far, even if the stream never ends. */
function collect(stream: unknown, onLine: ((line: string) => void) | undefined, charactersMax: number) {
  const reader = stream instanceof ReadableStream ? stream.getReader() : null;
  return {
    text: "",
    close: () => reader?.cancel(),
    async read(): Promise<void> {
      const decoder = new TextDecoder();
      let pending = "";
      for (let chunk = await reader?.read(); chunk?.done === false; chunk = await reader?.read()) {
        const text = decoder.decode(chunk.value, { stream: true });
        this.text += text;
        if (this.text.length > charactersMax) this.text = this.text.slice(-charactersMax);
        if (onLine === undefined) continue;
        const lines = (pending + text).split(/[\r\n]/);
        pending = lines.pop() ?? "";
        for (const line of lines) if (line !== "") onLine(line);
      }
      if (pending !== "") onLine?.(pending);
    },
  };
}
