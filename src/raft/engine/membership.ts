import { assert, defined } from "../../base/assert.ts";
import type { LogIndex, MemberId } from "../../base/ids.ts";
import { parseJson } from "../../base/nesting.ts";
import type { ClusterConfig, Entry, PlacedConfig } from "./message.ts";
import { votersOf } from "./quorum.ts";

/** No voters: the configuration of a member that has received none yet. It can only listen. */
export const EMPTY_CONFIG: ClusterConfig = { voters: [], outgoing: [], learners: [], learnersNext: [] };

/**
 * Which configuration is in effect.
 *
 * A configuration is in effect as soon as its entry is *appended*, committed or not, until that entry is truncated.
 * So the latest committed one and all later ones are kept. A follower whose commit index is far behind may have
 * several, and each truncation goes back to the one before.
 *
 * (If configurations took effect when they are *applied*, a group could be left without an electable member: etcd
 * #10563, #12359.)
 */
export class Membership {
  /** Ascending. The first one is the latest committed configuration. */
  #placed: PlacedConfig[];

  /** @param above the configurations in the log above its floor, ascending. */
  constructor(floor: PlacedConfig, above: readonly PlacedConfig[] = []) {
    this.#placed = [floor, ...above];
  }

  get latest(): PlacedConfig {
    return defined(this.#placed.at(-1), "there is always a configuration");
  }

  get committed(): PlacedConfig {
    return defined(this.#placed[0], "there is always a configuration");
  }

  /**
   * Whether the member votes in the latest configuration, or in an earlier one that may still be in effect after a
   * truncation. A member whose removal is not committed must campaign if needed: perhaps only its log is up to date
   * enough to be elected (thesis §4.2.2, figure 4.6).
   */
  countsAsVoter(id: MemberId): boolean {
    return this.#placed.some(({ config }) => votersOf(config).includes(id));
  }

  /** Like `RaftLog.append`: drops configurations whose entries are replaced, and adds new ones. */
  append(entries: readonly Entry[]): void {
    const first = entries[0];
    if (first === undefined) return;
    assert(first.index > this.committed.index, "a committed configuration is never overwritten");
    this.#placed = this.#placed.filter(({ index }) => index < first.index);
    for (const entry of entries) {
      if (entry.kind === "config")
        this.#placed.push({ index: entry.index, config: decodeConfig(entry.data) });
    }
  }

  /** A snapshot replaces the log and all configurations. */
  restore(placed: PlacedConfig): void {
    this.#placed = [placed];
  }

  commitTo(index: LogIndex): void {
    const newest = this.#placed.findLastIndex((placed) => placed.index <= index);
    if (newest > 0) this.#placed.splice(0, newest);
  }
}

/** The configuration as the data of a log entry: JSON in UTF-8. `decodeConfig` reads it. */
export function encodeConfig(config: ClusterConfig): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(config));
}

/** @throws {AssertionError} if `encodeConfig` has not made these bytes: then the log is damaged. */
export function decodeConfig(data: Uint8Array): ClusterConfig {
  const value = parseJson(new TextDecoder().decode(data));
  assert(typeof value === "object" && value !== null, "a configuration entry holds a configuration");
  return {
    voters: memberIds("voters" in value ? value.voters : null),
    outgoing: memberIds("outgoing" in value ? value.outgoing : null),
    learners: memberIds("learners" in value ? value.learners : null),
    learnersNext: memberIds("learnersNext" in value ? value.learnersNext : null),
  };
}

function memberIds(value: unknown): readonly MemberId[] {
  assert(
    Array.isArray(value) && value.every((id) => typeof id === "string"),
    "a configuration names its members",
  );
  return value as MemberId[];
}
