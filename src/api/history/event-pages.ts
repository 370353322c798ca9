/** Reads the stored events page by page, with a filter. */
import type { Consensus, StoredEvent } from "../../cluster/consensus.ts";

const SCANNED_AT_ONCE = 1000;

/**
 * Reads up to `countMax` events that pass the filter, oldest first. `next` is the `afterId` for the next
 * page.
 */
export async function readWanted(
  consensus: Consensus,
  afterId: number,
  countMax: number,
  isWanted: (event: StoredEvent) => boolean,
): Promise<{ readonly events: readonly StoredEvent[]; readonly next: number }> {
  const wanted: StoredEvent[] = [];
  let next = afterId;
  while (true) {
    const scanned = await consensus.readEvents(next, SCANNED_AT_ONCE);
    for (const event of scanned) {
      if (wanted.length === countMax) return { events: wanted, next };
      if (isWanted(event)) wanted.push(event);
      next = event.id;
    }
    if (scanned.length < SCANNED_AT_ONCE) return { events: wanted, next };
  }
}

/**
 * Checks whether every viewer may see an event. Entries of the audit trail are shown only to callers who may
 * read the audit trail.
 */
export function isForEverybody({ audit }: StoredEvent): boolean {
  return audit === undefined;
}
