/**
 * Keeps log entries from before the oldest feature level out of the cluster. Today's rules would give another
 * state for them, so a member that lacks them must get a snapshot.
 */
import type { LogIndex } from "../base/ids.ts";
import type { Change } from "../cluster/command.ts";
import { decodeEntry } from "../cluster/command-codec.ts";
import { OLDEST_LEVEL } from "../cluster/feature-level.ts";
import type { Entry, Message } from "../raft/engine/message.ts";
import type { SqliteLogStore } from "../store/sqlite-log-store.ts";

/** The `form` command follows the first configuration. */
const FORM_INDEX = 2;

/** Compacts the log up to the entry with which the previous release has finished an upgrade. */
export function compactOldEntries(store: SqliteLogStore): void {
  const batchSize = 256;
  let lastOldIndex = store.load().floor.index;
  for (let first = lastOldIndex + 1; first <= store.appliedIndex; first += batchSize) {
    const count = Math.min(batchSize, store.appliedIndex - first + 1);
    const entries = store.read(first as LogIndex, count, Number.MAX_SAFE_INTEGER);
    lastOldIndex = entries.findLast(endsOldLevel)?.index ?? lastOldIndex;
  }
  store.compact(lastOldIndex);
}

function endsOldLevel(entry: Entry): boolean {
  // Searching the bytes spares each start the decoding of the whole log.
  if (!Buffer.from(entry.data).includes("raise-feature-level")) return false;
  const change = changeOf(entry);
  return change?.kind === "raise-feature-level" && change.level <= OLDEST_LEVEL;
}

/**
 * Checks whether a leader is sending a new member the log from its beginning, and that log began below the
 * oldest level. Only a leader of the previous release does that.
 */
export function beginsOldLog(message: Message): boolean {
  if (message.type !== "append" || (message.entries[0]?.index ?? Infinity) > FORM_INDEX) return false;
  return message.entries.some((entry) => {
    const change = entry.index === FORM_INDEX ? changeOf(entry) : null;
    return change?.kind === "form" && change.featureLevel < OLDEST_LEVEL;
  });
}

function changeOf({ kind, data }: Entry): Change | null {
  const decoded = kind === "command" ? decodeEntry(data) : null;
  return decoded?.kind === "command" ? decoded.command.change : null;
}
