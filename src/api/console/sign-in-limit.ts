export const SIGN_INS_PER_HOUR_MAX = 60;
const HOUR_MS = 3_600_000;

/**
 * Counts the links and sign-ins of callers who could otherwise write nothing to the audit trail. The trail has a limit,
 * so they could push out its older entries.
 */
export class SignInLimit {
  /** By caller, oldest hour first. */
  readonly #hours = new Map<string, { count: number; readonly untilMs: number }>();

  /** Counts one more. @returns how long the caller has to wait, by the monotonic clock. Null: not at all. */
  note(by: string, nowMs: number): number | null {
    for (const [each, { untilMs }] of this.#hours) {
      if (nowMs < untilMs) break;
      this.#hours.delete(each);
    }
    const hour = this.#hours.get(by) ?? { count: 0, untilMs: nowMs + HOUR_MS };
    this.#hours.set(by, hour);
    hour.count += 1;
    return hour.count > SIGN_INS_PER_HOUR_MAX ? hour.untilMs - nowMs : null;
  }
}
