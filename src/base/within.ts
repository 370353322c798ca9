import type { Clock } from "./clock.ts";

/** Why the timer of a deadline is aborted. Without a reason each answer would create an error with its stack. */
export const IN_TIME = "answered in time";

/** There was no answer in time. The work may still continue. */
export class DeadlineExceeded extends Error {
  override readonly name = "DeadlineExceeded";

  constructor(what: string, deadlineMs: number) {
    super(`${what}: no answer within ${Math.round(deadlineMs)} ms`);
  }
}

/**
 * Waits for `work`, at most `deadlineMs`. It does not stop the work: that is up to its owner.
 *
 * @throws {DeadlineExceeded} after that time; before it, any error of `work`.
 */
export function within<T>(
  work: PromiseLike<T>,
  deadlineMs: number,
  { clock, what }: { readonly clock: Clock; readonly what: string },
): Promise<T> {
  return withinOr(work, deadlineMs, clock, () => {
    throw new DeadlineExceeded(what, deadlineMs);
  });
}

/** Like `within`, but after that time `ifLate` gives the result, or throws. */
export async function withinOr<T, Late>(
  work: PromiseLike<T>,
  deadlineMs: number,
  clock: Clock,
  ifLate: () => Late,
): Promise<T | Late> {
  const done = new AbortController();
  const late = clock.sleep(deadlineMs, done.signal).then(ifLate);
  try {
    return await Promise.race([work, late]);
  } finally {
    done.abort(IN_TIME);
  }
}
