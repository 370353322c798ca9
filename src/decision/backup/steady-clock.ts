/**
 * Protects the retention from a wall clock that jumps forward. Such a jump would move the recovery window
 * past backups that are still needed. So a jump is trusted only after it has lasted as long as the window. By
 * then, everything from before the jump has really left the window.
 */

/**
 * The state of a wall clock that ignores recent forward jumps. Each offset is the wall clock minus the
 * monotonic clock.
 */
export interface SteadyClock {
  readonly offsetMs: number;
  /**
   * A higher offset that is not trusted yet, and the monotonic time since which it has been seen. Null if
   * there is none.
   */
  readonly ahead: { readonly offsetMs: number; readonly sinceMs: number } | null;
}

/** A smaller change of the offset is not a jump, because the two clocks are not read at the same moment. */
const JITTER_MS = 1_000;

/** Returns the clock's state after a new reading of both clocks. The steady time is `nowMs + offsetMs`. */
export function updateSteadyClock(
  clock: SteadyClock,
  nowMs: number,
  wallMs: number,
  windowMs: number,
): SteadyClock {
  const offsetMs = wallMs - nowMs;
  if (offsetMs <= clock.offsetMs + JITTER_MS) return { offsetMs, ahead: null };
  const isNewJump = clock.ahead === null || offsetMs > clock.ahead.offsetMs + JITTER_MS;
  const ahead = isNewJump ? { offsetMs, sinceMs: nowMs } : (clock.ahead as NonNullable<SteadyClock["ahead"]>);
  return nowMs - ahead.sinceMs >= windowMs ? { offsetMs, ahead: null } : { offsetMs: clock.offsetMs, ahead };
}

/**
 * Returns the current time without a jump that may have happened before all hosts started, and that no host
 * could see. If more than one window lies between the last backup and that start, the interval is treated as
 * a jump, and is trusted once it has lasted as long as the window. After a real outage, old backups then
 * expire at their usual pace.
 *
 * @param endsMs the end times of the backups, oldest first.
 * @param watchedMs the longest time for which any host has watched its clock.
 */
export function nowWithoutUnseenJump(
  nowMs: number,
  endsMs: readonly number[],
  watchedMs: number,
  windowMs: number,
): number {
  const watchStartMs = nowMs - watchedMs;
  const lastBackupEndMs = endsMs.findLast((endMs) => endMs <= watchStartMs) ?? watchStartMs;
  return watchedMs < windowMs && watchStartMs - lastBackupEndMs > windowMs
    ? lastBackupEndMs + watchedMs
    : nowMs;
}
