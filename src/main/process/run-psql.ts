import { lendTerminal } from "../../host/this-process.ts";
import { runAtTerminal } from "../../system/program.ts";

/** Runs psql on this process's terminal. Returns its exit code, or null if there is no psql in the `PATH`. */
export async function runPsql(
  psqlArguments: readonly string[],
  env: Readonly<Record<string, string | undefined>>,
): Promise<number | null> {
  const program = Bun.which("psql", { PATH: env["PATH"] ?? "" });
  return program === null ? null : await lendTerminal(runAtTerminal([program, ...psqlArguments], env));
}
