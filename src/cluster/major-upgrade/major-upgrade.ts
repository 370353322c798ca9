/** The change of a cluster to another major version of PostgreSQL (`roadmap/0026-major-upgrade.md`). */
import type { Epoch, MemberId, TimelineId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import type { Ancestor, TimelineEpoch } from "../failover/timelines.ts";
import type { ParameterChanges, Parameters } from "../parameters/parameters.ts";

/** How far the operation goes. */
export type UpgradeGoal = "check" | "rehearse" | "upgrade" | "rollback";

/**
 * Before `starting` the data of `from` is the cluster's, and each failure leads to `undoing`. From there on the data of `to` is.
 * A rollback begins with `ending`, in which the newer major's primary is stopped.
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

/** What an operator has asked for. */
export interface UpgradePlan {
  readonly goal: UpgradeGoal;
  readonly from: number;
  readonly to: number;
  /** The epoch that ends. Its primary runs `pg_upgrade`. */
  readonly epoch: Epoch;
  readonly primaryId: MemberId;
  /** They link their own files. All other members are cloned afterwards. */
  readonly standbyIds: readonly MemberId[];
  /** One of them that stays at the old major for so long. Null: there is no way back. */
  readonly keeps: { readonly memberId: MemberId; readonly forMs: number } | null;
  /** The linked site keeps the old major for so long. Absent: none is linked. */
  readonly siteKeepsForMs?: number;
  /** `archive_command` and `restore_command` for the new major. Absent: they stay. */
  readonly archive?: Parameters;
  /** Slots and subscriptions that `pg_upgrade` does not keep may be lost. Absent: they are a reason to refuse. */
  readonly givesUpReplication?: true;
  /** A host sees backups, whoever has made them. */
  readonly hasBackups?: true;
  /** As in `Switchover`. */
  readonly interrupts?: true;
}

export interface MajorUpgrade extends UpgradePlan {
  readonly operationId: string;
  readonly phase: UpgradePhase;
  /** From `upgrading` on: the shutdown checkpoint of the old primary. */
  readonly endLsn?: Lsn;
  /** From `relinking` on. */
  readonly made?: UpgradedData;
  /** In `undoing`: what went wrong. */
  readonly why?: string;
}

/** The result of `pg_upgrade` on the primary's host. */
export interface UpgradedData {
  readonly systemIdentifier: string;
  /** SHA-256 of the bundle, from which standbys make the same data. */
  readonly bundleHash: string;
  readonly tookMs: number;
}

/** As `Lineage`. */
interface History {
  readonly timeline: TimelineId;
  readonly ancestors: readonly Ancestor[];
}

/** A standby that stays stopped with the data from before the upgrade. */
export interface WayBack {
  readonly memberId: MemberId;
  readonly from: number;
  readonly to: number;
  /** By the leader's wall clock. */
  readonly sinceMs: number;
  readonly untilMs: number;
  /** Of its data. */
  readonly systemIdentifier: string;
  readonly endLsn: Lsn;
  readonly lineage: History;
  readonly timelines: readonly TimelineEpoch[];
  /** As in the cluster state. */
  readonly replacedHistories?: readonly (History & { readonly untilMs: number })[];
  /** The commands of its archive. Null: one was not set. */
  readonly archive: ParameterChanges;
}

/** The work of one host. `complete` is the new primary's: statistics. */
export const UPGRADE_STEPS = ["check", "rehearse", "upgrade", "relink", "complete"] as const;

export type UpgradeStep = (typeof UPGRADE_STEPS)[number];

/** The last step that a supervisor has begun. It is on that host's disk. */
export interface UpgradeReport {
  readonly operationId: string;
  readonly epoch: Epoch;
  readonly step: UpgradeStep;
  readonly state: "working" | "done" | "failed";
  readonly problem?: string;
  /** After `check`. */
  readonly facts?: UpgradeFacts;
  /** After `upgrade` and `relink`, when the new data is complete and synced; after `rehearse`, when it is removed. */
  readonly made?: UpgradedData;
  /** For the operation's log, a sentence each. */
  readonly notes?: readonly string[];
}

/** What a server has that `pg_upgrade --check` does not judge. */
export interface UpgradeFacts {
  readonly slots: readonly { readonly name: string; readonly isActive: boolean; readonly lagBytes: number }[];
  readonly subscriptions: readonly string[];
  /** Those of other programs, which no major keeps. Absent: none. */
  readonly physicalSlots?: readonly string[];
  readonly origins?: readonly string[];
  /** `fixed`: by a library or ALTER SYSTEM, which the spec does not change. */
  readonly archive: "none" | "command" | "pgbackrest" | "fixed";
  /** Of the new major's programs, as in `ControlData`. Absent: a supervisor of release 0.4.0. */
  readonly build?: Readonly<Record<string, string>>;
}

/** `pg_upgrade` keeps logical slots, and the tables of subscriptions, from this major on. */
export const KEEPS_REPLICATION_FROM = 17;

/** No member is appointed in these phases. */
export function holdsAppointment(upgrade: MajorUpgrade | null | undefined): boolean {
  return upgrade != null && ["stopping", "upgrading", "relinking", "ending"].includes(upgrade.phase);
}

/** The new data shares files with the old, so no server may start on either until the cluster has chosen one. */
export function holdsData(report: UpgradeReport | null | undefined): boolean {
  return report?.step === "upgrade" || report?.step === "relink";
}

/** It has a standby's host, which serves no writes, if there is one. */
export function rehearserOf({ standbyIds, primaryId }: UpgradePlan): MemberId {
  return standbyIds[0] ?? primaryId;
}

/** @param authors roles that are no superusers, and have such code. */
export function codeNote(authors: readonly string[]): string {
  return `pg_upgrade may run users' immutable functions and domain CHECK constraints as the superuser, and the roles ${authors.join(", ")} own some. Read their definitions first, unless you trust these roles with this host`;
}
