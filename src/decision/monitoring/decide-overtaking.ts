/**
 * Decides which later notifications are sent ahead of one that the receiver refuses. Only a later one that is
 * accepted shows that the receiver works, and that it objects to the earlier one.
 */

/** When the receiver first and last refused a notification. */
export interface Refusal {
  readonly firstAtMs: number;
  readonly lastAtMs: number;
}

export interface Overtaking {
  /** The notifications to try, in this order, until one is accepted. */
  readonly ids: readonly string[];
  readonly reason: "refused-briefly" | "never-tried" | "all-refused";
}

const OVERTAKE_AFTER_MS = 60_000;

/**
 * Each later notification is tried once without delay, because the one that tells of a failover may wait
 * behind many that are refused. After that they take turns, so that a broken receiver is not flooded.
 * @param waitingIds the notifications that wait for the receiver, beginning with the refused one.
 */
export function decideOvertaking(
  [refusedId = "", ...laterIds]: readonly string[],
  refusals: ReadonlyMap<string, Refusal>,
  nowMs: number,
): Overtaking {
  if (nowMs - (refusals.get(refusedId)?.firstAtMs ?? nowMs) < OVERTAKE_AFTER_MS)
    return { ids: [], reason: "refused-briefly" };
  const untriedIds = laterIds.filter((id) => !refusals.has(id));
  if (untriedIds.length > 0) return { ids: untriedIds, reason: "never-tried" };
  const lastAtMs = (id: string) => refusals.get(id)?.lastAtMs ?? nowMs;
  return { ids: laterIds.toSorted((a, b) => lastAtMs(a) - lastAtMs(b)).slice(0, 1), reason: "all-refused" };
}
