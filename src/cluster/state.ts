import type { ClusterId, Epoch, Generation, MemberId, TimelineId } from "../base/ids.ts";
import type { Lsn, Position } from "../base/lsn.ts";
import type { JobRecords } from "./backup/job-records.ts";
import type { SignedOut } from "./console/signed-out.ts";
import { patienceOf } from "./failover/patience.ts";
import type { ZoneReturn } from "./failover/placement.ts";
import type { Ancestor, EpochPosition, TimelineEpoch } from "./failover/timelines.ts";
import type { OperationKind } from "./history/operation-kind.ts";
import type { OperationLine } from "./history/operation-lines.ts";
import type { AuthorityChange, CertificateAuthority } from "./identity/authority-change.ts";
import type { Scope } from "./identity/identity.ts";
import type { MajorUpgrade, WayBack } from "./major-upgrade/major-upgrade.ts";
import type { Member } from "./member.ts";
import type { FormerCluster } from "./members/former-clusters.ts";
import type { PlannedRestart, RestartStep } from "./members/restart.ts";
import type { WindowRecord } from "./members/window.ts";
import type { OpenWarning } from "./monitoring/open-warnings.ts";
import type { Delivery } from "./monitoring/receivers.ts";
import type { Unconfirmed } from "./monitoring/unconfirmed.ts";
import type { Parameters } from "./parameters/parameters.ts";
import type { Workload } from "./parameters/suggest-parameters.ts";
import type { RestorePause } from "./replication/paused-subscriptions.ts";
import type { DroppedSlot, FormerSlot } from "./replication/replication-slots.ts";
import type { BreakGlassGrant } from "./roles/break-glass.ts";
import type { PowerfulRoles } from "./roles/declared.ts";
import type { DropTargets } from "./roles/drop-targets.ts";
import type { NotedLocalAccess } from "./roles/local-access.ts";
import type { RoleCertificate } from "./roles/role-certificate.ts";
import type { Following } from "./site/following.ts";
import type { Link } from "./site/link.ts";
import type { ClusterSpec } from "./spec/spec.ts";
import type { SpecVersion } from "./spec/spec-version.ts";

/**
 * The cluster state. It is equal on all members at the same log index, and only `apply()` changes it. It is plain
 * JSON, which is stored, sent and compared as such.
 */
