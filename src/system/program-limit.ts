/**
 * Enforces the limits of a running program: cancellation, a deadline, and a maximum time without progress.
 */
import { InactivityTimer } from "./inactivity-timer.ts";

interface Limits {
  readonly signal?: AbortSignal | undefined;
  /**
   * The maximum running time. Never use it for work that grows with the database. Such work gets its job's
   * `signal`, or a limit on the time without progress (`stillMs`).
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
  readonly isCancellation: boolean;
  /** The text that follows the program's name in the error message, such as "was cancelled". */
  readonly description: string;
}

/**
 * How long to wait for a killed program. It normally exits sooner, unless it hangs on a disk, or a child that
 * has left the process group holds its pipes open.
 */
const KILL_WAIT_MS_MAX = 1_000;
/** How many times the program's activity is checked within its maximum time without progress (`stillMs`). */
const ACTIVITY_CHECK_COUNT = 4;

export function exceededDeadline(deadlineMs: number): ReachedLimit {
  return { isCancellation: false, description: `took longer than ${deadlineMs / 1_000} s and was stopped` };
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
  const onLimitReached = (limit: ReachedLimit): void => {
    if (!limit.isCancellation) timers.push(setTimeout(giveUp, KILL_WAIT_MS_MAX));
    if (watch.reached !== undefined) return;
    watch.reached = limit;
    kill();
  };
  const cancel = () => onLimitReached({ isCancellation: true, description: "was cancelled" });
  signal?.addEventListener("abort", cancel);
  if (deadlineMs !== undefined)
    timers.push(setTimeout(() => onLimitReached(exceededDeadline(deadlineMs)), deadlineMs));
  if (stillMs !== undefined) {
    // Time is measured by counting checks instead of reading a clock, because this process cannot observe the
    // program while it is itself suspended.
    const checkIntervalMs = Math.ceil(stillMs / ACTIVITY_CHECK_COUNT);
    let watchedMs = 0;
    const inactivity = new InactivityTimer(group, watchedMs, checkIntervalMs);
    const checkActivity = (): void => {
      watchedMs += checkIntervalMs;
      if (inactivity.stillMs(watchedMs, "count") >= stillMs)
        onLimitReached({
          isCancellation: false,
          description: `stood still for ${stillMs / 1_000} s and was stopped`,
        });
    };
    timers.push(setInterval(checkActivity, checkIntervalMs));
  }
  return watch;
}
