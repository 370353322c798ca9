/** The one place where programs are started: run to their end within a limit, at a person's terminal, or to outlast this process. */
import { readFileSync, writeFileSync } from "node:fs";
import { getPriority, setPriority } from "node:os";
import { messageOf } from "../base/message-of.ts";
import { err, ok, type Result } from "../base/result.ts";
import { childOf, isGoneOrHidden, killGroup } from "./own-processes.ts";
import { type Limit, overdue, type ReachedLimit, watchLimit } from "./program-limit.ts";

export type Environment = Readonly<Record<string, string | undefined>>;

export interface ProgramOptions {
  /** In addition to the common variables. */
  readonly environment?: Environment;
  /** The working directory. It identifies a program that survives its supervisor, because nothing else works there. */
  readonly directory?: string;
  /** All of its standard input. */
  readonly input?: string;
  /** Called for each line of standard error (progress). */
  readonly onErrorLine?: (line: string) => void;
  /** Called for each line of standard output. */
  readonly onOutputLine?: (line: string) => void;
  /** An open file that gets both outputs instead. */
  readonly output?: number;
  /** Otherwise the result has only the end of a long output. */
  readonly keepsAllOutput?: true;
  /** Called when the program runs, with the id of its process and process group. */
  readonly onStarted?: (pid: number) => void;
  /** See `inBackground`. */
  readonly isBackground?: boolean;
}

/** How a job runs a program, so that a cancellation or the next supervisor ends it. */
export interface JobProgram extends Required<Pick<ProgramOptions, "directory" | "onStarted">> {
  readonly signal: AbortSignal;
}

export type ProgramRun = { readonly command: readonly string[] } & ProgramOptions & Limit;

export interface ProgramOutput {
  readonly stdout: string;
  readonly stderr: string;
}

export interface ProgramFailure {
  /** What failed, with the end of the program's output, or the limit that ended it. */
  readonly message: string;
  readonly stderr: string;
  /** Its `signal` has ended it. */
  readonly wasCancelled: boolean;
  /** `deadlineMs` or `stillMs` has ended it, which says nothing about the data that it worked on. */
  readonly hasTimedOut: boolean;
  /** Absent: it did not end by itself. */
  readonly exitCode?: number;
}

export type ProgramResult = Result<ProgramOutput, ProgramFailure>;

/** For a program that reads a few small files. Only a disk or a name service that hangs makes it take this long. */
export const BRIEF_MS_MAX = 60_000;

/** How much of a program's output is kept. */
const KEPT_CHARACTERS = 64 * 1024;
const TOLD_CHARACTERS = 2000;
/** A tenth of an ordinary process's share: on a busy host it still comes to an end. */
const BACKGROUND_NICE = 10;

/** `setpriv` only gives up rights: messages name the program that it starts. */
function nameOf(command: readonly string[]): string {
  const isSetpriv = command[0]?.endsWith("setpriv") === true;
  return command[isSetpriv ? command.indexOf("--") + 1 : 0] ?? "";
}

function failure(message: string, stderr = "", limit?: ReachedLimit): ProgramFailure {
  return { message, stderr, wasCancelled: limit?.isSignal === true, hasTimedOut: limit?.isSignal === false };
}

function resultOf(
  file: string,
  { exitCode, signalCode }: { readonly exitCode: number | null; readonly signalCode?: unknown },
  { stdout, stderr }: ProgramOutput,
): ProgramResult {
  if (exitCode === 0) return ok({ stdout, stderr });
  const said = (stderr.trim() || stdout.trim()).slice(-TOLD_CHARACTERS);
  if (exitCode === null) return err(failure(`${file} ended with signal ${signalCode}: ${said}`, stderr));
  return err({ ...failure(`${file} ended with exit code ${exitCode}: ${said}`, stderr), exitCode });
}

