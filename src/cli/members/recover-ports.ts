import type { Result } from "../../base/result.ts";
import type { Ancestor, EpochPosition } from "../../cluster/failover/timelines.ts";

/**
 * The offline tools, which work on the data directory of a stopped member. `main` supplies them, because the command
 * line does not know the database. Every error is a sentence with the cause and the way out.
 */
export interface RecoverPorts {
  /** The data-dir that a member's configuration names. Null: the usual file, which need not exist. */
  dataDirOf(configPath: string | null): Promise<Result<string, string>>;
  /** Reads and checks everything, and changes nothing. Refused while the member runs. */
  inspect(place: MemberPlace): Promise<Result<Inspection, string>>;
  /** What `forceNewGroup` would do. Changes nothing. */
  plan(request: NewGroupRequest): Promise<Result<NewGroupPlan, string>>;
  /** Makes this member a cluster of its own. Refused while the member runs. */
  forceNewGroup(request: NewGroupRequest, onChange?: () => void): Promise<Result<NewGroup, string>>;
  /** Makes a new member from a backup, in an empty data directory. */
  restore(request: RestoreRequest, onChange?: () => void): Promise<Result<NewGroup, string>>;
  /** Sets the addresses of the other members. Refused while the member runs. */
  setAddresses(request: SetAddressRequest): Promise<Result<readonly MovedMember[], string>>;
}

export interface SetAddressRequest {
  readonly dataDir: string;
  /** By the members' names: host:port, or only the host. */
  readonly addresses: ReadonlyMap<string, string>;
}

export interface MovedMember {
  readonly name: string;
  /** The new host:port. Null: this host knows no member of this name. */
  readonly address: string | null;
  /** The address that the cluster has stored. */
  readonly insteadOf: string | null;
}

export interface MemberPlace {
  readonly dataDir: string;
  /** The member's configuration file, which says where PostgreSQL's data is. Absent: the usual one, if it is this member's. */
  readonly configPath?: string;
}

export interface NewGroupRequest extends MemberPlace {
  /** This member's PostgreSQL becomes primary, even if other members have newer commits. */
  readonly makePrimary: boolean;
}

export interface RestoreRequest extends NewGroupRequest {
  readonly file: string;
  /** The name of the new member. */
  readonly memberName: string;
}

/** The end of the WAL that a member's PostgreSQL has written or received. */
export interface SurvivingWal extends EpochPosition {
  /** It is a primary that still runs, so its WAL may be longer by now. */
  readonly isWriting: boolean;
  /** The cluster wrote another timeline in that epoch: this one was begun by hand, or by a restore that did not end. */
  readonly isForeign: boolean;
  readonly ancestors: readonly Ancestor[];
}

/** What a stopped member's log contains. `recover inspect --output json` saves it for a comparison. */
export interface Inspection {
  readonly dataDir: string;
  readonly clusterId: string;
  readonly clusterName: string;
  readonly recoveryEpoch: number;
  readonly memberId: string;
  readonly memberName: string;
  /** Its PostgreSQL lacks commits that others have: it replays late, there is none, or its data is unusable. Absent: none of these was seen. */
  readonly lacks?: "delayed" | "witness" | "data";
  /** Absent: it was not seen. */
  readonly wal?: SurvivingWal;
  /** As a clause. Absent: it was seen, there is no PostgreSQL, or an older release. */
  readonly whyNoWal?: string;
  /** The newest term that this member has seen. */
  readonly term: number;
  /**
   * Term and index of the last entry. The member with the higher term, or with an equal term the higher index, has
   * the newest log.
   */
  readonly lastTerm: number;
  readonly lastIndex: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly floorIndex: number;
  readonly voters: readonly string[];
  readonly learners: readonly string[];
  readonly members: readonly string[];
  readonly primary: string | null;
  readonly epoch: number | null;
  readonly featureLevel: number;
  /** Errors in the log or the state. Empty: every checksum is correct. */
  readonly flaws: readonly string[];
}

export interface NewGroupPlan {
  readonly memberName: string;
  readonly clusterName: string;
  readonly clusterId: string;
  /** What is kept, what is lost, and what must be done elsewhere, one sentence each. */
  readonly kept: readonly string[];
  readonly dropped: readonly string[];
  readonly elsewhere: readonly string[];
}

export interface NewGroup extends NewGroupPlan {
  readonly newClusterId: string;
}
