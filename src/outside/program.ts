import { readFileSync, writeFileSync } from "node:fs";
import { getPriority, setPriority } from "node:os";
import { messageOf } from "../base/message-of.ts";
import { err, ok, type Result } from "../base/result.ts";
import { childOf, killGroup } from "./own-processes.ts";

/** Runs a PostgreSQL program to its end, in a process group of its own, so that its children can be ended too. */
export interface ProgramRun {
  readonly command: readonly string[];
  /** In addition to the common variables. */
  readonly environment?: Readonly<Record<string, string>>;
  /** The working directory. It identifies a program that survives its supervisor, because nothing else works there. */
  readonly directory?: string;
  /** All of its standard input. */
  readonly input?: string;
  /** Called for each line of standard error (progress). */
  readonly onErrorLine?: (line: string) => void;
  /** Called for each line of standard output. Of a long line only the end is kept. */
  readonly onOutputLine?: (line: string) => void;
  /** Ends the program with its children when aborted. */
  readonly signal?: AbortSignal;
  /** Called when the program runs, with the id of its process and process group. */
  readonly onStarted?: (pid: number) => void;
  /** See `inBackground`. */
  readonly isBackground?: boolean;
}

export interface ProgramOutput {
  readonly stdout: string;
  readonly stderr: string;
}

export interface ProgramFailure {
  /** What failed, with the end of the program's output. */
  readonly message: string;
  readonly stderr: string;
  readonly wasCancelled: boolean;
  /** Absent: it did not end by itself. */
  readonly exitCode?: number;
}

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

/** Resolves when the program and its output have ended. Never rejects: a failed program is a result. */
export async function runProgram(run: ProgramRun): Promise<Result<ProgramOutput, ProgramFailure>> {
  const file = nameOf(run.command);
  if (run.signal?.aborted) return err({ message: `${file} was cancelled`, stderr: "", wasCancelled: true });
  let child: Bun.Subprocess<"ignore" | Buffer, "pipe", "pipe">;
  try {
    child = Bun.spawn([...(run.isBackground === true ? inBackground(run.command) : run.command)], {
      stdin: run.input === undefined ? "ignore" : Buffer.from(run.input),
      stdout: "pipe",
      stderr: "pipe",
      env: { ...programEnvironment(process.env), ...run.environment },
      cwd: run.directory ?? "/",
      detached: true,
    });
  } catch (error) {
    return err({
      message: `${file} could not be started: ${describe(error)}`,
      stderr: "",
      wasCancelled: false,
    });
  }
  if (run.isBackground !== true) {
    giveOrdinaryPriority(child.pid);
    loseProtection(child.pid);
  }
  const started = childOf(child.pid);
  run.onStarted?.(child.pid);
  const cancel = (): void => {
    if (started !== null) killGroup(started);
  };
  run.signal?.addEventListener("abort", cancel, { once: true });
  try {
    const [stdout, stderr, exitCode] = await Promise.all([
      collect(child.stdout, run.onOutputLine),
      collect(child.stderr, run.onErrorLine),
      child.exited,
    ]);
    if (run.signal?.aborted) return err({ message: `${file} was cancelled`, stderr, wasCancelled: true });
    if (exitCode === 0) return ok({ stdout, stderr });
    const ended = child.signalCode === null ? `exit code ${exitCode}` : `signal ${child.signalCode}`;
    const said = (stderr.trim() || stdout.trim()).slice(-TOLD_CHARACTERS);
    const code = child.signalCode === null ? { exitCode } : {};
    return err({ message: `${file} ended with ${ended}: ${said}`, stderr, wasCancelled: false, ...code });
  } catch (error) {
    // Nobody reads its output any more.
    cancel();
    const message = `${file} could not be followed to its end: ${describe(error)}`;
    return err({ message, stderr: "", wasCancelled: run.signal?.aborted === true });
  } finally {
    run.signal?.removeEventListener("abort", cancel);
  }
}

/**
 * The environment of PostgreSQL's programs: without libpq's variables (such as PGPASSWORD and PGOPTIONS), and with English messages,
 * because some of them are parsed.
 */
export function programEnvironment(
  environment: Readonly<Record<string, string | undefined>>,
): Record<string, string> {
  const kept: Record<string, string> = { LC_ALL: "C" };
  for (const name of ["PATH", "HOME", "TZ", "LD_LIBRARY_PATH", "TMPDIR"]) {
    const value = environment[name];
    if (value !== undefined) kept[name] = value;
  }
  return kept;
}

/** Whether libpq or a tool of PostgreSQL's reads it; those of the server alone (`PG_OOM_ADJUST_FILE`) and of pgBackRest are none. */
export function isLibpqVariable(name: string): boolean {
  return /^PG(?!_|BACKREST)/.test(name);
}

/**
 * The environment for the server: all that was given to this process, since its own commands (`archive_command`) and libraries
 * (Kerberos, OpenSSL) are told by it where things are; but nothing that is libpq's, or ours.
 */
export function serverEnvironment(
  environment: Readonly<Record<string, string | undefined>>,
  dataDirectory: string,
): Record<string, string> {
  const kept: Record<string, string> = {};
  for (const [name, value] of Object.entries(environment))
    if (value !== undefined && !isLibpqVariable(name) && !/^(GUACAMOLE_|UV_)/.test(name)) kept[name] = value;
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
export function inBackground(command: readonly string[]): readonly string[] {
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
    // It has ended.
    const isGone =
      error instanceof Error && "code" in error && (error.code === "ENOENT" || error.code === "ESRCH");
    if (!isGone) throw error;
  }
}

async function collect(
  stream: ReadableStream<Uint8Array>,
  onLine: ((line: string) => void) | undefined,
): Promise<string> {
  const decoder = new TextDecoder();
  let kept = "";
  let pending = "";
  for await (const chunk of stream) {
    const text = decoder.decode(chunk, { stream: true });
    kept = (kept + text).slice(-KEPT_CHARACTERS);
    if (onLine === undefined) continue;
    const lines = (pending + text).split(/[\r\n]/);
    pending = lines.pop() ?? "";
    for (const line of lines) if (line !== "") onLine(line);
  }
  if (onLine !== undefined && pending !== "") onLine(pending);
  return kept;
}

function describe(error: unknown): string {
  return messageOf(error);
}
