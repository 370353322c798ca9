/**
 * For each major version, the first minor release in which sessions wait for synchronous standbys even before
 * the checkpointer has started.
 */
const FIRST_MINORS_WITH_SYNC_FIX: Readonly<Record<number, number>> = { 15: 13, 16: 9, 17: 5 };

/**
 * Checks whether a primary of this version (such as `15.18`) waits for its synchronous standbys from its very
 * first commit. In earlier releases a session could commit without them until the checkpointer had published
 * the setting.
 *
 * @see https://www.postgresql.org/docs/release/17.5/ (race condition in handling of synchronous_standby_names
 * after startup)
 */
export function isSynchronousFromStart(version: string): boolean {
  const match = /^(\d+)(?:\.(\d+))?/.exec(version);
  if (match === null) return false;
  const [major, minor] = [Number(match[1]), Number(match[2] ?? 0)];
  const firstFixedMinor = FIRST_MINORS_WITH_SYNC_FIX[major];
  return firstFixedMinor === undefined ? major >= 18 : minor >= firstFixedMinor;
}
