import type { LogIndex, MemberId } from "../base/ids.ts";
import type { EpochPosition } from "./failover/timelines.ts";

/** Each as host:port. */
export interface MemberAddresses {
  /** Of the HTTP API, for other members and people. */
  readonly apiAddress: string;
  /** Of the connections between members. */
  readonly peerAddress: string;
  /** Of PostgreSQL, for other members. */
  readonly postgresAddress: string;
}

/** A member in the cluster state: `data` has a PostgreSQL, a `witness` only votes. */
export interface Member extends MemberAddresses {
  readonly id: MemberId;
  /** Unique in the cluster. It is also the `application_name`, unless `standbyName` is set. */
  readonly name: string;
  /**
   * `application_name`, if it is not `name`. The primary counts acknowledgements only by this name. So the name of an earlier member is
   * never used again: that member's PostgreSQL may still run somewhere.
   */
  readonly standbyName?: string;
  readonly kind: "data" | "witness";
  readonly tags: MemberTags;
  /**
   * What this member's data directory should contain. `none`: it never had this cluster's data, or an operation will build it again;
   * only then may a clone create it. `ready`: it has streamed; if the data is missing now, something is wrong with the host, and the
   * directory must not be created again (F7). `replace`: an operation will clone it again although there may be data.
   */
  readonly data: "none" | "ready" | "replace";
  /** With `replace`: the data directory that is to go. Absent: it was not known. */
  readonly givenUpDataId?: string;
  /** With `replace`: the operator's choice for this clone. Absent: as the spec says. */
  readonly cloneFrom?: CloneFrom;
  /** The operator's setting for its vote. Absent: `auto`. */
  readonly voting?: VotingChoice;
  /**
   * The end of the log on its disk, as it was noted last. A host that comes back with less is a copy, or was set back to a snapshot.
   * Absent: unknown.
   */
  readonly logIndex?: LogIndex;
  /** When that was noted, by the leader's wall clock. Absent: never. */
  readonly logNotedAtMs?: number;
  /** Its data, as it was noted last (`known-data.ts`). Absent: never, or an operator has chosen other data since. */
  readonly noted?: DataNote;
  /** The member is being removed, and belongs to no desired cohort or configuration any more. Absent: it stays. */
  readonly isLeaving?: boolean;
  /** Its PostgreSQL asks members for their password, because its host has certificates of the owner's (`own-tls.ts`). Absent: it does not. */
  readonly asksPassword?: true;
  /** Only beside `asksPassword`, and while the cluster has poolers. Absent: they cannot verify its PostgreSQL. */
  readonly shows?: ShownTrust;
  /** Its host's file has `[pooler]`. Absent: it has not. */
  readonly hasPooler?: true;
  /** An operator stopped its PostgreSQL, which stays stopped until one starts it. Absent: it runs. */
  readonly stopped?: StoppedMember;
  /** Its PostgreSQL has found a damaged page (`status/damage.ts`). Absent: it has found none in its present data. */
  readonly damage?: Damage;
}

/** A page that PostgreSQL has read with a wrong checksum. */
export interface ChecksumFailure {
  /** Null: the page is in a catalog that all databases share. */
  readonly database: string | null;
  /** By the wall clock of that host. */
  readonly atMs: number;
}

export interface Damage extends ChecksumFailure {
  /** Names the data directory with the page. Empty: its supervisor is of a release without such ids. */
  readonly dataId: string;
  /** Somebody has confirmed the failures up to this time. Absent: the damage is a warning. */
  readonly confirmedUntilMs?: number;
}

/** The member's damage, unless somebody has confirmed it. */
export function openDamageOf({ damage }: Member): Damage | null {
  return damage === undefined || damage.confirmedUntilMs !== undefined ? null : damage;
}

export function wordDamage({ database }: ChecksumFailure): string {
  return `a damaged page in ${database === null ? "a shared catalog" : `the database ${database}`}`;
}