export interface ClusterState {
  readonly clusterId: ClusterId;
  readonly name: string;
  readonly generation: Generation;
  readonly spec: ClusterSpec;
  /** The latest versions of the settings, oldest first, up to a limit. Absent: no change. */
  readonly specHistory?: readonly SpecVersion[];
  /**
   * The names of settings that have had a value out of a file, sorted. They stay secrets, also for a later value or a rollback, because the
   * history has the earlier ones. Absent: none since feature level 8.
   */
  readonly fromFiles?: readonly string[];
  /** The certificate authority that signs the members' certificates. */
  readonly authority: CertificateAuthority;
  /** The replacement of the authority. Absent or null: there is none. */
  readonly authorityChange?: AuthorityChange | null;
  /**
   * Certificates (PEM) of former authorities that are no longer trusted, oldest first, up to a limit. Absent: there
   * are none.
   */
  readonly formerAuthorities?: readonly string[];
  /**
   * Where nobody set rules for connections, clients on other hosts need TLS (`TLS_RULES`). Absent: they do not, as in every cluster of the
   * first release.
   */
  readonly requiresTls?: true;
  /** It has had poolers before feature level 7, so its poolers reset only if the spec says so. Absent: it has not. */
  readonly pooledWithoutReset?: true;
  /** The log may contain what every member of this feature level understands. */
  readonly featureLevel: number;
  /** Sorted by name. */
  readonly members: readonly Member[];
  /** Removed members, oldest first, up to a limit. Absent: there are none. */
  readonly removed?: readonly RemovedMember[];
  /** The clusters that this one was recovered from, oldest first. Absent: none, or before feature level 7. */
  readonly formerClusters?: readonly FormerCluster[];
  /** It came from a backup as a drill (`backup/drill.ts`), and stays one. Absent: it did not. */
  readonly isDrill?: true;
  readonly tokens: readonly ApiToken[];
  readonly joinTokens: readonly JoinToken[];
  /** Sessions of the console that were signed out, up to a limit. Absent: there was none. */
  readonly signedOut?: readonly SignedOut[];
  /** How often all sessions of the console were ended. Absent: never. */
  readonly signOutAllCount?: number;
  /**
   * How the PostgreSQL cluster is created. Null: `guacamole init` has not run, and PostgreSQL is untouched on every
   * member.
   */
  readonly initialization: Initialization | null;
  /** PostgreSQL's `system_identifier`, known since initdb. Data with another one is never touched. */
  readonly systemIdentifier: string | null;
  /** The present epoch with its primary. Null until the first appointment, and while the cluster follows. */
  readonly reign: Reign | null;
  readonly switchover: Switchover | null;
  /** The cluster follows a primary elsewhere, and has no `reign`. Absent or null: it does not. */
  readonly following?: Following | null;
  /** To another site. Absent or null: there is none. */
  readonly link?: Link | null;
  /** Hashes of the secrets of spec files that link no site any more, oldest first, up to a limit. Absent: there are none. */
  readonly spentLinkHashes?: readonly string[];
  /** Absent or null: no major upgrade, and no rollback of one, is under way. */
  readonly upgrade?: MajorUpgrade | null;
  /** Absent or null: the last major upgrade cannot be rolled back. */
  readonly wayBack?: WayBack | null;
  /** The system identifiers from before major upgrades and rollbacks, oldest first, up to a limit. Absent: there was none. */
  readonly formerSystems?: readonly string[];
  /** Hashes of the commands for their archives. Absent: no change of the major has replaced these. */
  readonly formerArchives?: readonly string[];
  /** Long operations, newest last: all that run, and ended ones up to a limit. */
  readonly operations: readonly Operation[];
  /**
   * Set by a recovery: the next epoch is at least this one. The lost members may have seen epochs that are unknown
   * here, and an epoch must never be used twice. Absent: there was no recovery.
   */
  readonly epochFloor?: Epoch;
  /** The number of epochs that ended because the primary was lost, without switchovers. */
  readonly failoverCount: number;
  readonly switchoverCount: number;
  /** Every change of the primary with its phases, oldest first, up to a limit. Absent: none. */
  readonly failovers?: readonly FailoverRecord[];
  /** Histories that a restore or an accepted loss has replaced, oldest first, up to a limit. Absent: none since feature level 6. */
  readonly replacedHistories?: readonly ReplacedHistory[];
  /** The last removal of old backups and WAL. Absent: there was none. */
  readonly expiry?: Expiry;
  /** When the retention was last set or shortened. Absent: a removal was asked for since, or it was before feature level 7. */
  readonly retentionShortenedAtMs?: number;
  /** Subscriptions that wait for an operator after a restore. Absent: there was no restore since feature level 6. */
  readonly restorePause?: RestorePause;
  /** Logical slots that were declared when commits were last lost: none is made again. Absent: none since feature level 6. */
  readonly slotsBeforeLoss?: readonly string[];
  /** Reasons why automatic failover is paused. Absent: it is not. */
  readonly pauses?: readonly Pause[];
  /**
   * An operator has accepted a loss, so that an epoch can end whose commits cannot all be found. Absent or null: none
   * has.
   */
  readonly acceptedLoss?: AcceptedLoss | null;
  /** All declarations up to this revision were in effect on a primary once. Absent: not needed. */
  readonly declaredInForce?: number;
  /** Which object each drop means that is declared, or was. Absent: none is noted. */
  readonly dropTargets?: DropTargets;
  /** When this site was last promoted with a loss, or got `report` from the other: its declarations may have been older than its data. */
  readonly declaredUnsureAtMs?: number;
  /**
   * Roles on the server with the rights of a superuser, each with the roles that it is a member of. Null: there are
   * too many. Absent: not recorded since feature level 5.
   */
  readonly powerfulRoles?: PowerfulRoles;
  /** The scheduled switchover. Absent or null: there is none. */
  readonly scheduledSwitchover?: ScheduledSwitchover | null;
  /** Absent: the primary has not begun to return to its preferred zone since that was set. */
  readonly zoneReturn?: ZoneReturn;
  /** Open and recent break-glass access, oldest first. Absent: there was none. */
  readonly breakGlass?: readonly BreakGlassGrant[];
  /** Replication slots that are no longer declared, and that some member may still have. Absent: none were dropped. */
  readonly droppedSlots?: readonly DroppedSlot[];
  /** Recent local superuser access on members' hosts, oldest first. Absent: none is known. */
  readonly localAccess?: readonly NotedLocalAccess[];
  /** Role certificates that have not expired, oldest first. Absent: none was issued. */
  readonly roleCertificates?: readonly RoleCertificate[];
  /** How often role certificates were revoked. Absent: never. */
  readonly revocationCount?: number;
  /** Warnings that have begun and not ended, oldest first, up to a limit. Absent: there was none. */
  readonly openWarnings?: readonly OpenWarning[];
  /** Facts that stay a warning until somebody confirms them. Absent: none, or before feature level 7. */
  readonly unconfirmed?: readonly Unconfirmed[];
  /** How far each receiver of notifications has got, up to a limit. Absent: no host has named one. */
  readonly deliveries?: readonly Delivery[];
  /** The last backups and rehearsals, and their schedules' progress. Absent: there was none since feature level 6. */
  readonly jobs?: JobRecords;
  /** The planned restart. Absent or null: there is none. */
  readonly restart?: PlannedRestart | null;
  /** Absent: the spec has no maintenance window. */
  readonly windows?: WindowRecord;
}

