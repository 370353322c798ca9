/**
 * Enforces the limits of a running program: cancellation, a deadline, and a maximum time without progress.
 */
import { Stillness } from "./stillness.ts";

interface Limits {
  readonly signal?: AbortSignal | undefined;
  /**
   * The maximum running time. Never use it for work that grows with the database. Such work gets its job's
   * `signal`, or `stillMs`.
   */
  readonly deadlineMs?: number;
  /**
   * The maximum time without progress, in which none of the program's processes has used CPU time, read or
   * written.
   */
  readonly stillMs?: number;
}

/** The limits that stop a program that does not exit by itself. At least one of them is required. */
export type Limit = Limits &
  ({ readonly signal: AbortSignal } | { readonly deadlineMs: number } | { readonly stillMs: number });

export interface ReachedLimit {
  /** Whether the program was cancelled through its `signal`, as opposed to reaching a time limit. */
  readonly isSignal: boolean;
  /** The text that follows the program's name in the error message, such as "was cancelled". */
  readonly words: string;
}

/**
 * How long to wait for a killed program. It normally exits sooner, unless it hangs on a disk, or a child that
 * has left the process group holds its pipes open.
 */
const KILLED_MS_MAX = 1_000;
/** How many times the program's activity is checked within `stillMs`. */
const LOOKS = 4;

export function overdue(deadlineMs: number): ReachedLimit {
  return { isSignal: false, words: `took longer than ${deadlineMs / 1_000} s and was stopped` };
}

/**
 * Calls `kill` when the first limit is reached. The result's `givenUp` resolves shortly after a time limit,
 * but never for a cancellation. From then on, nobody should wait for the process group.
 */
export function watchLimit({ signal, deadlineMs, stillMs }: Limit, group: number, kill: () => void) {
  const { promise: givenUp, resolve: giveUp } = Promise.withResolvers<void>();
  const timers: Timer[] = [];
  const watch = {
    reached: undefined as ReachedLimit | undefined,
    givenUp,
    [Symbol.dispose](): void {
      signal?.removeEventListener("abort", cancel);
      for (const timer of timers) clearTimeout(timer);
    },
  };
  const reach = (limit: ReachedLimit): void => {
    if (!limit.isSignal) timers.push(setTimeout(giveUp, KILLED_MS_MAX));
    if (watch.reached !== undefined) return;
    watch.reached = limit;
    kill();
  };
  const cancel = () => reach({ isSignal: true, words: "was cancelled" });
  signal?.addEventListener("abort", cancel);
  if (deadlineMs !== undefined) timers.push(setTimeout(() => reach(overdue(deadlineMs)), deadlineMs));
  if (stillMs !== undefined) {
    // Time is measured by counting checks instead of reading a clock, because this process cannot observe the
    // program while it is itself suspended.
    const lookMs = Math.ceil(stillMs / LOOKS);
    let watchedMs = 0;
    const stillness = new Stillness(group, watchedMs, lookMs);
    const look = (): void => {
      watchedMs += lookMs;
      if (stillness.stillMs(watchedMs, "count") >= stillMs)
        reach({ isSignal: false, words: `stood still for ${stillMs / 1_000} s and was stopped` });
    };
    timers.push(setInterval(look, lookMs));
  }
  return watch;
}