/** What a clone is made from. `primary` includes a standby with the tag `clone-source`. */
export type CloneFrom = "backup" | "primary";

/** A data directory, and the end of a record that it had on its disk. */
export interface DataNote {
  readonly dataId: string;
  readonly position: EpochPosition;
  /** As in `Presence`. Absent: not known. */
  readonly seenAtMs?: number;
}

/** The member after an operator has decided that its present data counts, whatever it had before. */
export function withoutNote({ noted: _noted, ...member }: Member): Member {
  return member;
}

export interface StoppedMember {
  readonly by: string;
  readonly atMs: number;
  /** Absent: none was given. */
  readonly reason?: string;
  /** The whole host is under maintenance, so another member leads the Raft group, and votes if it can. Absent: only PostgreSQL is stopped. */
  readonly isHostAway?: true;
}

/** Whether its PostgreSQL should run: the member is neither being removed nor stopped by an operator. */
export function shouldRun({ isLeaving, stopped }: Member): boolean {
  return isLeaving !== true && stopped === undefined;
}

/** `auto`: it votes if that makes the group safer. `voter` and `learner` are preferences. */
export type VotingChoice = "auto" | "voter" | "learner";

export interface MemberTags {
  /** Among equally advanced members the one with the highest priority is promoted. Default 0. */
  readonly failoverPriority: number;
  /** It is never promoted. */
  readonly isNoFailover: boolean;
  /** It is never a synchronous standby. Absent: it may be. */
  readonly isNoSync?: boolean;
  /** Others are cloned from this member instead of the primary. Absent: no. */
  readonly isCloneSource?: boolean;
  /** What fails together: a rack, a data centre. An empty text in a change removes it. Absent: unknown. */
  readonly zone?: string;
  /** Health checks send readers to other standbys, as with the tag in the host's file. Absent: only that file counts. */
  readonly isNoLoadBalance?: boolean;
  /** For `?tag_NAME=VALUE`, beside those in the host's file. Absent: none. */
  readonly custom?: Readonly<Record<string, string>>;
}

/** New values for some of a member's tags. */
export interface TagChange {
  readonly memberId: MemberId;
  readonly tags: Partial<MemberTags>;
}

/** The member with these tags changed. */
export function withTags(member: Member, changed: Partial<MemberTags>): Member {
  const { zone = "", ...others } = { ...member.tags, ...changed };
  return { ...member, tags: zone === "" ? others : { ...others, zone } };
}

/** Valid names of zones. */
export const ZONE = /^[A-Za-z0-9._-]{1,60}$/;

/** A tag of the user's own, `NAME=VALUE`, as it stands in a URL. */
export const CUSTOM_TAG = /^([\w.-]{1,60})=([\w.:-]{1,60})$/;

export const DEFAULT_TAGS: MemberTags = { failoverPriority: 0, isNoFailover: false };

/** A major upgrade gives the same files a new id, which begins with this. */
export const UPGRADED_DATA = "upgraded-";

/**
 * An operator has asked for a new copy, and this is not yet it. Where the ids do not tell, replaced data beside it does; but that may be
 * left from an earlier copy that never streamed.
 */
export function isToBeReplaced(
  member: Member | undefined,
  dataId: string | undefined,
  hasAside: boolean,
): boolean {
  if (member?.data !== "replace") return false;
  if (dataId?.startsWith(UPGRADED_DATA)) return true;
  const { givenUpDataId } = member;
  return givenUpDataId === undefined || dataId === undefined ? !hasAside : dataId === givenUpDataId;
}

/** What verifies each certificate that a member's PostgreSQL shows, or is about to. */
export interface ShownTrust {
  /** PEM, besides the cluster's CA. Null: its host has no root that a valid chain leads to. */
  readonly roots: readonly string[] | null;
  /** They name the host of `postgres.advertise`. */
  readonly isNamed: boolean;
  /** When the first certificate of a chain expires. Null: guacamole renews them. */
  readonly untilMs: number | null;
}
