import type { Epoch, MemberId } from "../base/ids.ts";
import type { Lsn, Position } from "../base/lsn.ts";
import type { HeldData } from "../cluster/failover/known-data.ts";
import type { VanishedWal } from "../cluster/failover/vanished-wal.ts";
import type { UpgradeReport } from "../cluster/major-upgrade/major-upgrade.ts";
import type { ManagedSettings, Upstream } from "../cluster/managed-settings.ts";
import type { MemberStatus, Observation } from "../cluster/observation.ts";
import type { BackupAttempt, SeenBackups } from "../cluster/replication/backup-clone.ts";
import type { FailedCopy } from "../cluster/replication/copies.ts";
import type { LastingObstacle } from "../cluster/replication/replay-obstacle.ts";
import type { ClusterState } from "../cluster/state.ts";
import type { LastingRefusal } from "../cluster/status/refusal.ts";
import type { TriedRemedy } from "./members/spent-remedy.ts";

export interface WalReach {
  /** The start of the first WAL segment that this standby lacks for its replay. */
  readonly untilLsn: Lsn;
  /**
   * The start of the primary's oldest WAL, from before this standby was inspected: WAL that it received meanwhile must not count as
   * missing.
   */
  readonly primaryFromLsn: Lsn;
  /** The epoch of that primary. */
  readonly epoch: Epoch;
}

