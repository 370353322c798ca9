/**
 * The leader's decisions in a major upgrade (`roadmap/0026-major-upgrade.md`).
 *
 * The leader advances the upgrade by one phase when the hosts have reported their steps as done. It proposes
 * the commit point only when every member that takes part has reported the new system identifier. Before the
 * commit point, a failed step or an unresponsive member makes the leader undo the upgrade.
 */

import { unreachable } from "../../base/assert.ts";
import { formatDuration } from "../../base/duration.ts";
import type { MemberId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import { compareMembers } from "../../cluster/major-upgrade/compare-members.ts";
import { describeLostReplication, objectionsTo } from "../../cluster/major-upgrade/judge-checks.ts";
import {
  type MajorUpgrade,
  trialUpgradeMemberOf,
  type UpgradeReport,
  type UpgradeStep,
} from "../../cluster/major-upgrade/major-upgrade.ts";
import type { UpgradeAdvance } from "../../cluster/major-upgrade/upgrade-changes.ts";
import { declaredSlots } from "../../cluster/replication/replication-slots.ts";
import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import { isWritable } from "../../cluster/safety/writable.ts";
import { differingSiteDataOf, upgradedSiteRollbackWindowOf } from "../../cluster/site/site-major.ts";
import { memberById, memberName } from "../../cluster/state.ts";
import { hasChecksums } from "../../cluster/status/checksums.ts";
import { type ClusterDecision, finishOperation, hold, propose } from "../cluster-decision.ts";
import { type ClusterView, hasRecentContact, msSinceContact, responsiveStandbyOf } from "../cluster-view.ts";
import { cleanShutdownPosition } from "../failover/candidate.ts";
import { describeMemberReason } from "../members/decide-overdue.ts";
import { msWithoutProgress } from "../members/operation-waits.ts";
import { isReceivingWal } from "../replication/receives-wal.ts";
import { hasPrimaryStopped } from "../safety/pledges.ts";
import { areEnoughPledged, needsLease } from "../safety/quorum.ts";
import { shouldKeepPrimaryAfterUpgrade } from "./awaited-primary.ts";

/**
 * How long a member may be unresponsive before the upgrade is undone. A member that restarts is back sooner,
 * and its supervisor keeps working meanwhile.
 */
const UNRESPONSIVE_MS_MAX = 5_000;
/**
 * How long the leader waits for the primary to pledge, which means to record on disk that it accepts no more
 * WAL of its term of office, after its shutdown checkpoint (`isShuttingDown`). The same limit applies to a
 * start of the primary that makes no progress after an undo or a commit.
 */
const PRIMARY_WAIT_MS_MAX = 10_000;
/**
 * How long the leader waits for a host to start a step, for the standbys to build their new data from hard
 * links (`relink`), and for the standbys to stream.
 */
const STEP_WAIT_MS_MAX = 60_000;
/**
 * The estimated downtime in addition to `pg_upgrade` itself: the shutdown, the standbys' relinking, the start
 * and the promotion.
 */
const DOWNTIME_OVERHEAD_MS = 3_000;

/**
 * Decides the upgrade's next step during the downtime, while the epoch is fenced and before a successor is
 * chosen. Returns null if the usual failover rules apply.
 */
export function decideUpgradeDowntime(view: ClusterView, reign: EpochState): ClusterDecision | null {
  const { upgrade } = view.state;
  if (upgrade == null) return null;
  const { primaryId, standbyIds, made } = upgrade;
  switch (upgrade.phase) {
    case "stopping": {
      const shutdownPosition = cleanShutdownPosition(view, reign);
      if (shutdownPosition !== null)
        return advanceDecision(upgrade, { to: "upgrading", endLsn: (shutdownPosition.lsn - 1) as Lsn });
      const untilMs = (view.fenceSinceMs ?? view.nowMs) + PRIMARY_WAIT_MS_MAX;
      if (
        hasRecentContact(view, primaryId) &&
        responsiveStandbyOf(view, primaryId) === null &&
        view.nowMs < untilMs
      )
        return hold("switchover-stopping", null, untilMs);
      return undoDecision(upgrade, `${memberName(view.state, primaryId)} did not shut down cleanly`);
    }
    case "upgrading": {
      const why = whyStepFailed(view, upgrade, [primaryId], "upgrade") ?? whyUnresponsive(view, standbyIds);
      if (why !== null) return undoDecision(upgrade, why);
      const { made, notes } = doneReportOf(view, upgrade, primaryId, "upgrade") ?? {};
      return made === undefined
        ? hold("major-upgrading", memberName(view.state, primaryId))
        : advanceDecision(upgrade, { to: "relinking", made }, notes);
    }
    case "relinking": {
      const why = whyUnresponsive(view, [primaryId]) ?? whyStepFailed(view, upgrade, standbyIds, "relink");
      if (why !== null) return undoDecision(upgrade, why);
      const hasNewData = (id: MemberId, step: UpgradeStep) =>
        doneReportOf(view, upgrade, id, step)?.made?.systemIdentifier === made?.systemIdentifier;
      const missing = [
        ...(hasNewData(primaryId, "upgrade") ? [] : [primaryId]),
        ...standbyIds.filter((id) => !hasNewData(id, "relink")),
      ];
      if (missing.length === 0)
        return advanceDecision(upgrade, { to: "commit" }, standbyNotesOf(view, upgrade, "relink"));
      const names = missing.map((id) => memberName(view.state, id)).join(", ");
      return msWithoutProgress(view, upgrade.operationId) < STEP_WAIT_MS_MAX + 2 * (made?.tookMs ?? 0)
        ? hold("major-relinking", names)
        : undoDecision(upgrade, `${names} did not finish linking the data files in time`);
    }
    case "ending":
      return decideRollbackFencing(view, reign, upgrade);
    case "undoing":
    case "starting": {
      const untilMs = view.nowMs - msWithoutProgress(view, upgrade.operationId) + PRIMARY_WAIT_MS_MAX;
      const standby = responsiveStandbyOf(view, reign.primaryId);
      const isPrimaryStarting =
        hasRecentContact(view, reign.primaryId) && (standby === null || standby.isReplayingOwnWal === true);
      return shouldKeepPrimaryAfterUpgrade(view.state, reign) && isPrimaryStarting && view.nowMs < untilMs
        ? hold(
            upgrade.phase === "undoing" ? "major-undoing" : "major-switching",
            upgrade.why ?? null,
            untilMs,
          )
        : null;
    }
    case "checking":
    case "rehearsing":
    case "completing":
      return null;
    default:
      return unreachable(upgrade.phase);
  }
}

/**
 * Decides the phase `ending` of a rollback. The old major version is started only when the new one can no
 * longer acknowledge any commit.
 */
function decideRollbackFencing(view: ClusterView, reign: EpochState, upgrade: MajorUpgrade): ClusterDecision {
  const why = whyUnresponsive(view, [upgrade.primaryId]);
  if (why !== null) return undoDecision(upgrade, why);
  const pledged = [...view.observations]
    .filter(([, { status }]) => status.promises.pledgedEpoch >= reign.epoch)
    .filter(([, { status }]) => status.postgres.kind !== "standby" || status.postgres.walReceiver === null)
    .map(([id]) => id);
  const isLeaseOver = view.nowMs >= view.leaseUntilMs;
  const isNewMajorFenced =
    hasPrimaryStopped(view, reign) ||
    reign.appointedAt === null ||
    (areEnoughPledged(reign, new Set(pledged), isLeaseOver, true) &&
      (isLeaseOver || !needsLease(view.state)));
  return isNewMajorFenced
    ? advanceDecision(upgrade, { to: "commit" })
    : hold("major-ending", memberName(view.state, reign.primaryId), isLeaseOver ? null : view.leaseUntilMs);
}

/**
 * Decides the upgrade's next step outside the downtime, when no write waits for that step. Returns null if
 * there is nothing to propose.
 */
export function decideUpgrade(view: ClusterView): ClusterDecision | null {
  const { upgrade, reign } = view.state;
  if (upgrade == null || reign === null) return null;
  const primary = view.observations.get(reign.primaryId)?.status;
  const isServing =
    reign.fence === null &&
    hasRecentContact(view, reign.primaryId) &&
    primary?.promises.walEpoch === reign.epoch &&
    isWritable(view.state, reign.primaryId, primary.postgres);
  const servingSentence = `PostgreSQL ${primary?.postgresMajor} accepts writes on ${memberName(view.state, reign.primaryId)}`;
  switch (upgrade.phase) {
    case "checking":
      return reign.epoch === upgrade.epoch && reign.fence === null
        ? decideAfterChecks(view, upgrade)
        : undoDecision(upgrade, "the primary has changed during the checks");
    case "rehearsing":
      return decideAfterTrialUpgrade(view, upgrade);
    case "undoing":
      return isServing && reign.epoch > upgrade.epoch
        ? finishOperation(
            upgrade.operationId,
            "failed",
            `${upgrade.why}. The upgrade was undone, and ${servingSentence}`,
          )
        : null;
    case "starting":
      return isServing && reign.lineage !== null ? advanceDecision(upgrade, { to: "completing" }) : null;
    case "completing":
      return isServing ? decideCompletion(view, reign, upgrade, servingSentence) : null;
    case "stopping":
    case "upgrading":
    case "relinking":
    case "ending":
      return null;
    default:
      return unreachable(upgrade.phase);
  }
}

function decideAfterChecks(view: ClusterView, upgrade: MajorUpgrade): ClusterDecision | null {
  const { primaryId, standbyIds, goal, to } = upgrade;
  const ids = [primaryId, ...standbyIds];
  const why = whyStepFailed(view, upgrade, ids, "check");
  if (why !== null) return undoDecision(upgrade, why);
  const facts = doneReportOf(view, upgrade, primaryId, "check")?.facts;
  if (facts === undefined || ids.some((id) => doneReportOf(view, upgrade, id, "check") === null)) return null;
  const standbys = standbyIds.flatMap((id) => doneReportOf(view, upgrade, id, "check")?.facts ?? []);
  const participants = { primary: facts, standbys, declaredSlots: declaredSlots(view.state.spec) };
  const comparedMemberOf = (id: MemberId) => ({
    name: memberName(view.state, id),
    hasChecksums: hasChecksums(view.observations.get(id)?.status),
    build: doneReportOf(view, upgrade, id, "check")?.facts?.build ?? {},
  });
  const comparison = compareMembers(to, comparedMemberOf(primaryId), standbyIds.map(comparedMemberOf));
  const objections = [...comparison.objections, ...objectionsTo(upgrade, participants)];
  if (objections.length > 0) return undoDecision(upgrade, objections.join(". Also, "));
  const lost = describeLostReplication(upgrade, participants);
  const hostNotes = ids.flatMap((id) => doneReportOf(view, upgrade, id, "check")?.notes ?? []);
  const notes = [...(lost === null ? [] : [lost]), ...comparison.notes, ...new Set(hostNotes)];
  if (goal !== "check")
    return advanceDecision(upgrade, { to: goal === "rehearse" ? "rehearsing" : "stopping" }, notes);
  const names = ids.map((id) => memberName(view.state, id)).join(", ");
  const result = `${names} passed the checks for PostgreSQL ${to}. Nothing was changed`;
  return finishOperation(upgrade.operationId, "succeeded", [...notes, result].join(". "));
}

function decideAfterTrialUpgrade(view: ClusterView, upgrade: MajorUpgrade): ClusterDecision | null {
  const id = trialUpgradeMemberOf(upgrade);
  const why = whyStepFailed(view, upgrade, [id], "rehearse");
  if (why !== null) return undoDecision(upgrade, why);
  const { made, notes = [] } = doneReportOf(view, upgrade, id, "rehearse") ?? {};
  if (made === undefined) return null;
  const formatSeconds = (ms: number) => formatDuration(1_000 * Math.ceil(ms / 1_000));
  const result = `As a trial, a copy of the data on ${memberName(view.state, id)} was upgraded in ${formatSeconds(made.tookMs)}, and removed. Expect a downtime of about ${formatSeconds(made.tookMs + DOWNTIME_OVERHEAD_MS)}`;
  return finishOperation(upgrade.operationId, "succeeded", [...notes, result].join(". "));
}

function decideCompletion(
  view: ClusterView,
  reign: EpochState,
  upgrade: MajorUpgrade,
  servingSentence: string,
): ClusterDecision | null {
  const { state } = view;
  const report = stepReportOf(view, upgrade, reign.primaryId, "complete");
  const primary = view.observations.get(reign.primaryId)?.status.postgres;
  if (report === null || report.state === "working" || primary?.kind !== "primary") return null;
  if (report.state === "failed")
    return finishOperation(upgrade.operationId, "failed", `${servingSentence}, but ${report.problem}`);
  const others = state.members.filter(
    ({ id, kind, stopped }) => kind === "data" && id !== reign.primaryId && !stopped,
  );
  const notStreaming = others.filter((member) => !isReceivingWal(view, reign, primary, member));
  const isStandbyAwaited = notStreaming.some(
    ({ id, data }) => data === "ready" && hasRecentContact(view, id),
  );
  if (isStandbyAwaited && msWithoutProgress(view, upgrade.operationId) < STEP_WAIT_MS_MAX) return null;
  const { wayBack } = state;
  const sentences = [
    servingSentence,
    ...(report.notes ?? []),
    ...(notStreaming.length === 0
      ? []
      : [`Not streaming yet: ${notStreaming.map(({ name }) => name).join(", ")}`]),
    ...(wayBack == null
      ? []
      : [
          `${memberName(state, wayBack.memberId)} stays stopped, to allow a rollback for ${formatDuration(1_000 * Math.max(0, Math.round((wayBack.untilMs - view.nowWallMs) / 1_000)))} more, or until 'guacamole postgres finish'`,
        ]),
    ...(differingSiteDataOf(state) === null
      ? []
      : [
          `The standby cluster ${state.link?.other?.name} is out of date until it has been cloned again${upgradedSiteRollbackWindowOf(state) === null ? "" : ", which starts when the rollback window closes"}`,
        ]),
  ];
  return finishOperation(upgrade.operationId, "succeeded", sentences.join(". "));
}

function stepReportOf(
  view: ClusterView,
  { operationId }: MajorUpgrade,
  id: MemberId,
  step: UpgradeStep,
): UpgradeReport | null {
  const report = view.observations.get(id)?.status.upgrade;
  return report?.operationId === operationId && report.step === step ? report : null;
}

function doneReportOf(view: ClusterView, upgrade: MajorUpgrade, id: MemberId, step: UpgradeStep) {
  const report = stepReportOf(view, upgrade, id, step);
  return report?.state === "done" && hasRecentContact(view, id) ? report : null;
}

function standbyNotesOf(view: ClusterView, upgrade: MajorUpgrade, step: UpgradeStep): readonly string[] {
  return upgrade.standbyIds.flatMap((id) =>
    (stepReportOf(view, upgrade, id, step)?.notes ?? []).map(
      (note) => `${memberName(view.state, id)} ${note}`,
    ),
  );
}

/**
 * Returns the reason why the step has failed on one of the members. Returns null if each member is
 * responsive, and has done the step, works on it, or still has time to start it.
 */
function whyStepFailed(
  view: ClusterView,
  upgrade: MajorUpgrade,
  ids: readonly MemberId[],
  step: UpgradeStep,
): string | null {
  for (const id of ids) {
    const report = stepReportOf(view, upgrade, id, step);
    if (report?.state === "failed") return `on ${memberName(view.state, id)}: ${report.problem}`;
    if (report === null && msWithoutProgress(view, upgrade.operationId) > STEP_WAIT_MS_MAX)
      return `the step '${step}' has not begun. ${describeMemberReason(view, id)}`;
  }
  return whyUnresponsive(view, ids);
}

function whyUnresponsive(view: ClusterView, ids: readonly MemberId[]): string | null {
  const isUnresponsive = (id: MemberId) => {
    const { postgres, unansweredMs = 0 } = view.observations.get(id)?.status ?? {};
    const isPostgresUnknown = postgres?.kind === "unknown" && unansweredMs > UNRESPONSIVE_MS_MAX;
    return (
      memberById(view.state, id) === undefined ||
      msSinceContact(view, id) > UNRESPONSIVE_MS_MAX ||
      isPostgresUnknown
    );
  };
  const unresponsiveId = ids.find(isUnresponsive);
  return unresponsiveId === undefined ? null : `${memberName(view.state, unresponsiveId)} is not responding`;
}

function advanceDecision(
  { operationId }: MajorUpgrade,
  next: UpgradeAdvance,
  notes: readonly string[] = [],
): ClusterDecision {
  return propose({ kind: "advance-upgrade", operationId, advance: next, notes }, "operation-progress");
}

function undoDecision(upgrade: MajorUpgrade, why: string): ClusterDecision {
  return advanceDecision(upgrade, { to: "undoing", why: why.replace(/\.$/, "") });
}