/**
 * A switchover at a given time. The leader at that time runs it once, or cancels it with a reason if it is impossible
 * then.
 */
export interface ScheduledSwitchover {
  /** The id of the operation that it will become. */
  readonly id: string;
  /** The present primary. If another member is primary at that time, the switchover is cancelled. */
  readonly primaryId: MemberId;
  /** Null: the best standby at that time. */
  readonly targetId: MemberId | null;
  /** By the leader's wall clock. */
  readonly dueAtMs: number;
  readonly by: string;
  /** The time of the request. */
  readonly atMs: number;
}

/** A removal of old backups. It begins only while no restore runs, and no restore begins with one of its backups. */
export interface Expiry {
  readonly id: string;
  /** The names of the backups that it removes. Null: it has ended. */
  readonly backups: readonly string[] | null;
  /** It removes the WAL before this file. Absent: none, or it has ended. */
  readonly walBefore?: string;
}

/** A reason why automatic failover is paused. */
export interface Pause {
  /** The same text ends the pause. */
  readonly reason: string;
  readonly by: string;
  readonly atMs: number;
}

/** Valid for one epoch, one member and the position that was shown, and for a limited time. */
export interface AcceptedLoss {
  readonly epoch: Epoch;
  readonly memberId: MemberId;
  readonly position: Position;
  readonly expiresAtMs: number;
  readonly by: string;
  /** The member's data is of an earlier time. Absent: it is not, or the feature level is below 6. */
  readonly isRestored?: true;
}

export type FailoverPhase = "revoked" | "appointed" | "promoted" | "writable" | "rejoined";

/** One change of the primary: its reason, the evidence, each member's position, and the duration of each phase. */
export interface FailoverRecord {
  /** Counted from 1 in this cluster. */
  readonly number: number;
  readonly kind: "automatic" | "switchover" | "manual";
  /** The epoch that ended, and the next one. Null until that is appointed. */
  readonly epoch: Epoch;
  readonly nextEpoch: Epoch | null;
  readonly from: string;
  readonly to: string | null;
  /** Why the epoch ended, as a code (`decision/reasons.ts`). */
  readonly reason: string;
  readonly by: string;
  /** The leader's observations, one sentence each. */
  readonly evidence: readonly string[];
  /** When the epoch was fenced, by the leader's wall clock. */
  readonly atMs: number;
  /** From the first sign of the problem, or the stop for a switchover, to the fence. Null: unknown. */
  readonly detectionMs: number | null;
  /** The time since the fence, by the leader's monotonic clock if the same leader saw both. */
  readonly phases: readonly { readonly phase: FailoverPhase; readonly afterMs: number }[];
  readonly positions: readonly FailoverPosition[];
  readonly passedOver: readonly { readonly member: string; readonly reason: string }[];
  /** Why acknowledged commits may be lost. Null: none are. */
  readonly loss: string | null;
  /** Absent: it was not looked up. */
  readonly lost?: LostBesides;
}

