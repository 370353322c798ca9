/** The data types of Raft: log entries, configurations, and the messages between members. */
import type { LogIndex, MemberId, Term } from "../../base/ids.ts";

/**
 * The identity of a log entry. Two logs that both have an entry with this term and index are equal up to that
 * entry (Raft §5.3, log matching).
 */
export interface EntryId {
  readonly term: Term;
  readonly index: LogIndex;
}

/**
 * The kinds of log entries:
 * - `noop` is a new leader's first entry.
 * - `command` is an entry for the state machine.
 * - `config` is an entry whose data is a `ClusterConfig` as JSON.
 */
export type EntryKind = "noop" | "command" | "config";

export interface Entry extends EntryId {
  readonly kind: EntryKind;
  readonly data: Uint8Array;
}

/** Raft's persistent state. It must be on disk before any message that depends on it is sent. */
export interface HardState {
  readonly term: Term;
  readonly vote: MemberId | null;
  /** The commit index. The stored value may lag behind the real commit index, so it is only a lower bound. */
  readonly commit: LogIndex;
}

/**
 * The voters and learners of the Raft group. A configuration takes effect as soon as its entry is *appended*,
 * and is withdrawn if the entry is truncated.
 *
 * A configuration is joint (Raft §6) while `outgoing`, the old set of voters, is not empty. Every decision
 * then needs a quorum of both `voters` and `outgoing`. A change of only one voter uses `outgoing: []`.
 * Learners receive the log and vote when asked, but never campaign.
 */
export interface ClusterConfig {
  readonly voters: readonly MemberId[];
  readonly outgoing: readonly MemberId[];
  readonly learners: readonly MemberId[];
  /**
   * The voters in `outgoing` that become learners when the group leaves the joint configuration. Until then
   * their votes are counted.
   */
  readonly learnersNext: readonly MemberId[];
}

/**
 * A configuration with the index of its log entry. If that entry was compacted away, the index is at or below
 * the floor of the log.
 */
export interface IndexedConfig {
  readonly index: LogIndex;
  readonly config: ClusterConfig;
}

/**
 * The description of a snapshot. The snapshot contains everything up to and including the entry with this
 * term and index.
 */
export interface SnapshotMeta extends EntryId {
  /** The configuration that was in effect at the snapshot's last entry. */
  readonly config: IndexedConfig;
}

interface Envelope {
  readonly from: MemberId;
  readonly to: MemberId;
  readonly term: Term;
}

/** A message between two engines. The transport adds the cluster id, and authenticates the sender `from`. */
export type Message = Envelope &
  (
    | { readonly type: "pre-vote" | "vote"; readonly last: EntryId; readonly isTransfer: boolean }
    | { readonly type: "pre-vote-response" | "vote-response"; readonly isGranted: boolean }
    | {
        readonly type: "append";
        readonly previous: EntryId;
        readonly entries: readonly Entry[];
        readonly commit: LogIndex;
      }
    | {
        readonly type: "append-response";
        /**
         * The last index at which the follower's log matches the leader's. In a rejection, this is the
         * `previous.index` of the rejected append.
         */
        readonly index: LogIndex;
        /**
         * Null if the append was accepted. Otherwise the entry from which the follower suggests searching
         * backwards for the last common entry.
         */
        readonly rejection: EntryId | null;
      }
    | { readonly type: "heartbeat"; readonly commit: LogIndex; readonly round: number }
    | { readonly type: "heartbeat-response"; readonly round: number }
    | { readonly type: "timeout-now" }
    /**
     * The `snapshot` message is never sent over the network. A snapshot's contents travel on another
     * connection, and the receiver passes this message to its own engine once all of them have arrived and
     * are verified.
     */
    | { readonly type: "snapshot"; readonly meta: SnapshotMeta }
  );