/** Everything that a member's decisions about its own host may depend on. */
export interface MemberView extends Omit<HeldData, "memberId"> {
  readonly state: ClusterState;
  readonly selfId: MemberId;
  /** As in `MemberStatus`. Absent: not known. */
  readonly bootId?: string;
  /** This process has just started, and has not heard a leader yet: its host may be a copy. Absent: it has. */
  readonly isUnproven?: boolean;
  /** Why only a clone can repair this data directory. Null: it is not so. */
  readonly needsClone: string | null;
  readonly hasAside: boolean;
  /** How long this member has known the present epoch, and its fence if there is one. */
  readonly reignKnownMs: number;
  readonly fenceKnownMs: number | null;
  /** The present lease of PostgreSQL. Null: none. */
  readonly lease: MemberStatus["lease"] | null;
  /** How long PostgreSQL has not answered. Null: it answers, or does not run. */
  readonly unansweredMs: number | null;
  /** Absent or null: PostgreSQL was not seen to refuse sessions. */
  readonly refusal?: LastingRefusal | null;
  /** How long PostgreSQL has been starting. Null: it is not. */
  readonly startingMs: number | null;
  /** A plan that starts PostgreSQL is being carried out: it may look stopped, and run a moment later. */
  readonly isBeingStarted?: boolean;
  /** The primary accepts this standby's connection again and again, but sends it nothing. Absent: no. */
  readonly isRefusedWal?: boolean;
  /** It has had no lasting stream for a while, whatever the cause. Absent: it has. */
  readonly isStarved?: boolean;
  /** For how long commits have been waiting for this standby to connect. Absent: they do not. */
  readonly awaitedMs?: number;
  /** Meanwhile: for how long its replay has not moved. */
  readonly replayStillMs?: number;
  /** The member that this standby should follow, and that sent it nothing for a while. Absent or null: none. */
  readonly avoidedUpstreamId?: MemberId | null;
  /** PostgreSQL copies logical slots to standbys, if it is set up for that. Absent: it cannot. */
  readonly canCopySlots?: boolean;
  /** This standby got no WAL through its slot for a while. Absent: it did, or it uses none. */
  readonly avoidsSlot?: boolean;
  /** How far a standby that receives nothing can replay its own WAL. Absent or null: unknown. */
  readonly walReach?: WalReach | null;
  /** Why this standby will not replay any further by itself. Absent or null: no cause is known. */
  readonly obstacle?: LastingObstacle | null;
  /** How far this data had confirmed WAL when some of it was last found to be damaged. Absent or null: none was. */
  readonly confirmedWal?: Position | null;
  /** Of a running primary. Absent or null: nothing is known to have vanished. */
  readonly vanishedWal?: VanishedWal | null;
  /** The archive does not have WAL that this member needs, or gives it too slowly. Absent: that is not known. */
  readonly isArchiveOfNoHelp?: boolean;
  /** The backups that this host sees. Absent or null: they were not listed lately. */
  readonly backups?: SeenBackups | null;
  /** Why the clone from a backup has not helped that was tried since this member streamed last. Absent or null: none was. */
  readonly backupCloneProblem?: string | null;
  /** Absent or null: no clone from a backup runs. */
  readonly backupAttempt?: BackupAttempt | null;
  /** For how long this member has waited to leave the cohort, for a clone from a backup. Absent: it has not. */
  readonly leavingCohortMs?: number;
  /** Identifies PostgreSQL's timeline, even if another one has the same number. Absent or null: unknown. */
  readonly timelineMark?: string | null;
  /** The data directory contains `standby.signal`: from each start until a promotion. */
  readonly hasStandbySignal: boolean;
  /** For how long no Raft leader has been known here. Absent or null: one is. */
  readonly leaderlessMs?: number | null;
  /** Of a primary: for how long no standby has streamed from it that says anything. Absent or null: one does. */
  readonly unwitnessedMs?: number | null;
  /** The other voters, each with the time since its ports last refused this primary's connections (null: they never did). */
  readonly otherVoters?: readonly { readonly refusedAgoMs: number | null }[];
  /** The supervisor refuses looks, because a disk is stalled. Absent: it does not. */
  readonly waitsForDisk?: boolean;
  /** The disk of PostgreSQL's data is full. */
  readonly isDiskFull: boolean;
  /** There is no space for another WAL segment, which a standby may need to receive more. Absent: there is. */
  readonly lacksWalRoom?: boolean;
  /** How often in a row PostgreSQL ended after it had read its data, before it had opened and replayed its WAL. */
  readonly failedStarts: number;
  /** Its last words show that its data is at fault. Absent: they do not. */
  readonly isDamaged?: boolean;
  /** Absent or null: none since the server was healthy. */
  readonly triedRemedy?: TriedRemedy | null;
  /** In this epoch, and since the latest `member reinit`. Absent: none. */
  readonly failedCopies?: readonly FailedCopy[];
  /** Hash of the settings in PostgreSQL's files. Null: unknown. */
  readonly settingsHash: string | null;
  /** Of the upstream in those files. Null: there is none. Absent: the supervisor takes no addresses, as before release 0.6.0. */
  readonly dialled?: Pick<Upstream, "host" | "addresses"> | null;
  /** The addresses that host names last had. Absent: none are known. */
  readonly knownAddresses?: ReadonlyMap<string, readonly string[]> | undefined;
  /** Identifies the running server instance. Absent or null: none runs, or it is unknown. */
  readonly instance?: string | null;
  /** The supervisor can set rules for applications. Absent: it can. */
  readonly takesAccess?: boolean;
  /** The supervisor lets in only the members that it is told. Absent: it does; one of release 0.2.0 does not. */
  readonly takesMembers?: boolean;
  /** The supervisor knows the members' password. Absent: it does; one of release 0.3.0 does not. */
  readonly takesPassword?: boolean;
  /** Its replay has stopped where a source has raised a limit that standbys share. Absent: it has not. */
  readonly lacksLimits?: boolean;
  /** The supervisor knows other sites. Absent: it does; one of release 0.3.0 does not. */
  readonly takesSites?: boolean;
  /** The supervisor sees whether PostgreSQL advances. Absent: it does not, as before release 0.5.0. */
  readonly tellsHeadway?: boolean;
  /** PostgreSQL's files name synchronous standbys. Absent: that is not known. */
  readonly hasRule?: boolean;
  readonly upgrade?: UpgradeReport;
  /** Computes the hash of settings. It is passed in, because `postgres/` renders them. */
  readonly hashSettings: (settings: ManagedSettings) => string;
  /** Settings of this host: where PostgreSQL listens. */
  readonly local: Pick<ManagedSettings, "listenAddresses" | "port" | "socketDirectory">;
  /** The known statuses of all members. */
  readonly observations: ReadonlyMap<MemberId, Observation>;
  /** The latest known status of the present primary. */
  readonly primary: Observation | null;
}
