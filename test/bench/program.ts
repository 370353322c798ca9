/** A benchmark as a program. */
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

export function say(line: string): void {
  process.stderr.write(`${line}\n`);
}
