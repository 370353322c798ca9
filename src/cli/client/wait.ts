import type { Command, OptionValues } from "@commander-js/extra-typings";
import type { CliPorts } from "./ports.ts";

const POLL_MS = 200;

/** When most commands return with `--no-wait`. */
export const COMMITTED = "the change is committed";

/** Adds `--wait`, the default, and `--no-wait`. The texts end their help: "wait until …" and "return once …". */
export function withWait<Args extends unknown[], Options extends OptionValues>(
  command: Command<Args, Options>,
  until = "it has finished",
  once = "it has started",
) {
  return command.option("--wait", `wait until ${until}`, true).option("--no-wait", `return once ${once}`);
}

/** Polls until the answer is final. Returns the last answer, also after `msMax` or Ctrl-C. */
export async function waitUntil<T>(
  ports: CliPorts,
  msMax: number,
  read: () => Promise<T>,
  isFinal: (answer: T) => boolean,
): Promise<T> {
  const untilMs = ports.clock.nowMs() + msMax;
  while (true) {
    const answer = await read();
    if (isFinal(answer) || ports.clock.nowMs() >= untilMs || !(await pause(ports, POLL_MS))) return answer;
  }
}

/** For commands that print until they are stopped: they also end when their reader does. */
export function untilNobodyReads(ports: CliPorts): CliPorts {
  return { ...ports, interrupted: AbortSignal.any([ports.interrupted, ports.readerGone()]) };
}

/** Returns false after Ctrl-C. */
export async function pause(ports: CliPorts, durationMs: number): Promise<boolean> {
  if (ports.interrupted.aborted) return false;
  try {
    await ports.clock.sleep(durationMs, ports.interrupted);
    return !ports.interrupted.aborted;
  } catch (error) {
    if (ports.interrupted.aborted) return false;
    throw error;
  }
}
