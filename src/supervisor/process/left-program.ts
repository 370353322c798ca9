/** Programs continue after their supervisor was killed. They work in the state directory, and a file there names them for the next one. */
import { rmSync } from "node:fs";
import { dirname } from "node:path";
import type { Log } from "../../base/log.ts";
import { writeWhole } from "../../disk/durable-file.ts";
import { childOf, directoryId, hasGroupIn, killGroup } from "../../outside/own-processes.ts";
import { readJson } from "../json-file.ts";

/** Names a program that was just started, in place of the one before. */
export function noteProgram(file: string, pid: number): void {
  writeWhole(file, JSON.stringify(childOf(pid)), 0o600);
}

/** Ends the program that the file names, with its children: `pg_basebackup` leaves one that receives WAL for ever. */
export function endLeftProgram(file: string, log: Log): void {
  const kept = readJson(file);
  // Written atomically. Only a crash of the host damages it, which also ends all programs.
  if (!kept.ok)
    log.warn("supervisor.file.damaged", { message: kept.error, taken: "no program of ours runs" });
  const note = kept.ok ? kept.value : null;
  const directory = directoryId(dirname(file));
  if (
    directory !== null &&
    typeof note === "object" &&
    note !== null &&
    "pid" in note &&
    "startTicks" in note
  ) {
    const { pid, startTicks } = note;
    if (typeof pid === "number" && typeof startTicks === "number" && hasGroupIn(directory, pid))
      killGroup({ pid, startTicks });
  }
  rmSync(file, { force: true });
}
