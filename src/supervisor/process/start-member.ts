import { closeSync, openSync } from "node:fs";
import { nullOnErrorCode } from "../../base/on-error.ts";
import { startDaemon } from "../../system/program.ts";
import { STARTED_BY_SUPERVISOR_VARIABLE, type StartedMember } from "./member-guard.ts";

/**
 * Starts a new member process in the same way as the previous one was started. The new process keeps running
 * when the supervisor exits.
 */
export function startMember({ command, environment, directory, outputFile }: StartedMember): void {
  const output = openOutput(outputFile) ?? "inherit";
  startDaemon(command, {
    output,
    directory,
    environment: { ...environment, [STARTED_BY_SUPERVISOR_VARIABLE]: "1" },
  });
  if (typeof output === "number") closeSync(output);
}

/**
 * Opens the previous member's output file for appending. Returns null if there was no such file, or if this
 * process lacks the permission to open it. The new member then writes to the supervisor's own log.
 */
function openOutput(file: string | null): number | null {
  return file === null ? null : nullOnErrorCode(["EACCES", "EPERM"], () => openSync(file, "a"));
}
