/** A benchmark as a program. */
import { inspectInstallation } from "../../src/postgres/versions.ts";
import { findPostgres } from "../support/postgres/find-postgres.ts";
import { remember } from "../support/runner/left-behind.ts";
import type { CleanUps } from "./clean-ups.ts";

/** Cleans up however `main` ends, also if the process is told to end. */
export async function runAndExit(main: () => Promise<void>, cleanUps: CleanUps): Promise<never> {
  remember({ remove: () => cleanUps.run() });
  try {
    await main();
  } catch (error) {
    process.exitCode = 1;
    say(`bench: stopped: ${error instanceof Error ? (error.stack ?? error.message) : String(error)}`);
  } finally {
    await cleanUps.run();
  }
  process.exit();
}

/** The PostgreSQL that all run with. */
export function testedPostgres(): { readonly binDirectory: string; readonly postgresVersion: string } {
  const binDirectory = process.env["TESTED_POSTGRES_BIN_DIR"] ?? findPostgres()[0]?.binDirectory ?? "";
  const installation = inspectInstallation(binDirectory);
  if (!installation.ok) throw new Error(installation.error);
  return { binDirectory, postgresVersion: String(installation.value.version) };
}

/** The value of a flag. @throws if it is no whole number from `least`. */
export function wholeNumber(flag: string, text: string, least = 1): number {
  const count = Number(text);
  if (!Number.isSafeInteger(count) || count < least)
    throw new Error(`${flag} ${text}: a number from ${least} is wanted`);
  return count;
}

export function say(line: string): void {
  process.stderr.write(`${line}\n`);
}

/** What a command prints. @throws with what it complained of. */
export function output(command: readonly string[]): string {
  const { success, stdout, stderr } = Bun.spawnSync([...command]);
  if (!success) throw new Error(`${command.join(" ")} failed: ${stderr}`);
  return stdout.toString();
}
