import type { LogIndex, MemberId, Term } from "../base/ids.ts";
import type { ClusterEvent, Command, Outcome } from "./command.ts";
import type { MemberStatus, Observation } from "./observation.ts";
import type { ClusterState } from "./state.ts";

/**
 * The main thread's interface to the Raft worker thread. Every answer comes from memory, or is a promise with
 * a deadline.
 */
export interface Consensus {
  /** The cluster state as this member has applied it, up to the log entry `appliedIndex`. */
  readonly state: ClusterState;
  readonly appliedIndex: LogIndex;
  readonly raft: RaftStatus;
  /**
   * The latest status of each member, with its age. The leader receives the statuses directly, and forwards
   * them to the other members.
   */
  readonly observations: ReadonlyMap<MemberId, Observation>;
  /**
   * Registers a listener that is called after any change of `state`, `raft` or `observations`, and whenever
   * this member publishes its status.
   * @param listener receives `isSignificant`, which is false if nothing has changed except positions (such as
   * LSNs) and times.
   * @param includesPositionChanges if true, the listener is also called when only another member's positions
   * have changed.
   * @returns a function that removes the listener.
   */
  onChange(listener: (isSignificant?: boolean) => void, includesPositionChanges?: boolean): () => void;
  /**
   * Proposes a command to whichever member is the leader, and resolves once the command is committed and
   * *this member* has applied it. Repeating a command is harmless. After the deadline the result is
   * `unknown`, and the command may still take effect.
   */
  propose(command: Command, deadlineMs: number): Promise<ProposeResult>;
  /**
   * Publishes this member's status. A changed status is sent to the leader at once. For an unchanged status,
   * the next reply to a heartbeat reports only its age.
   */
  publish(status: MemberStatus): void;
  /**
   * Calls a method on another member's main thread, and rejects after the deadline. If `to` is null, the call
   * goes to all connected members, including members that this one does not know yet, and the first
   * successful answer is returned.
   */
  call(to: MemberId | null, method: string, payload: unknown, deadlineMs: number): Promise<unknown>;
  /** Sets the handler for the calls that other members make with `call`. */
  onCall(handler: (from: MemberId, method: string, payload: unknown) => Promise<unknown>): void;
  /**
   * Sets the desired voters and learners. Only the leader may call this. The change is retried until it is in
   * effect, another target replaces it, or the leadership is lost. `raft.configRefusal` gives the reason why
   * the change is not in effect yet.
   */
  changeConfig(target: ConfigTarget): void;
  /** Waits until this member has applied everything that was committed, on any member, before the call. */
  barrier(deadlineMs: number): Promise<BarrierResult>;
  /** Writes the cluster state as of one log index to a file. Rejects if the file cannot be written. */
  backup(): Promise<StateBackup>;
  /** Transfers the Raft leadership to the member `to`. Only the leader may call this. */
  transferLeadership(to: MemberId): void;
  /** Returns up to `countMax` stored events that follow the event `afterId`, oldest first. */
  readEvents(afterId: number, countMax: number): Promise<readonly StoredEvent[]>;
  /**
   * Returns the outcome of the command with this id, or null if that command is not among the most recently
   * applied ones.
   */
  outcomeOf(commandId: string): Promise<Outcome | null>;
  /** Transfers the leadership if this member is the leader, and closes the sockets and the database. */
  close(): Promise<void>;
}

export interface RaftStatus {
  readonly role: "follower" | "pre-candidate" | "candidate" | "leader";
  readonly term: Term;
  readonly leaderId: MemberId | null;
  /**
   * When this member became the leader, by the main thread's monotonic clock. Null if this member is not the
   * leader.
   */
  readonly leadingSinceMs: number | null;
  /**
   * A new leader is not ready until it has committed an entry of its own term, and must make no decisions
   * before that.
   */
  readonly isReady: boolean;
  readonly commitIndex: LogIndex;
  readonly lastIndex: LogIndex;
  /** The index up to which entries have been removed from the Raft log. */
  readonly floorIndex: LogIndex;
  /** The voters of `config`. During a joint configuration, these are the voters of the newer set. */
  readonly voterIds: readonly MemberId[];
  readonly config: GroupConfig;
  readonly isConfigPending: boolean;
  /**
   * A text for people that explains why the desired configuration is not in effect yet. Null if no change is
   * desired, or nothing blocks the change.
   */
  readonly configRefusal: string | null;
  /**
   * All members that receive the log from this leader. The list is empty if this member is not the leader.
   */
  readonly followers: readonly FollowerStatus[];
  /** The hash of the applied cluster state, which is equal on all members at the same log index. */
  readonly stateHash: StateHash | null;
  /**
   * True if this member's disk is full. The member then accepts no large proposals, and transfers the
   * leadership to a member with free space.
   */
  readonly isDiskFull?: boolean;
}

/**
 * The voters and learners of the Raft group. While `outgoing` is not empty the configuration is joint, and
 * decisions need a majority of both `voters` and `outgoing`.
 */
export interface GroupConfig {
  readonly voters: readonly MemberId[];
  readonly outgoing: readonly MemberId[];
  readonly learners: readonly MemberId[];
  /** Voters of `outgoing` that become learners when the joint configuration is left. */
  readonly learnersNext: readonly MemberId[];
}

/** A desired configuration of the Raft group. Members that are in neither list are removed. */
export interface ConfigTarget {
  readonly voters: readonly MemberId[];
  readonly learners: readonly MemberId[];
}

/** How far another member's log is known to match the leader's. */
export interface FollowerStatus {
  readonly id: MemberId;
  readonly matchIndex: LogIndex;
  /** Whether the follower has answered within the last election timeout. */
  readonly isActive: boolean;
  /** Whether the follower lacks at most the entries that are in flight. */
  readonly isCaughtUp: boolean;
}

export interface StateHash {
  readonly index: LogIndex;
  /** The hash in hexadecimal. */
  readonly hash: string;
}

export type BarrierResult =
  | { readonly kind: "reached"; readonly index: LogIndex }
  /** No member answered before the deadline. Repeating the barrier is harmless. */
  | { readonly kind: "unknown"; readonly reason: string };

/** A file with a consistent copy of the cluster state. The caller must delete the file. */
export interface StateBackup {
  readonly path: string;
  readonly term: Term;
  readonly index: LogIndex;
}

export type ProposeResult =
  | { readonly kind: "applied"; readonly outcome: Outcome }
  /** There was no leader, so the command has not taken effect and never will. */
  | { readonly kind: "not-proposed"; readonly reason: string }
  /**
   * The command was not proposed, because too many other proposals are waiting. The caller can retry in a
   * moment.
   */
  | { readonly kind: "overloaded"; readonly reason: string }
  /** The command may have taken effect, or may still do so. */
  | { readonly kind: "unknown"; readonly reason: string };

export interface StoredEvent extends ClusterEvent {
  readonly id: number;
}
