import type { LogIndex, MemberId } from "../base/ids.ts";
import type { EpochPosition } from "./safety/timelines.ts";

/** The addresses at which a member is reached, each as host:port. */
export interface MemberAddresses {
  /** The address of the HTTP API, which other members and people use. */
  readonly apiAddress: string;
  /** The address for the connections between members. */
  readonly peerAddress: string;
  /** The address at which other members reach this member's PostgreSQL. */
  readonly postgresAddress: string;
}

/**
 * A member as recorded in the cluster state. A member of the kind `data` has a PostgreSQL, and a `witness`
 * only votes.
 */
export interface Member extends MemberAddresses {
  readonly id: MemberId;
  /**
   * The member's name, which is unique in the cluster. Its `application_name` is based on this name, unless
   * `standbyName` is set.
   */
  readonly name: string;
  /**
   * The name for the member's `application_name`, if that differs from `name`. The primary identifies
   * acknowledgements only by `application_name`. So the name of a former member is never used again, because
   * that member's PostgreSQL may still run somewhere.
   */
  readonly standbyName?: string;
  readonly kind: "data" | "witness";
  readonly tags: MemberTags;
  /**
   * What this member's data directory should contain.
   *
   * - `none`: The member never had this cluster's data, or an operation will rebuild the data. Only then may
   *   a clone create the directory.
   * - `ready`: The member has streamed. If its data is missing now, something is wrong with the host, and the
   *   directory must not be created again (invariant F7 in `roadmap/0002-failover.md`).
   * - `replace`: An operation will clone the member again, even if it has data.
   */
  readonly data: "none" | "ready" | "replace";
  /**
   * While `data` is `replace`, the id of the data directory that is to be discarded. Absent if the id was not
   * known.
   */
  readonly givenUpDataId?: string;
  /**
   * While `data` is `replace`, the source that the operator chose for this clone. If absent, the spec
   * decides.
   */
  readonly cloneFrom?: CloneFrom;
  /** The operator's preference for whether this member votes. The default is `auto`. */
  readonly voting?: VotingChoice;
  /**
   * The last recorded end of the Raft log on this member's disk. A host that comes back with a shorter log is
   * a copy, or was restored from a snapshot. Absent if unknown.
   */
  readonly logIndex?: LogIndex;
  /** When `logIndex` was recorded, by the leader's wall clock. Absent if it never was. */
  readonly logNotedAtMs?: number;
  /**
   * The member's data directory and WAL position as last recorded (`known-data.ts`). Absent if they were
   * never recorded, or if an operator has chosen other data since.
   */
  readonly noted?: RecordedData;
  /**
   * The member's data in which commits were last found that a failover has lost. Absent if there was none, or
   * if an operator has chosen that data since.
   */
  readonly kept?: KeptData;
  /**
   * True if the member is being removed. It then belongs neither to the desired synchronous standbys nor to
   * the desired Raft configuration.
   */
  readonly isLeaving?: boolean;
  /**
   * True if this member's PostgreSQL asks other members for their password, because its host uses
   * certificates that the user has supplied (`custom-tls.ts`).
   */
  readonly asksPassword?: true;
  /**
   * What poolers need to verify the certificate of this member's PostgreSQL. It is set only together with
   * `asksPassword`, and while the cluster has poolers. If it is absent in that case, poolers cannot verify
   * the server.
   */
  readonly shows?: ServerCertificateTrust;
  /** True if the host's configuration file has a `[pooler]` section. */
  readonly hasPooler?: true;
  /**
   * Set if an operator has stopped this member's PostgreSQL, which stays stopped until an operator starts it.
   */
  readonly stopped?: StoppedMember;
  /** Set if this member's PostgreSQL has found a damaged page in its present data (`status/damage.ts`). */
  readonly damage?: Damage;
}

/** A page that PostgreSQL has read with a wrong checksum. */
export interface ChecksumFailure {
  /** The database that contains the page. Null if the page is in a shared catalog. */
  readonly database: string | null;
  /** The time of the failure, by the wall clock of the host on which it happened. */
  readonly atMs: number;
}

export interface Damage extends ChecksumFailure {
  /** The id of the data directory that contains the page. Empty if the directory had no id. */
  readonly dataId: string;
  /**
   * The time up to which an operator has confirmed the checksum failures. If absent, the damage raises a
   * warning.
   */
  readonly confirmedUntilMs?: number;
}

/** Returns the member's damaged page, or null if there is none or an operator has confirmed it. */
export function unconfirmedDamageOf({ damage }: Member): Damage | null {
  return damage === undefined || damage.confirmedUntilMs !== undefined ? null : damage;
}

export function formatDamagedPage({ database }: ChecksumFailure): string {
  return `a damaged page in ${database === null ? "a shared catalog" : `the database ${database}`}`;
}

/** The source of a clone. `primary` also covers a standby with the tag `clone-source`. */
export type CloneFrom = "backup" | "primary";

/**
 * A member's data as recorded in the Raft log: the id of the data directory, and the end of a WAL record that
 * was on its disk.
 */
