import { closeSync, openSync } from "node:fs";
import { startDaemon } from "../../system/program.ts";
import { STAND_IN_VARIABLE, type StartedMember } from "./member-guard.ts";

/** Starts the next member like the previous one. It continues when this process ends. */
export function startMember({ command, environment, directory, outputFile }: StartedMember): void {
  const output = openOutput(outputFile) ?? "inherit";
  startDaemon(command, { output, directory, environment: { ...environment, [STAND_IN_VARIABLE]: "1" } });
  if (typeof output === "number") closeSync(output);
}

/** Null: there is none, or its file was opened with more rights than this process has. Then the supervisor's own log is used. */
function openOutput(file: string | null): number | null {
  try {
    return file === null ? null : openSync(file, "a");
  } catch (error) {
    if (error instanceof Error && "code" in error && (error.code === "EACCES" || error.code === "EPERM"))
      return null;
    throw error;
  }
}