/** What a change of the primary has lost besides commits, as seen on the new primary. */
export interface LostBesides {
  /** All unlogged tables: nothing shows afterwards which had rows. */
  readonly emptied: {
    readonly count: number;
    readonly first: readonly string[];
    readonly unreadDatabases: number;
  };
  /** The old primary's logical and unused slots that are gone. Null: its slots are not known. */
  readonly slots: readonly string[] | null;
}

/** A member's position when the successor was chosen. */
export interface FailoverPosition {
  readonly member: string;
  readonly position: Position | null;
  readonly hasPledged: boolean;
}

/** A removed member. Its id can never be used again. */
export interface RemovedMember {
  readonly id: MemberId;
  readonly name: string;
  /** See `Member`. */
  readonly standbyName?: string;
  readonly atMs: number;
  /** It has said that it has erased the cluster's secrets from its disk. */
  readonly isErased?: true;
}

export interface ApiToken {
  readonly id: string;
  /** SHA-256 of the secret, hexadecimal. The secret itself is shown once and not stored. */
  readonly secretHash: string;
  readonly scope: Scope;
  readonly createdAtMs: number;
  /** A unique name for people. Absent: none was given. */
  readonly name?: string;
  /** When the token expires, by the wall clock of the member that gets the request. Absent: never. */
  readonly expiresAtMs?: number;
  /** The author. Absent: unknown. */
  readonly by?: string;
  /** To the hour (`api/identity/token-use.ts`). Absent: never used. */
  readonly lastUsedAtMs?: number;
}

/** Lets one new member join, once. */
export interface JoinToken {
  readonly id: string;
  readonly secretHash: string;
  readonly expiresAtMs: number;
  /** The member that used it. Null: none yet. */
  readonly usedBy: string | null;
  /** The new member takes the name and place of this one. Absent: it replaces none. */
  readonly replaces?: MemberId;
}

export interface Initialization {
  readonly memberId: MemberId;
  readonly operationId: string;
  readonly options: InitdbOptions;
}

export interface InitdbOptions {
  readonly encoding: string;
  readonly locale: string;
  /** The size of a WAL file in MB. Absent: PostgreSQL's default. */
  readonly walSegmentMb?: number;
  /** The workload that `parameters` were suggested for. Absent: none were asked for. Level 8. */
  readonly tune?: Workload;
  /** They go into the new data's `postgresql.conf`, which the spec overrides and no spec removes. */
  readonly parameters?: Parameters;
  /** The member takes over the PostgreSQL that runs in its data directory. Absent: initdb creates a new one. */
  readonly isExisting?: true;
  /** What that server and its standbys need no more. Absent: nothing. */
  readonly formerSlots?: readonly FormerSlot[];
}

/** The synchronous standbys: `k` of them must have flushed a commit before it is acknowledged. */
export interface Cohort {
  readonly standbyIds: readonly MemberId[];
  readonly k: number;
  /** Asynchronous: k is 0, and the primary acknowledges commits alone while it holds a lease. Absent: synchronous. */
  readonly isLeased?: boolean;
  /**
   * The rule is from an earlier epoch. Every member that has all WAL up to the start of the present epoch has its
   * commits, too. Absent: it is not.
   */
  readonly isOfBefore?: boolean;
}

/** Identifies a cohort: the `number`th announcement of an epoch. 0: the epoch's first cohort. */
export interface CohortName {
  readonly epoch: Epoch;
  readonly number: number;
}

