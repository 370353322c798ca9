/** Reads the stored events page by page, with a filter. */
import type { Consensus, StoredEvent } from "../../cluster/consensus.ts";

const EVENTS_PER_READ = 1000;

/**
 * Reads up to `countMax` events that pass the filter, oldest first. `next` is the `afterId` for the next
 * page.
 */
export async function readMatchingEvents(
  consensus: Consensus,
  afterId: number,
  countMax: number,
  isMatching: (event: StoredEvent) => boolean,
): Promise<{ readonly events: readonly StoredEvent[]; readonly next: number }> {
  const matching: StoredEvent[] = [];
  let next = afterId;
  while (true) {
    const scanned = await consensus.readEvents(next, EVENTS_PER_READ);
    for (const event of scanned) {
      if (matching.length === countMax) return { events: matching, next };
      if (isMatching(event)) matching.push(event);
      next = event.id;
    }
    if (scanned.length < EVENTS_PER_READ) return { events: matching, next };
  }
}

/**
 * Checks whether every viewer may see an event. Entries of the audit trail are shown only to callers who may
 * read the audit trail.
 */
export function isVisibleToViewers({ audit }: StoredEvent): boolean {
  return audit === undefined;
}
