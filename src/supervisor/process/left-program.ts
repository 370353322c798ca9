/** Programs continue after their supervisor was killed. They work in the state directory, and a file there names them for the next one. */

import { rmSync } from "node:fs";
import { dirname } from "node:path";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import { writeWhole } from "../../disk/durable-file.ts";
import {
  allPostgresIn,
  childOf,
  directoryId,
  hasGroupIn,
  killGroup,
  type StartedProcess,
  signalOwn,
} from "../../system/own-processes.ts";
import type { JobProgram } from "../../system/program.ts";
import { readJsonOrWarn } from "../json-file.ts";

/** The program works in the directory of `file`, which names it. */
export function jobProgram(file: string, signal: AbortSignal, log: Log): JobProgram {
  return { directory: dirname(file), signal, onStarted: (pid) => noteProgram(file, pid, log) };
}

/** Names a program that was just started, in place of the one before. */
export function noteProgram(file: string, pid: number, log: Log): void {
  try {
    writeWhole(file, JSON.stringify(childOf(pid)), 0o600);
  } catch (error) {
    // The program runs already, and a removal is needed most when the disk is full.
    log.warn("supervisor.program.not-noted", { file, problem: messageOf(error) });
  }
}

/** The program that the file names, if it or one of its children still runs. */
export function notedProgram(file: string, log: Log): StartedProcess | null {
  // Written atomically. Only a crash of the host damages it, which also ends all programs.
  const { pid, startTicks } =
    readJsonOrWarn<Partial<StartedProcess>>(file, log, "no program of ours runs") ?? {};
  const directory = directoryId(dirname(file));
  if (directory === null || typeof pid !== "number" || typeof startTicks !== "number") return null;
  return hasGroupIn(directory, pid) ? { pid, startTicks } : null;
}

/** Ends the program that the file names, with its children: `pg_basebackup` leaves one that receives WAL for ever. */
export function endLeftProgram(file: string, log: Log): void {
  const program = notedProgram(file, log);
  if (program !== null) killGroup(program);
  rmSync(file, { force: true });
}

/** Servers have sessions of their own, so they outlive the program that started them. @returns whether there were any. */
export function killServersIn(directories: readonly string[]): boolean {
  const ids = directories.flatMap((each) => directoryId(each) ?? []);
  const servers = ids.flatMap((id) => allPostgresIn(id));
  for (const server of servers) signalOwn(server, "SIGKILL");
  return servers.length > 0;
}
