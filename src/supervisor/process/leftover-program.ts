/**
 * Finds and kills the programs that a killed supervisor has left running. Such programs work in the state
 * directory, where a file records their process ids for the next supervisor.
 */

import { rmSync } from "node:fs";
import { dirname } from "node:path";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import { writeAtomically } from "../../disk/durable-file.ts";
import {
  allPostgresIn,
  directoryId,
  isProcessGroupWorkingIn,
  killGroup,
  type StartedProcess,
  signalOwnProcess,
  startedProcessOf,
} from "../../system/own-processes.ts";
import type { JobProgramOptions } from "../../system/program.ts";
import { readJsonOrWarn } from "../json-file.ts";

/**
 * Returns the options for running a job's program. The program works in the directory of `file`, and its
 * process is recorded in that file.
 */
export function jobProgramOptions(file: string, signal: AbortSignal, log: Log): JobProgramOptions {
  return { directory: dirname(file), signal, onStarted: (pid) => recordProgram(file, pid, log) };
}

/**
 * Records the process of a program that has just started, and replaces the record of the previous program.
 */
export function recordProgram(file: string, pid: number, log: Log): void {
  try {
    writeAtomically(file, JSON.stringify(startedProcessOf(pid)), 0o600);
  } catch (error) {
    // A failed record is only logged, because the program is already running. And a program that removes
    // files is needed most when the disk is full.
    log.warn("supervisor.program.not-noted", { file, problem: messageOf(error) });
  }
}

/** Returns the process that the file records, if that process or one of its children still runs. */
export function recordedProgramOf(file: string, log: Log): StartedProcess | null {
  // The file is written atomically. Only a crash of the host can damage it, and such a crash also ends all
  // programs.
  const { pid, startTicks } =
    readJsonOrWarn<Partial<StartedProcess>>(file, log, "no program of ours runs") ?? {};
  const directory = directoryId(dirname(file));
  if (directory === null || typeof pid !== "number" || typeof startTicks !== "number") return null;
  return isProcessGroupWorkingIn(directory, pid) ? { pid, startTicks } : null;
}

/**
 * Kills the program that the file records, together with its children, and removes the file. `pg_basebackup`
 * would otherwise leave a child that receives WAL for ever.
 */
export function killLeftoverProgram(file: string, log: Log): void {
  const program = recordedProgramOf(file, log);
  if (program !== null) killGroup(program);
  rmSync(file, { force: true });
}

/**
 * Kills the PostgreSQL processes that work in these directories. A server runs in a Unix session of its own,
 * so it outlives the program that started it.
 * @returns whether there were any.
 */
export function killServersIn(directories: readonly string[]): boolean {
  const ids = directories.flatMap((each) => directoryId(each) ?? []);
  const servers = ids.flatMap((id) => allPostgresIn(id));
  for (const server of servers) signalOwnProcess(server, "SIGKILL");
  return servers.length > 0;
}
