import type { Command, OptionValues } from "@commander-js/extra-typings";
import type { CliPorts } from "./ports.ts";

const POLL_MS = 200;

/** The help text that says when most commands return with `--no-wait`. */
export const CHANGE_IS_COMMITTED = "the change is committed";

/**
 * Adds the options `--wait`, which is the default, and `--no-wait`. `until` and `once` complete their help
 * texts "wait until …" and "return once …".
 */
export function withWaitOptions<Args extends unknown[], Options extends OptionValues>(
  command: Command<Args, Options>,
  until = "it has finished",
  once = "it has started",
) {
  return command.option("--wait", `wait until ${until}`, true).option("--no-wait", `return once ${once}`);
}

/**
 * Polls `read` until the answer is final, `timeoutMs` has passed, or Ctrl-C is pressed. Returns the last
 * answer in each case.
 * @param read may let the member hold its request for `waitMs`, which then takes the place of the pause.
 * @param progressOf gives a value for an answer. Each value that is new starts the timeout again.
 */
export async function waitUntil<T>(
  ports: CliPorts,
  timeoutMs: number,
  read: (waitMs: number) => Promise<T>,
  isFinal: (answer: T) => boolean,
  progressOf: (answer: T) => string | null = () => null,
): Promise<T> {
  let untilMs = ports.clock.nowMs() + timeoutMs;
  const seen = new Set<string | null>([null]);
  while (true) {
    const askedAtMs = ports.clock.nowMs();
    const answer = await read(POLL_MS);
    const progress = progressOf(answer);
    if (!seen.has(progress)) untilMs = ports.clock.nowMs() + timeoutMs;
    seen.add(progress);
    if (isFinal(answer) || ports.clock.nowMs() >= untilMs || !(await sleepUntil(ports, askedAtMs + POLL_MS)))
      return answer;
  }
}

/** Sleeps until this time of the monotonic clock, if it lies ahead. Returns false if Ctrl-C was pressed. */
export function sleepUntil(ports: CliPorts, atMs: number): Promise<boolean> {
  return sleepUnlessInterrupted(ports, Math.max(0, atMs - ports.clock.nowMs()));
}

/**
 * Returns ports whose `interrupted` is also aborted when the reader of standard output exits. It is for
 * commands that print until they are stopped.
 */
export function withInterruptOnStdoutClose(ports: CliPorts): CliPorts {
  return { ...ports, interrupted: AbortSignal.any([ports.interrupted, ports.stdoutClosedSignal()]) };
}

/** Sleeps for the duration. Returns false if Ctrl-C was pressed before or during the sleep. */
export async function sleepUnlessInterrupted(ports: CliPorts, durationMs: number): Promise<boolean> {
  if (ports.interrupted.aborted) return false;
  try {
    await ports.clock.sleep(durationMs, ports.interrupted);
    return !ports.interrupted.aborted;
  } catch (error) {
    if (ports.interrupted.aborted) return false;
    throw error;
  }
}