export interface RecordedData {
  readonly dataId: string;
  readonly position: EpochPosition;
  /**
   * When the supervisor last saw the data volume, by the host's wall clock (see `HostSelfReport`). Absent if
   * unknown.
   */
  readonly seenAtMs?: number;
}

/** A data directory with commits that a failover has lost (`failover/lost-commits.ts`). */
export interface KeptData {
  readonly dataId: string;
  /** The number of that failover in the history. */
  readonly failover: number;
  /** How far the directory's server had replayed the lost WAL. */
  readonly position: EpochPosition;
  /** The member that had all this WAL too, so that this directory may be rewound. Absent while it must stay. */
  readonly releasedBy?: MemberId;
}

/**
 * Returns the member without its recorded data. This applies after an operator has decided to trust the
 * member's present data, whatever it had before.
 */
export function withoutRecordedData({ noted: _noted, kept: _kept, ...member }: Member): Member {
  return member;
}

/** Who stopped a member's PostgreSQL, when, and why. */
export interface StoppedMember {
  readonly by: string;
  readonly atMs: number;
  /** The operator's reason for the stop. Absent if none was given. */
  readonly reason?: string;
  /**
   * True if the whole host is under maintenance. Another member then leads the Raft group and, if possible,
   * votes in this member's stead. If absent, only PostgreSQL is stopped.
   */
  readonly isHostAway?: true;
}

/**
 * Checks whether the member's PostgreSQL should run, which requires that the member is neither being removed
 * nor stopped by an operator.
 */
export function shouldRun({ isLeaving, stopped }: Member): boolean {
  return isLeaving !== true && stopped === undefined;
}

/**
 * Whether a member should vote in Raft. With `auto`, the member votes if that makes the group safer. `voter`
 * and `learner` are only preferences.
 */
export type VotingChoice = "auto" | "voter" | "learner";

export interface MemberTags {
  /** Among members with equal WAL, the one with the highest priority is promoted. The default is 0. */
  readonly failoverPriority: number;
  /** If true, the member is never promoted. */
  readonly isNoFailover: boolean;
  /** If true, the member is never a synchronous standby. */
  readonly isNoSync?: boolean;
  /** If true, other members are cloned from this member instead of the primary. */
  readonly isCloneSource?: boolean;
  /**
   * The member's failure domain, such as a rack or a data centre. A change with an empty string removes the
   * zone. Absent if unknown.
   */
  readonly zone?: string;
  /**
   * If true, health checks direct readers to other standbys, as with the same tag in the host's configuration
   * file. If absent, only that file decides.
   */
  readonly isNoLoadBalance?: boolean;
  /**
   * User-defined tags for health checks with `?tag_NAME=VALUE`, in addition to the tags in the host's
   * configuration file.
   */
  readonly custom?: Readonly<Record<string, string>>;
}

/** New values for some of a member's tags. */
export interface TagChange {
  readonly memberId: MemberId;
  readonly tags: Partial<MemberTags>;
}

/** Returns the member with these tags changed. An empty zone removes the zone. */
export function withTags(member: Member, changedTags: Partial<MemberTags>): Member {
  const { zone = "", ...others } = { ...member.tags, ...changedTags };
  return { ...member, tags: zone === "" ? others : { ...others, zone } };
}

/** Matches a valid zone name. */
export const ZONE_NAME_PATTERN = /^[A-Za-z0-9._-]{1,60}$/;

/** Matches a user-defined tag, `NAME=VALUE`, in the form that it has in a URL. */
export const CUSTOM_TAG_PATTERN = /^([\w.-]{1,60})=([\w.:-]{1,60})$/;

export const DEFAULT_TAGS: MemberTags = { failoverPriority: 0, isNoFailover: false };

/**
 * The prefix of the new id that a major upgrade gives to a data directory, although its files are the same.
 */
export const UPGRADED_DATA_ID_PREFIX = "upgraded-";

/**
 * Checks whether an operator has requested a new clone of the member, and the data directory `dataId` is not
 * that clone yet.
 *
 * If either id is unknown, old data that was moved aside (`hasOldDataAside`) is taken as evidence that the
 * clone is done. That evidence is weaker, because the old data may be left over from an earlier clone that
 * never streamed.
 */
export function isDataToBeReplaced(
  member: Member | undefined,
  dataId: string | undefined,
  hasOldDataAside: boolean,
): boolean {
  if (member?.data !== "replace") return false;
  if (dataId?.startsWith(UPGRADED_DATA_ID_PREFIX)) return true;
  const { givenUpDataId } = member;
  return givenUpDataId === undefined || dataId === undefined ? !hasOldDataAside : dataId === givenUpDataId;
}

/**
 * What a client needs to verify every certificate that a member's PostgreSQL presents, or is about to
 * present.
 */
export interface ServerCertificateTrust {
  /**
   * The root certificates (PEM) that are needed besides the cluster's CA. Null if the host has no root to
   * which a valid chain leads.
   */
  readonly roots: readonly string[] | null;
  /** Whether the certificates name the host of `postgres.advertise`. */
  readonly isNamed: boolean;
  /** The earliest expiry of a certificate in the chains. Null if guacamole renews the certificates. */
  readonly untilMs: number | null;
}
