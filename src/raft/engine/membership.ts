import { assert, defined } from "../../base/assert.ts";
import type { LogIndex, MemberId } from "../../base/ids.ts";
import { parseJson } from "../../base/nesting.ts";
import type { ClusterConfig, Entry, IndexedConfig } from "./message.ts";
import { votersOf } from "./quorum.ts";

/**
 * The configuration of a member that has not received one yet. It has no voters, so the member cannot
 * campaign, and waits for a leader.
 */
export const EMPTY_CONFIG: ClusterConfig = { voters: [], outgoing: [], learners: [], learnersNext: [] };

/**
 * Tracks which configuration is in effect.
 *
 * A configuration takes effect as soon as its entry is *appended*, committed or not, and is withdrawn if that
 * entry is truncated. So this class retains the latest committed configuration and all later ones. A follower
 * whose commit index is far behind may have several, and each truncation returns to the last configuration
 * that remains.
 *
 * If configurations took effect when they are *applied*, a group could be left without an electable member
 * (etcd #10563, #12359).
 */
export class Membership {
  /**
   * The configurations in ascending order of their log index. The first one is the latest committed
   * configuration.
   */
  #configs: IndexedConfig[];

  /**
   * @param floor the configuration at the floor of the log, which is the last entry that was compacted away.
   * @param above the configurations in the log above its floor, in ascending order.
   */
  constructor(floor: IndexedConfig, above: readonly IndexedConfig[] = []) {
    this.#configs = [floor, ...above];
  }

  get latest(): IndexedConfig {
    return defined(this.#configs.at(-1), "there is always a configuration");
  }

  get committed(): IndexedConfig {
    return defined(this.#configs[0], "there is always a configuration");
  }

  /**
   * Checks whether the member votes in the latest configuration, or in an earlier one that a truncation could
   * bring back into effect. A member whose removal is not committed must still campaign, because it may be
   * the only member whose log is up to date enough to be elected (thesis §4.2.2, figure 4.6).
   */
  countsAsVoter(id: MemberId): boolean {
    return this.#configs.some(({ config }) => votersOf(config).includes(id));
  }

  /**
   * Mirrors `RaftLog.append`. Drops the configurations whose entries are replaced, and adds the
   * configurations among `entries`.
   */
  append(entries: readonly Entry[]): void {
    const first = entries[0];
    if (first === undefined) return;
    assert(first.index > this.committed.index, "a committed configuration is never overwritten");
    this.#configs = this.#configs.filter(({ index }) => index < first.index);
    for (const entry of entries) {
      if (entry.kind === "config")
        this.#configs.push({ index: entry.index, config: decodeConfig(entry.data) });
    }
  }

  /** Replaces all configurations with a snapshot's configuration, because the snapshot replaces the log. */
  restore(indexedConfig: IndexedConfig): void {
    this.#configs = [indexedConfig];
  }

  /** Drops the configurations that a newer committed configuration has superseded. */
  commitTo(index: LogIndex): void {
    const newest = this.#configs.findLastIndex((indexedConfig) => indexedConfig.index <= index);
    if (newest > 0) this.#configs.splice(0, newest);
  }
}

/**
 * Encodes a configuration as the data of a log entry, which is JSON in UTF-8. `decodeConfig` reads that data.
 */
export function encodeConfig(config: ClusterConfig): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(config));
}

/**
 * Decodes the data of a configuration entry.
 * @throws {AssertionError} if the JSON is not a configuration as `encodeConfig` writes it, which means that
 * the log is damaged.
 */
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
