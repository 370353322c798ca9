import type { Result } from "../../base/result.ts";
import type { Ancestor, EpochPosition } from "../../cluster/safety/timelines.ts";

/**
 * The offline recovery tools, which work on the data directory of a stopped member. `main` supplies them,
 * because the command line's code has no access to the member's SQLite database. Every error is a sentence
 * with the cause and the remedy.
 */
export interface RecoverPorts {
  /**
   * Returns the `data-dir` from a member's configuration file. If `configPath` is null, the default file is
   * used, which need not exist.
   */
  dataDirOf(configPath: string | null): Promise<Result<string, string>>;
  /** Reads and checks the member's files, and changes nothing. This is refused while the member runs. */
  inspect(paths: MemberPaths): Promise<Result<Inspection, string>>;
  /** Returns what `forceNewGroup` would do, and changes nothing. */
  plan(request: NewGroupRequest): Promise<Result<NewGroupPlan, string>>;
  /** Turns this member into a new cluster of one member. This is refused while the member runs. */
  forceNewGroup(request: NewGroupRequest, onChange?: () => void): Promise<Result<NewGroup, string>>;
  /** Creates a new member in an empty data directory, from a backup of the cluster state. */
  restore(request: RestoreRequest, onChange?: () => void): Promise<Result<NewGroup, string>>;
  /** Sets the addresses of the other members. This is refused while the member runs. */
  setAddresses(request: SetAddressRequest): Promise<Result<readonly MovedMember[], string>>;
}

export interface SetAddressRequest {
  readonly dataDir: string;
  /** The new addresses by member name, each as `host:port` or only as the host. */
  readonly addresses: ReadonlyMap<string, string>;
}

export interface MovedMember {
  readonly name: string;
  /** The new `host:port`. Null if this host knows no member of this name. */
  readonly address: string | null;
  /** The previous address, which the cluster state has stored. */
  readonly insteadOf: string | null;
}

export interface MemberPaths {
  readonly dataDir: string;
  /**
   * The member's configuration file, which says where PostgreSQL's data is. If absent, the default file is
   * used, provided that it belongs to this member.
   */
  readonly configPath?: string;
}

export interface NewGroupRequest extends MemberPaths {
  /** If true, this member's PostgreSQL becomes primary, even if other members have newer commits. */
  readonly makePrimary: boolean;
}

export interface RestoreRequest extends NewGroupRequest {
  readonly file: string;
  /** The secret recovery keys, one of which an encrypted file needs. Absent if none was given. */
  readonly keys?: readonly string[];
  /** The name of the new member. */
  readonly memberName: string;
}

/** The end of the WAL that a member's PostgreSQL has written or received. */
export interface SurvivingWal extends EpochPosition {
  /** True if the server is a primary that still runs, so that its WAL may be longer by now. */
  readonly isWriting: boolean;
  /**
   * True if the cluster wrote another timeline in that epoch. This timeline was then started by hand, or by a
   * restore that did not finish.
   */
  readonly isForeign: boolean;
  readonly ancestors: readonly Ancestor[];
}

/**
 * What a stopped member's Raft log contains, and where its WAL ends. `recover inspect --output json` prints
 * it for a later comparison.
 */
export interface Inspection {
  readonly dataDir: string;
  readonly clusterId: string;
  readonly clusterName: string;
  readonly recoveryEpoch: number;
  readonly memberId: string;
  readonly memberName: string;
  /**
   * Why the member lacks commits that others have: it is a delayed standby (`delayed`), it has no PostgreSQL
   * (`witness`), or its data is unusable (`data`). Absent if none of these was found.
   */
  readonly lacks?: "delayed" | "witness" | "data";
  /** The end of the member's WAL. Absent if it could not be read, or if the member has none. */
  readonly wal?: SurvivingWal;
  /**
   * A clause that says why the end of the WAL is unknown. Absent if the end is known, or if the member has no
   * PostgreSQL.
   */
  readonly whyNoWal?: string;
  /** The newest Raft term that this member has seen. */
  readonly term: number;
  /**
   * The term of the last entry of the Raft log, whose index is `lastIndex`. The member with the higher term,
   * or with an equal term and the higher index, has the newest log.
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
  /** The errors that were found in the Raft log or the cluster state. Empty if every checksum is correct. */
  readonly flaws: readonly string[];
}

export interface NewGroupPlan {
  readonly memberName: string;
  readonly clusterName: string;
  readonly clusterId: string;
  /**
   * What the recovery keeps (`kept`), what it loses (`dropped`), and what must be done on other hosts
   * (`elsewhere`), with one sentence for each item.
   */
  readonly kept: readonly string[];
  readonly dropped: readonly string[];
  readonly elsewhere: readonly string[];
}

export interface NewGroup extends NewGroupPlan {
  readonly newClusterId: string;
}