/**
 * Runs a program in a process group of its own, so that the limit ends its children too. Resolves when the program and its output have
 * ended, or soon after a time limit. Never rejects: a failed program is a result.
 *
 * After a cancellation it waits even for a program that hangs, which may still write where its job cleans up, or makes the next attempt.
 */
export async function runProgram(run: ProgramRun): Promise<ProgramResult> {
  const file = nameOf(run.command);
  if (run.signal?.aborted) return err({ ...failure(`${file} was cancelled`), wasCancelled: true });
  let child: Bun.Subprocess;
  try {
    child = Bun.spawn([...(run.isBackground === true ? inBackground(run.command) : run.command)], {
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
  const started = childOf(child.pid);
  const kill = (): void => {
    if (started !== null) killGroup(started);
  };
  using limit = watchLimit(run, child.pid, kill);
  const keptMax = run.keepsAllOutput === true ? Number.POSITIVE_INFINITY : KEPT_CHARACTERS;
  const stdout = collect(child.stdout, run.onOutputLine, keptMax);
  const stderr = collect(child.stderr, run.onErrorLine, KEPT_CHARACTERS);
  try {
    if (run.isBackground !== true) {
      giveOrdinaryPriority(child.pid);
      loseProtection(child.pid);
    }
    run.onStarted?.(child.pid);
    await Promise.race([Promise.all([stdout.read(), stderr.read(), child.exited]), limit.givenUp]);
    if (limit.reached !== undefined)
      return err(failure(`${file} ${limit.reached.words}`, stderr.text, limit.reached));
    return resultOf(file, child, { stdout: stdout.text, stderr: stderr.text });
  } catch (error) {
    // Nobody reads its output any more.
    kill();
    return err(failure(`${file} could not be followed to its end: ${messageOf(error)}`, "", limit.reached));
  } finally {
    child.unref();
    // A pipe that has failed is in the result already.
    await Promise.allSettled([stdout.close(), stderr.close()]);
  }
}

/**
 * For a brief program whose failure is taken as an answer, such as "this file is damaged".
 *
 * @throws {Error} if it times out, so that nobody takes a disk that hangs for that answer.
 */
export async function askProgram(
  command: readonly string[],
  environment: Environment = {},
): Promise<ProgramResult> {
  const asked = await runProgram({ command, environment, deadlineMs: BRIEF_MS_MAX });
  if (!asked.ok && asked.error.hasTimedOut) throw new Error(asked.error.message);
  return asked;
}

/**
 * Stops this thread until the program ends, so it is for commands and for the start of a process. It has this process's environment
 * and directory unless it is given others. @throws {Error} if it cannot be started.
 */
export function runBlocking(
  command: readonly string[],
  options: { readonly deadlineMs: number } & Partial<Pick<Daemon, "environment" | "directory" | "user">>,
): ProgramResult {
  const { deadlineMs: timeout, environment: env = process.env, directory: cwd = ".", user } = options;
  const ran = Bun.spawnSync([...command], { ...user, cwd, env, timeout, killSignal: "SIGKILL" });
  const [file, stderr] = [nameOf(command), ran.stderr.toString()];
  if (ran.exitedDueToTimeout === true)
    return err(failure(`${file} ${overdue(timeout).words}`, stderr, overdue(timeout)));
  return resultOf(file, ran, { stdout: ran.stdout.toString(), stderr });
}

/** The person at the terminal is its limit. @returns its exit code. */
export function runAtTerminal(command: readonly string[], env: Environment = process.env): Promise<number> {
  return Bun.spawn([...command], { stdio: ["inherit", "inherit", "inherit"], env }).exited;
}

export interface Daemon {
  /** All of it. */
  readonly environment: Environment;
  readonly directory: string;
  /** For both outputs. A number is an open file. */
  readonly output: number | "inherit" | "ignore";
  readonly user?: { readonly uid: number; readonly gid: number };
  /** It stays in this process's session, so Ctrl-C reaches it, and this process waits for it. */
  readonly isAttached?: true;
}

/** Starts a program that has no end of its own, and outlasts this process. @throws {Error} if it cannot be started. */
export function startDaemon<Input extends "ignore" | "pipe" = "ignore">(
  command: readonly string[],
  { environment: env, directory: cwd, output, user, isAttached, input }: Daemon & { readonly input?: Input },
) {
  const stdio = { stdin: (input ?? "ignore") as Input, stdout: output, stderr: output };
  const child = Bun.spawn([...command], { ...stdio, ...user, cwd, env, detached: isAttached !== true });
  if (isAttached !== true) child.unref();
  return child;
}

/** Those that are set, and kept. */
export function variablesOf(
  environment: Environment,
  isKept: (name: string) => boolean,
): Record<string, string> {
  const entries = Object.entries(environment).filter(([name, value]) => value !== undefined && isKept(name));
  return Object.fromEntries(entries) as Record<string, string>;
}

/**
 * The environment of PostgreSQL's programs: without libpq's variables (such as PGPASSWORD and PGOPTIONS), and with English messages,
 * because some of them are parsed.
 */
export function programEnvironment(environment: Environment): Record<string, string> {
  return {
    ...variablesOf(environment, (name) => /^(PATH|HOME|TZ|LD_LIBRARY_PATH|LOCPATH|TMPDIR)$/.test(name)),
    LC_ALL: "C",
  };
}

/** Whether libpq or a tool of PostgreSQL's reads it; those of the server alone (`PG_OOM_ADJUST_FILE`) and of pgBackRest are none. */
export function isLibpqVariable(name: string): boolean {
  return /^PG(?!_|BACKREST)/.test(name);
}

/**
 * The environment for the server: all that was given to this process, since its own commands (`archive_command`) and libraries
 * (Kerberos, OpenSSL) are told by it where things are; but nothing that is libpq's, or ours.
 */
export function serverEnvironment(environment: Environment, dataDirectory: string): Record<string, string> {
  const kept = variablesOf(environment, (name) => !isLibpqVariable(name) && !/^(GUACAMOLE_|UV_)/.test(name));
  // As `pg_ctl` does.
  return { ...kept, LC_ALL: "C", PGDATA: dataDirectory };
}

/**
 * A service manager can start the member with high priority (`Nice=-10`), so that it decides in time on a busy host. The programs that
 * it starts cause the load, so they get the ordinary priority (setpriority(2); everybody may lower a priority).
 *
 * @param pid a program that was just started; it may have ended.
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
 * A command that yields to the member's PostgreSQL, with all that it starts. The priority for disks follows from that for the processor
 * (ioprio_set(2)), and when memory runs out the kernel ends it first.
 */
function inBackground(command: readonly string[]): readonly string[] {
  const script = `echo 1000 > /proc/self/oom_score_adj; exec nice -n ${Math.max(0, BACKGROUND_NICE - getPriority())} "$@"`;
  return ["/bin/sh", "-c", script, "sh", ...command];
}

/**
 * The service manager can have the kernel spare guacamole and the server when memory runs out (`OOMScoreAdjust=-900`). Programs that come and go
 * are no such loss, and everybody may give this protection up.
 */
function loseProtection(pid: number): void {
  if (Number(readFileSync("/proc/self/oom_score_adj", "utf8")) >= 0) return;
  try {
    writeFileSync(`/proc/${pid}/oom_score_adj`, "0");
  } catch (error) {
    if (!isGoneOrHidden(error)) throw error;
  }
}

/** `text` has the output so far, also if its end never comes. */
function collect(stream: unknown, onLine: ((line: string) => void) | undefined, keptMax: number) {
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
        if (this.text.length > keptMax) this.text = this.text.slice(-keptMax);
        if (onLine === undefined) continue;
        const lines = (pending + text).split(/[\r\n]/);
        pending = lines.pop() ?? "";
        for (const line of lines) if (line !== "") onLine(line);
      }
      if (pending !== "") onLine?.(pending);
    },
  };
}
