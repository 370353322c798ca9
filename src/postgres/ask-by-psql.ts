import { join } from "node:path";
import { err, ok, type Result } from "../base/result.ts";
import { runProgram } from "../outside/program.ts";
import { type ReplicationConnection, renderConninfo } from "./conninfo.ts";
import { PSQL_SESSION } from "./session-settings.ts";

/** The lines that a server answers to these statements. The error is for people: not every installation has `psql`. */
export async function askByPsql(
  binDirectory: string,
  source: ReplicationConnection,
  statements: readonly string[],
  signal: AbortSignal,
): Promise<Result<readonly string[], string>> {
  const lines: string[] = [];
  const asked = await runProgram({
    command: [
      join(binDirectory, "psql"),
      "-XAtqw",
      "-v",
      "ON_ERROR_STOP=1",
      `--dbname=${renderConninfo(source)}`,
      ...statements.flatMap((statement) => ["-c", statement]),
    ],
    environment: PSQL_SESSION,
    onOutputLine: (line) => lines.push(line),
    signal,
  });
  return asked.ok ? ok(lines) : err(asked.error.message);
}
