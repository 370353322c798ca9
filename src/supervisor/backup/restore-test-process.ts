/**
 * Starts and monitors the child process of `restore-test-job.ts`. Nothing in this file accesses the disk of
 * the copy, or waits without a limit for a process that hangs on that disk.
 */
import { dirname } from "node:path";
import { formatDuration } from "../../base/duration.ts";
import { messageOf } from "../../base/message-of.ts";
import { parseJson } from "../../base/nesting.ts";
import { type StartedProcess, signalProcess, startedProcessOf } from "../../system/own-processes.ts";
import { runProgram } from "../../system/program.ts";
import type { SupervisorComponents } from "../components.ts";
import { recordProgram } from "../process/leftover-program.ts";
import type { JobUpdate, Progress, RestoreTestJob, WorkResult } from "./restore-test-job.ts";

export interface RestoreTestDependencies extends SupervisorComponents {
  /**
   * The command line of the child process. It calls `runRestoreTestJob` of the same build as this supervisor.
   */
  readonly rehearsalCommand: readonly string[];
}

const CHECK_INTERVAL_MS = 250;
/**
 * How long the child process may print nothing before its disk is considered to hang. A disk that is merely
 * busy blocks a single call for less time.
 */
const SILENT_MS_MAX = 300_000;
/**
 * How long the child process gets to stop its programs after SIGTERM. Together with `REMOVAL_SILENT_MS_MAX`,
 * this is less than a restore waits for the job to end.
 */
const TERMINATION_MS_MAX = 3_000;
const REMOVAL_SILENT_MS_MAX = 20_000;

/**
 * Runs the request in a child process, and returns its result. The copy is not removed. If the process had to
 * be killed, its programs may still be running.
 */
export async function runInChildProcess(
  parts: RestoreTestDependencies,
  job: Pick<RestoreTestJob, "directory" | "request">,
  signal: AbortSignal,
  onProgress: (progress: Progress) => void,
): Promise<WorkResult> {
  const child = startChild(parts, job, onProgress);
  const unresponsiveMessage = `the disk of ${dirname(job.directory)} or the backup's storage has not responded for ${formatDuration(SILENT_MS_MAX)}`;
  for (;;) {
    const result = await child.endingWithin(CHECK_INTERVAL_MS);
    if (signal.aborted || child.silentMs() > SILENT_MS_MAX) {
      child.terminate();
      if ((await child.endingWithin(TERMINATION_MS_MAX)) === null) child.kill();
      return { phase: "failed", message: signal.aborted ? messageOf(signal.reason) : unresponsiveMessage };
    }
    if (result !== null) return result;
  }
}

/**
 * Removes the directory in a child process. If the disk hangs, the process is left running, and removes the
 * directory when the disk responds again.
 * @returns why the directory still exists, or null if it was removed.
 */
export async function removeInChildProcess(
  parts: RestoreTestDependencies,
  directory: string,
): Promise<string | null> {
  const child = startChild(parts, { directory, request: null }, () => undefined);
  while (child.silentMs() <= REMOVAL_SILENT_MS_MAX) {
    const result = await child.endingWithin(CHECK_INTERVAL_MS);
    if (result !== null) return result.phase === "failed" ? result.message : null;
  }
  return "its disk is not responding";
}

function startChild(
  {
    paths,
    installation,
    postmaster,
    clock,
    log,
    rehearsalCommand: restoreTestCommand,
  }: RestoreTestDependencies,
  order: Pick<RestoreTestJob, "directory" | "request">,
  onProgress: (progress: Progress) => void,
) {
  const { binDirectory, version, major } = installation;
  const socket = postmaster.place && {
    directory: postmaster.place.socketDirectory,
    port: postmaster.place.port,
  };
  const job: RestoreTestJob = { ...order, socket, paths, installation: { binDirectory, version, major } };
  let started: StartedProcess | null = null;
  let reportedResult: WorkResult | null = null;
  let result: WorkResult | null = null;
  let lastOutputAtMs = clock.nowMs();
  let wake = (): void => undefined;
  const killed = new AbortController();
  void runProgram({
    signal: killed.signal,
    command: restoreTestCommand,
    // `restore_command` needs the complete environment.
    environment: process.env,
    directory: dirname(paths.rehearsalProgramFile),
    input: JSON.stringify(job),
    onStarted(pid) {
      started = startedProcessOf(pid);
      recordProgram(paths.rehearsalProgramFile, pid, log);
    },
    onOutputLine(line) {
      const update = parseJson(line) as JobUpdate;
      lastOutputAtMs = clock.nowMs();
      reportedResult ??= update.ending ?? null;
      if (update.progress !== undefined) onProgress(update.progress);
      if (update.logged !== undefined) log[update.logged.level](update.logged.event, update.logged.fields);
    },
  })
    .then((done) => {
      if (done.ok) return "it printed nothing";
      // If standard error is empty, the error message would quote standard output instead, parts of which
      // only an admin may read.
      return started !== null && done.error.stderr === "" ? "its process was killed" : done.error.message;
    }, messageOf)
    .then((why) => {
      result = reportedResult ?? { phase: "failed", message: `it ended without a result: ${why}` };
      wake();
    });
  return {
    silentMs: () => clock.nowMs() - lastOutputAtMs,
    terminate(): void {
      if (started !== null) signalProcess(started, "SIGTERM");
    },
    kill: () => killed.abort(),
    async endingWithin(waitMs: number): Promise<WorkResult | null> {
      if (result === null)
        await new Promise<void>((resolve) => {
          wake = resolve;
          void clock.sleep(waitMs).then(resolve);
        });
      return result;
    },
  };
}
