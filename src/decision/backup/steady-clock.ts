/**
 * A wall clock that jumps ahead would move the window past backups that it still needs. So a jump counts only when it has lasted as long as
 * the window: by then all that is from before the jump has really left it.
 */

/** Offsets are the wall clock minus the monotonic one. */
export interface SteadyClock {
  readonly offsetMs: number;
  /** The higher offset that is not trusted yet, and since when it is seen, by the monotonic clock. Null: there is none. */
  readonly ahead: { readonly offsetMs: number; readonly sinceMs: number } | null;
}

/** Less than this is no jump: the two clocks are not read at the same moment. */
const JITTER_MS = 1_000;

/** The clock after a reading. The steady time is `nowMs + offsetMs`. */
export function afterReading(
  clock: SteadyClock,
  nowMs: number,
  wallMs: number,
  windowMs: number,
): SteadyClock {
  const offsetMs = wallMs - nowMs;
  if (offsetMs <= clock.offsetMs + JITTER_MS) return { offsetMs, ahead: null };
  const isFurther = clock.ahead === null || offsetMs > clock.ahead.offsetMs + JITTER_MS;
  const ahead = isFurther ? { offsetMs, sinceMs: nowMs } : (clock.ahead as NonNullable<SteadyClock["ahead"]>);
  return nowMs - ahead.sinceMs >= windowMs ? { offsetMs, ahead: null } : { offsetMs: clock.offsetMs, ahead };
}

/**
 * Nobody sees a jump from before all hosts started. If more than a window lies between the last backup and that start, this is taken for a
 * jump, and counts once it has lasted as long as the window. After a real pause, old backups then go at their usual pace.
 *
 * @param endsMs of the backups, oldest first.
 * @param watchedMs the longest time for which a host has watched its clock.
 */
export function withoutUnseenJump(
  nowMs: number,
  endsMs: readonly number[],
  watchedMs: number,
  windowMs: number,
): number {
  const startMs = nowMs - watchedMs;
  const lastMs = endsMs.findLast((endMs) => endMs <= startMs) ?? startMs;
  return watchedMs < windowMs && startMs - lastMs > windowMs ? lastMs + watchedMs : nowMs;
}