/** The time of one primary (`roadmap/0002-failover.md`). */
export interface Reign {
  readonly epoch: Epoch;
  readonly primaryId: MemberId;
  /** The end of the appointed member's WAL when it was chosen. Null for the first epoch. */
  readonly appointedAt: Position | null;
  readonly appointedAtWallMs: number;
  readonly reason: string;
  readonly cohort: Cohort;
  /**
   * The announced synchronous standbys. While this is set, the primary may use either rule, so an end of the epoch
   * must satisfy both.
   */
  readonly pendingCohort: Cohort | null;
  /** The number of announcements in this epoch. Absent: none. */
  readonly cohortNumber?: number;
  /**
   * Earlier rules that still count, including those that were announced in this epoch and replaced. A commit that was
   * acknowledged before the appointment is certainly on the present primary, but perhaps not on its standbys yet.
   * Until enough of them have caught up, an end of the epoch must satisfy the old rules too, or find a member with
   * everything that the primary had at its appointment.
   */
  readonly inheritedRules: readonly Cohort[];
  /** Where this cluster took over from a primary elsewhere, or from restored data (`site/takeover-point.ts`). Absent: it never has. */
  readonly tookOverAt?: EpochPosition & { readonly isRestored?: true };
  /** The highest timeline that an earlier appointment may have begun. Absent: none above `appointedAt`, or below feature level 7. */
  readonly takenTimeline?: TimelineId;
  /** The epochs that wrote the timelines in this epoch's history. */
  readonly timelines: readonly TimelineEpoch[];
  /** The epoch's timeline. Null until the promotion was seen. */
  readonly lineage: Lineage | null;
  /** Set when the epoch is ending: standbys pledge, and the next step is an appointment. */
  readonly fence: Fence | null;
  /**
   * The longest lease that was allowed during this epoch, if the settings allow only a shorter one now. Absent: they
   * do not.
   */
  readonly leaseMsMax?: number;
  /**
   * The group was recovered from a member that may not know all of this epoch, so only an operator can end it.
   * Absent: it was not.
   */
  readonly isAbandoned?: boolean;
  /**
   * A recovery ends this epoch for the member that the state named as primary, of this epoch, and no operator has asked
   * for that. Absent: an operator has, or no recovery ends it.
   */
  readonly knownEpoch?: Epoch;
  /** The epochs of this history that went on under another number, oldest first. Absent: none did. */
  readonly renumbered?: readonly Renumbering[];
  /** The latest clean end after which the primary may start again in this epoch. Absent: there was none. */
  readonly resume?: Resume;
  /**
   * Segments before this position have vanished from a running primary, so standbys may have confirmed zeros in their place. Only a replay up to
   * here shows that a member has that WAL. Absent: none have, or below feature level 8.
   */
  readonly doubtedLsn?: Lsn;
}

/** One process of the primary's member may start its server from one shutdown checkpoint (`decision/members/resume.ts`). */
export interface Resume {
  readonly fromLsn: Lsn;
  readonly bootId: string;
  readonly atMs: number;
  /** The server was seen to run. Data that still ends at `fromLsn` is a snapshot. */
  readonly isUsed: boolean;
}

/** A primary ran on through a recovery. Hosts that were left behind know its WAL up to `timeline` as that of epoch `from`. */
export interface Renumbering {
  readonly from: Epoch;
  readonly to: Epoch;
  readonly timeline: TimelineId;
}

export interface Fence {
  readonly reason: string;
  /** The target of a switchover. It is chosen if it has every commit. */
  readonly preferredId: MemberId | null;
  readonly fencedAtWallMs: number;
}

/** The timeline of an epoch, and where the earlier timelines ended. */
export interface Lineage {
  readonly timeline: TimelineId;
  readonly ancestors: readonly Ancestor[];
}

/** See `histories.ts`. */
export interface ReplacedHistory extends Lineage {
  /** It was the cluster's until then, by the leader's wall clock. */
  readonly untilMs: number;
  /** It was given up for the other site's history, and has taken timeline numbers up to this one. Absent: it was not. */
  readonly givenUpTo?: TimelineId;
}

/**
 * A switchover until the old primary has stopped: it writes a checkpoint, and shuts down cleanly while the standbys
 * still receive. Then the epoch ends and the target is appointed, as after a crash.
 */
export interface Switchover {
  readonly operationId: string;
  readonly epoch: Epoch;
  readonly targetId: MemberId;
  /** The other site is to take over, and the target is the primary itself, in case it does not. `mark`: of its timeline. `slots`: as in `Offer`. */
  readonly toSite?: { readonly mark: string | null; readonly slots?: readonly string[] };
  /** Transactions that outlast the pause of the poolers fail. Absent: the switchover does. */
  readonly interrupts?: true;
}

