import type { LogIndex, MemberId, Term } from "../base/ids.ts";
import type { ClusterEvent, Command, Outcome } from "./command.ts";
import type { MemberStatus, Observation } from "./observation.ts";
import type { ClusterState } from "./state.ts";

/** The Raft worker for the main thread: every answer comes from memory, or is a promise with a deadline. */
export interface Consensus {
  /** The cluster state as applied here, and its index. */
  readonly state: ClusterState;
  readonly appliedIndex: LogIndex;
  readonly raft: RaftStatus;
  /** By member. On the leader: received statuses. On other members: those that the leader has forwarded, with their age. */
  readonly observations: ReadonlyMap<MemberId, Observation>;
  /**
   * Called after any change of the above, and after each status of this member. Returns a function that stops the calls.
   *
   * @param listener `isNews` is false if only positions and times have moved, or nothing has.
   * @param hearsMoves it is also called when only another member's positions have moved.
   */
  onChange(listener: (isNews?: boolean) => void, hearsMoves?: boolean): () => void;
  /**
   * Has a command committed, whoever leads, and resolves once it was applied *here* too. Repeating a command is harmless. `unknown`
   * after the deadline: it may still take effect.
   */
  propose(command: Command, deadlineMs: number): Promise<ProposeResult>;
  /** Sets this member's status. A changed one goes to the leader at once; of any other the next answered heartbeat tells the age. */
  publish(status: MemberStatus): void;
  /**
   * Calls another member's main thread. Rejects after the deadline. Null: everybody that this member is connected with, also those that it
   * does not know yet; the first that does what is asked answers.
   */
  call(to: MemberId | null, method: string, payload: unknown, deadlineMs: number): Promise<unknown>;
  /** Sets the handler for other members' `call`s. */
  onCall(handler: (from: MemberId, method: string, payload: unknown) => Promise<unknown>): void;
  /**
   * Leader only: sets the desired voters and learners. It is tried until it is in effect, another target replaces it, or the leadership
   * is lost. `raft.configRefusal` says why it is not in effect yet.
   */
  changeConfig(target: ConfigTarget): void;
  /** Waits until everything that was committed before the call, on any member, is applied here. */
  barrier(deadlineMs: number): Promise<BarrierResult>;
  /** Writes the cluster state at one index to a file. Rejects if it cannot be written. */
  backup(): Promise<StateBackup>;
  /** Leader only: transfers the leadership to `to`. */
  transferLeadership(to: MemberId): void;
  /** Events after `afterId`, oldest first. */
  readEvents(afterId: number, countMax: number): Promise<readonly StoredEvent[]>;
  /** The outcome of the command with this id, if it is among the latest applied ones. Null: unknown. */
  outcomeOf(commandId: string): Promise<Outcome | null>;
  /** Transfers the leadership if this member has it, and closes sockets and database. */
  close(): Promise<void>;
}

export interface RaftStatus {
  readonly role: "follower" | "pre-candidate" | "candidate" | "leader";
  readonly term: Term;
  readonly leaderId: MemberId | null;
  /**
   * By the main thread's monotonic clock. Null: this member does not lead. A new leader that has not committed an entry of its own term
   * has `isReady` false, and must not decide.
   */
  readonly leadingSinceMs: number | null;
  readonly isReady: boolean;
  readonly commitIndex: LogIndex;
  readonly lastIndex: LogIndex;
  /** Entries up to here were removed from the log. */
  readonly floorIndex: LogIndex;
  /** The voters of `config`. While it is joint: those of the newer set. */
  readonly voterIds: readonly MemberId[];
  readonly config: GroupConfig;
  readonly isConfigPending: boolean;
  /** Why the desired configuration is not in effect yet, for people. Null: none is desired, or nothing is in the way. */
  readonly configRefusal: string | null;
  /** All members that receive the log from this leader. Empty on other members. */
  readonly followers: readonly FollowerStatus[];
  /** The hash of the applied state. Equal on all members at the same index. */
  readonly stateHash: StateHash | null;
  /** This member's disk is full: it accepts no large proposals, and gives the leadership to a member with room. Absent: it is not. */
  readonly isDiskFull?: boolean;
}

/** The voters and the learners. It is joint while `outgoing` is not empty: then decisions need a majority of both sets. */
export interface GroupConfig {
  readonly voters: readonly MemberId[];
  readonly outgoing: readonly MemberId[];
  readonly learners: readonly MemberId[];
  /** Voters of `outgoing` that become learners when the joint configuration is left. */
  readonly learnersNext: readonly MemberId[];
}

/** A desired configuration. Members in neither list are removed. */
export interface ConfigTarget {
  readonly voters: readonly MemberId[];
  readonly learners: readonly MemberId[];
}

/** How far another member's log is known to match the leader's. */
export interface FollowerStatus {
  readonly id: MemberId;
  readonly matchIndex: LogIndex;
  /** It has answered within the last election timeout. */
  readonly isActive: boolean;
  /** It lacks no more than what is in flight. */
  readonly isCaughtUp: boolean;
}

export interface StateHash {
  readonly index: LogIndex;
  /** Hexadecimal. */
  readonly hash: string;
}

export type BarrierResult =
  | { readonly kind: "reached"; readonly index: LogIndex }
  /** Nobody has answered before the deadline. Asking again is harmless. */
  | { readonly kind: "unknown"; readonly reason: string };

/** A consistent copy of the cluster state. The caller deletes the file. */
export interface StateBackup {
  readonly path: string;
  readonly term: Term;
  readonly index: LogIndex;
}

export type ProposeResult =
  | { readonly kind: "applied"; readonly outcome: Outcome }
  /** Nothing has happened, and nothing will: there was no leader. */
  | { readonly kind: "not-proposed"; readonly reason: string }
  /** Nothing has happened: too many others wait. Try again in a moment. */
  | { readonly kind: "overloaded"; readonly reason: string }
  /** It may have taken effect, or may still do so. */
  | { readonly kind: "unknown"; readonly reason: string };

export interface StoredEvent extends ClusterEvent {
  readonly id: number;
}
