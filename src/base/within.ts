/** Waits for a promise with a deadline. */
import type { Clock } from "./clock.ts";

/**
 * The value that is passed to `abort()` to cancel the timer of a deadline. Without an explicit reason, each
 * abort would create an error object with a stack trace.
 */
export const TIMER_ABORT_REASON = "answered in time";

/** The error for work that did not finish before its deadline. The work may still be running. */
export class DeadlineExceeded extends Error {
  override readonly name = "DeadlineExceeded";

  constructor(what: string, deadlineMs: number) {
    super(`${what}: no answer within ${Math.round(deadlineMs)} ms`);
  }
}

/**
 * Waits for `work`, but at most for `deadlineMs`. The work is not cancelled at the deadline: whoever started
 * the work must do that.
 *
 * @throws {DeadlineExceeded} at the deadline. Before the deadline, any error of `work` is passed on.
 */
export function within<T>(
  work: PromiseLike<T>,
  deadlineMs: number,
  { clock, what }: { readonly clock: Clock; readonly what: string },
): Promise<T> {
  return withDeadlineOr(work, deadlineMs, clock, () => {
    throw new DeadlineExceeded(what, deadlineMs);
  });
}

/** Waits like `within`, but calls `ifLate` at the deadline. `ifLate` supplies the result, or throws. */
export async function withDeadlineOr<T, Late>(
  work: PromiseLike<T>,
  deadlineMs: number,
  clock: Clock,
  ifLate: () => Late,
): Promise<T | Late> {
  const timerAbort = new AbortController();
  const timeout = clock.sleep(deadlineMs, timerAbort.signal).then(ifLate);
  try {
    return await Promise.race([work, timeout]);
  } finally {
    timerAbort.abort(TIMER_ABORT_REASON);
  }
}
