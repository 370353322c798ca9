/**
 * The decisions of each member in a major upgrade: when to stop PostgreSQL, which step to start, and whether
 * to switch to the new data or to discard it.
 */
import type { TimelineId } from "../../base/ids.ts";
import {
  locksData,
  type MajorUpgrade,
  trialUpgradeMemberOf,
  type UpgradeReport,
  type UpgradeStep,
} from "../../cluster/major-upgrade/major-upgrade.ts";
import { epochOfTimeline } from "../../cluster/safety/timelines.ts";
import type { MemberView } from "../member-view.ts";
import { stopStandby } from "../members/planned-stops.ts";
import { type Action, act, type Plan, wait } from "../plan.ts";
import { isReplayBlocked } from "../replication/blocked-replay.ts";

/**
 * Returns the member's plan while the upgrade needs its PostgreSQL to be stopped. Returns null if the upgrade
 * does not need that.
 */
export function decideUpgradeStop(view: MemberView): Plan | null {
  const { state, selfId, postgres, promises, upgrade: report } = view;
  if (report !== undefined && locksData(report)) return decideLockedData(view, report);
  const { upgrade, reign } = state;
  if (upgrade == null || (reign?.fence != null && promises.pledgedEpoch < reign.epoch)) return null;
  const { phase, primaryId, standbyIds, endLsn = 0 } = upgrade;
  // A start, even as a standby, would make the data unusable for `pg_upgrade`.
  if (selfId === primaryId && postgres.kind === "stopped" && postgres.isFinal === true) {
    if (phase === "stopping") return wait("major-stopped");
    if (phase === "upgrading") return act("major-upgrading", beginStepAction(view, upgrade, "upgrade"));
  }
  if (!standbyIds.includes(selfId) || (phase !== "upgrading" && phase !== "relinking")) return null;
  if (postgres.kind === "standby") {
    const { replayedLsn, receivedLsn, isReplayingOwnWal } = postgres;
    const isReplaying = replayedLsn <= endLsn && (receivedLsn > endLsn || isReplayingOwnWal === true);
    if (!isReplaying) return act("major-stopped", stopStandby());
    return isReplayBlocked(postgres)
      ? act("replaying-own-wal", { kind: "free-replay", replayedLsn })
      : wait("replaying-own-wal", null, "soon");
  }
  // A standby that has crashed is started again by the usual rules, and replays the rest of the WAL.
  if (postgres.kind !== "stopped" || !postgres.isClean) return null;
  return phase === "relinking"
    ? act("major-relinking", beginStepAction(view, upgrade, "relink"))
    : wait("major-stopped");
}

/**
 * Decides on a host whose old and new data are locked by the upgrade. The member switches to the new data or
 * discards it only on facts that the cluster state never takes back: a system identifier, an undo, or a later
 * epoch. A cluster state that does not contain the operation yet, as after a restart, is no reason to remove
 * anything.
 */
function decideLockedData({ state, selfId }: MemberView, report: UpgradeReport): Plan {
  const { upgrade, reign, systemIdentifier, wayBack } = state;
  const { operationId, step, made } = report;
  if (reign !== null && made !== undefined && made.systemIdentifier === systemIdentifier) {
    if (wayBack?.memberId === selfId) return wait("major-way-back");
    const epoch = epochOfTimeline({ timelines: reign.timelines, walEpoch: reign.epoch }, 1 as TimelineId);
    return act("major-switching", { kind: "switch-upgrade", operationId, epoch });
  }
  if (made !== undefined && state.formerSystems?.includes(made.systemIdentifier) === true)
    return act("major-undoing", { kind: "discard-upgrade", operationId, isRollback: true });
  const sameUpgrade = upgrade?.operationId === operationId ? upgrade : null;
  if (sameUpgrade?.phase === "undoing" || (reign?.epoch ?? 0) > report.epoch)
    return act("major-undoing", { kind: "discard-upgrade", operationId });
  return sameUpgrade !== null && step === "relink" && report.state === "working"
    ? act("major-relinking", { kind: "feed-upgrade", operationId, primaryId: sameUpgrade.primaryId })
    : wait(step === "upgrade" ? "major-upgrading" : "major-relinking", report.problem ?? null);
}

/** Adds the upgrade's steps that run beside the running server to a plan that has no other actions. */
export function withUpgradeWork(view: MemberView, plan: Plan): Plan {
  const { state, upgrade: report } = view;
  const { upgrade } = state;
  if ((upgrade == null && report === undefined) || plan.actions.length > 0 || locksData(report)) return plan;
  if (view.postgres.kind === "unknown") return plan;
  if (report !== undefined && (report.operationId !== upgrade?.operationId || upgrade.phase === "undoing"))
    return { ...plan, actions: [{ kind: "discard-upgrade", operationId: report.operationId }] };
  const step = upgrade == null ? null : onlineUpgradeStepOf(view, upgrade);
  return upgrade == null || step === null || report?.step === step
    ? plan
    : { ...plan, actions: [beginStepAction(view, upgrade, step)] };
}

function onlineUpgradeStepOf({ selfId, postgres }: MemberView, upgrade: MajorUpgrade): UpgradeStep | null {
  const { phase, primaryId, standbyIds } = upgrade;
  if (postgres.kind !== "primary" && postgres.kind !== "standby") return null;
  if (phase === "checking" && (selfId === primaryId || standbyIds.includes(selfId))) return "check";
  if (phase === "rehearsing" && selfId === trialUpgradeMemberOf(upgrade)) return "rehearse";
  return phase === "completing" && postgres.kind === "primary" ? "complete" : null;
}

function beginStepAction({ selfId }: MemberView, upgrade: MajorUpgrade, step: UpgradeStep): Action {
  const { operationId, epoch, to, goal, endLsn, made, archive } = upgrade;
  const { archive_command: archiveCommand, restore_command: restoreCommand } =
    (step === "check" && archive) || {};
  return {
    kind: "begin-upgrade-step",
    operationId,
    epoch,
    step,
    to,
    ...(goal === "upgrade" && selfId === upgrade.primaryId ? { isUpgrader: true } : {}),
    ...(goal === "rollback" ? { isRollback: true } : {}),
    ...(archiveCommand === undefined ? {} : { archiveCommand }),
    ...(restoreCommand === undefined ? {} : { restoreCommand }),
    ...(endLsn === undefined ? {} : { endLsn }),
    ...(made === undefined ? {} : { made }),
  };
}