export interface Operation {
  readonly id: string;
  readonly kind: OperationKind;
  /** The member that the operation is about. For an operation on all members: the one that got the request. */
  readonly memberId: MemberId;
  /**
   * For a switchover: the primary and the epoch that end. Absent: another operation, or one from before feature level
   * 4.
   */
  readonly handsOver?: { readonly primaryId: MemberId; readonly epoch: Epoch };
  readonly by: string;
  readonly startedAtMs: number;
  readonly finishedAtMs: number | null;
  readonly status: "running" | "succeeded" | "failed";
  readonly phase: string;
  /** Who has cancelled this work on a host. It may have succeeded all the same. Absent: nobody. */
  readonly cancelledBy?: string;
  /** The log of the operation, oldest first, up to a limit. */
  readonly log: readonly OperationLine[];
}

/** How long a primary may run after its last proof of contact with the leader. */
export function leaseMsOf(state: Pick<ClusterState, "spec">): number {
  return patienceOf(state.spec).leaseMs;
}

/** The longest possible lease of the present epoch. Shorter settings do not shorten a lease that was given before. */
export function longestLeaseMs(state: ClusterState): number {
  return Math.max(leaseMsOf(state), state.reign?.leaseMsMax ?? 0);
}

/** Undefined: there is no member with this id. */
export function memberById(state: Pick<ClusterState, "members">, id: MemberId): Member | undefined {
  return state.members.find((member) => member.id === id);
}

/** Undefined: there is no member with this name. */
export function memberByName(state: ClusterState, name: string): Member | undefined {
  return state.members.find((member) => member.name === name);
}

/** The name of a present or removed member; its id if it is unknown. */
export function memberName(state: ClusterState, id: MemberId): string {
  return memberById(state, id)?.name ?? removedById(state, id)?.name ?? id;
}

/** The parts of the state with the members' names. */
export type NamedMembers = Pick<ClusterState, "members" | "removed" | "featureLevel">;

/**
 * The `application_name` under which a member's PostgreSQL receives WAL. PostgreSQL counts acknowledgements by this
 * name, so it must not be one that a subscription or a backup could have by chance.
 */
export function standbyNameOf(state: NamedMembers, id: MemberId): string {
  const known = memberById(state, id) ?? removedById(state, id);
  const name = known?.standbyName ?? known?.name ?? id;
  return state.featureLevel < 5 ? name : `guacamole:${name}`;
}

function removedById(state: NamedMembers, id: MemberId): RemovedMember | undefined {
  return state.removed?.find((removed) => removed.id === id);
}

/** The epoch still needs this member: it is the primary, or a commit may depend on its acknowledgement. */
export function isNamedByReign({ reign }: ClusterState, id: MemberId): boolean {
  if (reign === null) return false;
  return reign.primaryId === id || rulesOf(reign).some(({ standbyIds }) => standbyIds.includes(id));
}

/** Identifies the epoch's newest cohort. Two cohorts of an epoch can have the same standbys. */
export function newestCohort({ epoch, cohortNumber = 0 }: Reign): CohortName {
  return { epoch, number: cohortNumber };
}

/** Every rule by which a commit may have been acknowledged. An end of the epoch must satisfy all of them. */
export function rulesOf(reign: Reign): readonly Cohort[] {
  const { inheritedRules, cohort, pendingCohort } = reign;
  return pendingCohort === null ? [...inheritedRules, cohort] : [...inheritedRules, cohort, pendingCohort];
}

/** The present step of a planned restart, if it is about this member. */
export function restartStepOf(state: ClusterState, memberId: MemberId): RestartStep | null {
  const step = state.restart?.step ?? null;
  return step?.memberId === memberId ? step : null;
}

/** The planned restart of the present primary in place. Null: there is none. */
export function inPlaceStep(state: ClusterState): RestartStep | null {
  const step = state.restart?.step ?? null;
  const { reign } = state;
  const isThisReign = reign !== null && step?.memberId === reign.primaryId && step.epoch === reign.epoch;
  return step?.method === "in-place" && isThisReign ? step : null;
}
