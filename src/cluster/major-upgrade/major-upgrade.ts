/**
 * The state of a cluster's upgrade to another major version of PostgreSQL (`roadmap/0026-major-upgrade.md`).
 *
 * An upgrade is a switchover to other data. The primary shuts down cleanly, its epoch (its term of office) is
 * fenced, and no successor is promoted yet. `pg_upgrade --link` creates the new data beside the old, and each
 * standby builds the same data from hard links to its own files, which is called relinking.
 *
 * One Raft command is the commit point. Before that command, any failure returns the cluster to the old major
 * version. After it, one standby may stay stopped with the old data for the rollback window.
 */
import type { Epoch, MemberId, TimelineId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import type { ParameterChanges, Parameters } from "../parameters/parameters.ts";
import type { Ancestor, TimelineEpoch } from "../safety/timelines.ts";

/**
 * What the operation does. `check` only runs the checks, and `rehearse` also upgrades a temporary copy of the
 * data.
 */
export type UpgradeGoal = "check" | "rehearse" | "upgrade" | "rollback";

/**
 * Before `starting`, the cluster's data is that of the major version `from`, and a failure undoes the
 * upgrade. From `starting` on, the cluster's data is that of the major version `to`. A rollback begins with
 * `ending`, in which the primary of the newer major version is stopped. `rehearsing` is the trial upgrade of
 * a copy.
 */
export type UpgradePhase =
  | "checking"
  | "rehearsing"
  | "stopping"
  | "upgrading"
  | "relinking"
  | "ending"
  | "undoing"
  | "starting"
  | "completing";

/** The upgrade that an operator has requested. */
export interface UpgradePlan {
  readonly goal: UpgradeGoal;
  readonly from: number;
  readonly to: number;
  /** The epoch that the upgrade ends. This epoch's primary runs `pg_upgrade`. */
  readonly epoch: Epoch;
  readonly primaryId: MemberId;
  /**
   * The standbys that build the new data by linking their own files. All other standbys are cloned after the
   * upgrade.
   */
  readonly standbyIds: readonly MemberId[];
  /**
   * The standby among `standbyIds` that stays stopped at the old major version, and the length of that
   * rollback window. Null if no standby does.
   */
  readonly keeps: { readonly memberId: MemberId; readonly forMs: number } | null;
  /** How long the linked site keeps the old major version for a rollback. Absent if no site is linked. */
  readonly siteKeepsForMs?: number;
  /**
   * The `archive_command` and `restore_command` for the new major version. If absent, the commands stay
   * unchanged.
   */
  readonly archive?: Parameters;
  /**
   * Set if the operator accepts the loss of the slots and subscriptions that `pg_upgrade` does not preserve.
   * If absent, such a loss refuses the upgrade.
   */
  readonly givesUpReplication?: true;
  /** Set if any host has found backups, whichever tool took them. */
  readonly hasBackups?: true;
  /**
   * Set if transactions that outlast the poolers' pause are to fail. If absent, the upgrade fails instead.
   * See `Switchover`.
   */
  readonly interrupts?: true;
}

export interface MajorUpgrade extends UpgradePlan {
  readonly operationId: string;
  readonly phase: UpgradePhase;
  /** The LSN of the old primary's shutdown checkpoint. It is set from the phase `upgrading` on. */
  readonly endLsn?: Lsn;
  /** The result of `pg_upgrade`. It is set from the phase `relinking` on. */
  readonly made?: UpgradedData;
  /** The reason why the upgrade is undone. It is set in the phase `undoing`. */
  readonly why?: string;
}

/** The result of `pg_upgrade` on the primary's host. */
export interface UpgradedData {
  readonly systemIdentifier: string;
  /** The SHA-256 of the bundle, which is the file from which the standbys build the same data. */
  readonly bundleHash: string;
  readonly tookMs: number;
}

/** A timeline with its ancestors, in the same form as `TimelineLineage`. */
interface History {
  readonly timeline: TimelineId;
  readonly ancestors: readonly Ancestor[];
}

/** The rollback window, in which one standby stays stopped with the data from before the upgrade. */
export interface RollbackWindow {
  readonly memberId: MemberId;
  readonly from: number;
  readonly to: number;
  /** The start of the window. This time and `untilMs` are by the leader's wall clock. */
  readonly sinceMs: number;
  readonly untilMs: number;
  /** The system identifier of the old data. */
  readonly systemIdentifier: string;
  readonly endLsn: Lsn;
  readonly lineage: History;
  readonly timelines: readonly TimelineEpoch[];
  /** The cluster state's `replacedHistories` from before the upgrade. */
  readonly replacedHistories?: readonly (History & { readonly untilMs: number })[];
  /** The archive commands of the old major version. A null value means that the command was not set. */
  readonly archive: ParameterChanges;
}

/**
 * The steps that a host can carry out. `rehearse` is the trial upgrade of a copy, and `complete` gathers
 * planner statistics on the new primary.
 */
export const UPGRADE_STEPS = ["check", "rehearse", "upgrade", "relink", "complete"] as const;

export type UpgradeStep = (typeof UPGRADE_STEPS)[number];

/** The last step of an upgrade that a supervisor has started. The report is stored on that host's disk. */
export interface UpgradeReport {
  readonly operationId: string;
  readonly epoch: Epoch;
  readonly step: UpgradeStep;
  readonly state: "working" | "done" | "failed";
  readonly problem?: string;
  /** The facts that the step `check` has found. */
  readonly facts?: UpgradeFacts;
  /**
   * The new data. After `upgrade` and `relink` it is reported once the data is complete and synced. After
   * `rehearse` it is reported once the copy has been removed.
   */
  readonly made?: UpgradedData;
  /** Sentences for the operation's log. */
  readonly notes?: readonly string[];
}

/** The facts about a server that matter for an upgrade, and that `pg_upgrade --check` does not examine. */
export interface UpgradeFacts {
  readonly slots: readonly { readonly name: string; readonly isActive: boolean; readonly lagBytes: number }[];
  readonly subscriptions: readonly string[];
  /**
   * The physical slots of other programs, which `pg_upgrade` does not preserve in any major version. If
   * absent, there are none.
   */
  readonly physicalSlots?: readonly string[];
  readonly origins?: readonly string[];
  /**
   * How the server archives WAL. `fixed` means by `archive_library` or by a command that was set with ALTER
   * SYSTEM, which the upgrade cannot change through the spec.
   */
  readonly archive: "none" | "command" | "pgbackrest" | "fixed";
  /** The compile-time properties of the new major version's binaries, as in `ControlData`. */
  readonly build: Readonly<Record<string, string>>;
}

/**
 * `pg_upgrade` preserves logical slots, and the state of the subscriptions' tables, if the old major version
 * is at least this one.
 */
export const KEEPS_REPLICATION_FROM_MAJOR = 17;

/** Checks whether the upgrade is in a phase in which no successor may be promoted. */
export function blocksPromotion(upgrade: MajorUpgrade | null | undefined): boolean {
  return upgrade != null && ["stopping", "upgrading", "relinking", "ending"].includes(upgrade.phase);
}

/**
 * Checks whether the step locks the host's data. The new data shares files with the old, so no server may
 * start on either until the cluster has chosen one of them.
 */
export function locksData(report: UpgradeReport | null | undefined): boolean {
  return report?.step === "upgrade" || report?.step === "relink";
}

/**
 * Returns the member that runs the trial upgrade. A standby is preferred, because its host serves no writes.
 */
export function trialUpgradeMemberOf({ standbyIds, primaryId }: UpgradePlan): MemberId {
  return standbyIds[0] ?? primaryId;
}

/**
 * Returns the warning that `pg_upgrade` may run users' code as the superuser.
 * @param authors the roles that are not superusers, and own such code.
 */
export function userCodeWarningOf(authors: readonly string[]): string {
  return `pg_upgrade may run users' immutable functions and domain CHECK constraints as the superuser, and the roles ${authors.join(", ")} own some. Read their definitions first, unless you trust these roles with this host`;
}
