/**
 * The limits of a Raft engine. Every queue has a limit, beyond which requests are refused or the sender
 * pauses.
 */
export interface EngineLimits {
  /** The largest payload of one append message. Larger messages would delay heartbeats. */
  readonly appendBytesMax: number;
  /** The largest number of entries in one append message. */
  readonly appendEntriesMax: number;
  /**
   * The largest number of append messages in flight to one follower. With too few, the round trip limits the
   * throughput.
   */
  readonly inflightMessagesMax: number;
  /** The largest payload in flight to one follower. */
  readonly inflightBytesMax: number;
  /**
   * The largest uncommitted payload that a leader accepts. Beyond this limit, proposals are refused as
   * `overloaded`.
   */
  readonly uncommittedBytesMax: number;
  /** The largest payload that the state machine applies in one transaction. */
  readonly applyBytesMax: number;
  /**
   * The largest number of durable entries that stay cached in memory, so that followers that keep up cause no
   * reads from disk.
   */
  readonly cachedEntriesMax: number;
  /**
   * The largest number of reads that may wait for confirmation. Further reads are refused as `overloaded`.
   */
  readonly readsMax: number;
  /**
   * The number of applied entries that a compaction retains for followers that are slightly behind. A
   * compaction does not wait for a follower that is further behind, and that follower gets a snapshot.
   */
  readonly trailingEntries: number;
  /** The log is compacted when it holds this number of applied entries in addition to `trailingEntries`. */
  readonly compactEveryEntries: number;
}

const KIB = 1024;
const MIB = 1024 * KIB;

export const DEFAULT_LIMITS: EngineLimits = {
  appendBytesMax: 256 * KIB,
  appendEntriesMax: 1024,
  inflightMessagesMax: 64,
  inflightBytesMax: 4 * MIB,
  uncommittedBytesMax: 16 * MIB,
  applyBytesMax: MIB,
  cachedEntriesMax: 4096,
  readsMax: 4096,
  trailingEntries: 4096,
  compactEveryEntries: 1024,
};
