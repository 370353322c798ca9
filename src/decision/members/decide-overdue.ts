/**
 * Fails operations that make no progress, with a message on what they were waiting for. A running operation
 * blocks other operations on its member, and keeps its command from returning. If the request cannot be taken
 * back, it stays in the cluster state, and the message says so.
 */

import { unreachable } from "../../base/assert.ts";
import type { MemberId } from "../../base/ids.ts";
import { isHostOperation } from "../../cluster/history/operation-kind.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import { memberName, type Operation } from "../../cluster/state.ts";
import { advanceOperation, type ClusterDecision, finishOperation, propose } from "../cluster-decision.ts";
import { type ClusterView, dataMembers, msSinceContact, recentStatusOf } from "../cluster-view.ts";
import { REASONS, type Reason } from "../reasons.ts";
import { failReinit } from "../replication/failed-copies.ts";
import { msWithoutProgress } from "./operation-waits.ts";

/** How long an operation may make no progress. */
export const OPERATION_STALL_MS_MAX = 180_000;
/**
 * The longer limit for work that shows no progress: `initdb`, the checkpoint before a clone, and the replay
 * after a clone. It also applies to hosts that are being set up.
 */
export const SILENT_WORK_MS_MAX = 30 * 60_000;

/**
 * Fails the first overdue operation, or logs why an adoption or a start is being refused.
 * @param otherwise is the leader's decision without this check, which often shows what an operation waits
 * for.
 * @returns null if nothing is overdue.
 */
export function decideOverdue(view: ClusterView, otherwise: ClusterDecision): ClusterDecision | null {
  for (const operation of view.state.operations) {
    const { id: operationId, status } = operation;
    const stalledMs = msWithoutProgress(view, operationId);
    if (status !== "running") continue;
    const failedReinit = failReinit(view, operation);
    if (failedReinit !== null) return propose(failedReinit, "operation-overdue");
    const refusal =
      unloggedStartRefusal(view, operation) ??
      (stalledMs < LOG_REFUSAL_AFTER_MS ? null : unloggedAdoptionRefusal(view, operation));
    if (refusal !== null) return advanceOperation(operationId, operation.phase, refusal);
    if (stalledMs < OPERATION_STALL_MS_MAX) continue;
    const why = whyOverdue(view, operation, { passedMs: stalledMs, otherwise });
    if (why === null) continue;
    const message = `no progress for ${Math.round(stalledMs / 1_000)} s: ${why}`;
    const { switchover, reign } = view.state;
    if (switchover?.operationId !== operationId)
      return finishOperation(operationId, "failed", message, "operation-overdue");
    // Once the epoch is fenced, the switchover continues like any other failover, and `guacamole status`
    // shows the remedy.
    const reason = reign?.fence == null ? message : `${message} The switchover continues as a failover`;
    return propose({ kind: "abort-switchover", operationId, reason }, "operation-overdue");
  }
  return null;
}

/**
 * How long an adoption must make no progress, or a start must last, before the reason is written to the
 * operation's log.
 */
const LOG_REFUSAL_AFTER_MS = 5_000;

/**
 * Returns the message on why the first primary's member fails to adopt its server and keeps retrying. Null if
 * there is no such failure, or if the operation's log already has the message.
 */
function unloggedAdoptionRefusal(view: ClusterView, { id, memberId, log }: Operation): string | null {
  const { initialization, systemIdentifier } = view.state;
  const isAdoption = initialization?.operationId === id && initialization.options.isExisting === true;
  if (!isAdoption || systemIdentifier !== null || recentStatusOf(view, memberId)?.detail == null) return null;
  const refusalMessage = describeMemberReason(view, memberId);
  return log.some(({ message }) => message === refusalMessage) ? null : refusalMessage;
}

/**
 * Returns the message on why a member that is to start waits for an operator. Null if it does not, or if the
 * operation's log already says so.
 */
function unloggedStartRefusal(
  view: ClusterView,
  { kind, memberId, log, startedAtMs }: Operation,
): string | null {
  // Each attempt to start counts as progress, so the time counts from the request.
  if (kind !== "start" || view.nowWallMs - startedAtMs < LOG_REFUSAL_AFTER_MS) return null;
  const status = recentStatusOf(view, memberId);
  if (status === undefined || (status.reason !== "promises-missing" && status.startProblem === undefined))
    return null;
  // PostgreSQL's error may differ at each attempt, and every new line would count as progress.
  const prefix = `${memberName(view.state, memberId)} reports: `;
  if (log.some(({ message }) => message?.startsWith(prefix))) return null;
  return status.startProblem === undefined
    ? describeMemberReason(view, memberId)
    : `${prefix}${status.startProblem}`;
}

interface Stall {
  readonly passedMs: number;
  readonly otherwise: ClusterDecision;
}

/** Returns why the operation is overdue, or null if it may continue. */
function whyOverdue(view: ClusterView, operation: Operation, stall: Stall): string | null {
  const { kind, memberId } = operation;
  const name = memberName(view.state, memberId);
  const isPastWorkLimit = stall.passedMs >= SILENT_WORK_MS_MAX;
  if (isHostOperation(kind)) return whyHostWorkOverdue(view, operation, stall.passedMs);
  const mayBeWorking = !isPastWorkLimit && isWorkingOnData(recentStatusOf(view, memberId));
  const obstacle = () => describeLeaderHold(stall.otherwise) ?? describeMemberReason(view, memberId);
  switch (kind) {
    case "initialize":
      return isPastWorkLimit ? whyInitializationOverdue(view, memberId) : null;
    case "switchover":
      return whySwitchoverStalled(view, operation, obstacle());
    // Once the primary has stopped for a site switchover, only the other site or an operator can end the
    // wait.
    case "handover":
      return view.state.reign?.fence === null ? whySwitchoverStalled(view, operation, obstacle()) : null;
    // Only the switchover within a major upgrade is limited here. `decide-upgrade.ts` has the limits of all
    // other phases.
    case "upgrade":
      return view.state.switchover?.operationId === operation.id && view.state.reign?.fence === null
        ? whySwitchoverStalled(view, operation, obstacle())
        : null;
    case "promotion":
    case "rollback":
      return null;
    case "reinitialize":
      return mayBeWorking || (!isPastWorkLimit && isPrimaryServingClone(view))
        ? null
        : `${name} is not streaming from a new clone yet, and keeps trying. ${describeMemberReason(view, memberId)}`;
    case "start":
      return mayBeWorking ? null : `${name} is not streaming yet, and keeps trying. ${obstacle()}`;
    case "stop":
      return `PostgreSQL on ${name} was not stopped, and keeps running. ${obstacle()}`;
    case "remove":
      return `${name} is not removed yet; the removal continues as soon as possible. ${obstacle()}`;
    // A restart has its own limits, a recovery is never in the status `running`, and a replacement of the CA
    // can be cancelled.
    case "restart":
    case "recover":
    case "authority-change":
      return null;
    default:
      return unreachable(kind);
  }
}

/**
 * Returns why an operation that runs on a host is overdue, or null. While the host responds, only a backup
 * can be overdue. A restore may replay for hours without logging anything, and `restore forget` cancels it.
 * The check of a backup's files may be silent for as long.
 */
function whyHostWorkOverdue(
  view: ClusterView,
  { kind, memberId, phase, log }: Operation,
  stalledMs: number,
): string | null {
  const name = memberName(view.state, memberId);
  if (msSinceContact(view, memberId) >= OPERATION_STALL_MS_MAX)
    return `${name} does not answer, so the result is not known. When it is back, 'guacamole backup list' and 'guacamole restore status' show the result`;
  // The longer a backup takes, the less often it logs its progress (`follow-host-operation.ts`).
  const loggedSpanMs = (log.at(-1)?.atMs ?? 0) - (log[0]?.atMs ?? 0);
  const isStuck =
    kind === "backup" && phase !== "checking" && stalledMs >= Math.max(SILENT_WORK_MS_MAX, loggedSpanMs / 2);
  return isStuck
    ? `the backup on ${name} is making no progress (${phase}), so the result is not known. Check its storage and its PostgreSQL; 'guacamole backup list' shows whether the backup has completed`
    : null;
}

function whySwitchoverStalled(view: ClusterView, { id, memberId }: Operation, obstacle: string): string {
  const { reign, switchover } = view.state;
  if (switchover?.operationId !== id)
    return `${memberName(view.state, memberId)} was chosen for promotion, but does not accept writes. ${obstacle}`;
  if (reign === null || reign.fence !== null) return `no standby has been chosen for promotion. ${obstacle}`;
  return `the primary has not shut down. ${describeMemberReason(view, reign.primaryId)}`;
}

/**
 * Returns why an initialization is overdue, or null if it must continue. Before there is a system identifier,
 * failing the operation undoes the initialization, which is safe only while the data directory is unchanged.
 */
function whyInitializationOverdue(view: ClusterView, memberId: MemberId): string | null {
  const { state } = view;
  if (state.systemIdentifier !== null) {
    const waiting = dataMembers(state).filter(({ data }) => data !== "ready");
    const memberReports = (waiting.length === 0 ? dataMembers(state) : waiting).map(({ id }) =>
      describeMemberReason(view, id),
    );
    return `PostgreSQL was created, but not every standby is streaming yet; they keep trying. ${memberReports.join(" ")}`;
  }
  const status = recentStatusOf(view, memberId);
  const isUntouched =
    status === undefined
      ? state.initialization?.options.isExisting !== true
      : status.work === null && (status.postgres.kind === "absent" || status.postgres.kind === "foreign");
  return isUntouched
    ? `the cluster has no PostgreSQL, and can be initialized again. ${describeMemberReason(view, memberId)}`
    : null;
}

function isWorkingOnData(status: MemberStatus | undefined): boolean {
  return (
    status !== undefined &&
    (status.work !== null || (status.isRebuilt && status.postgres.kind === "starting"))
  );
}

/**
 * Checks whether the primary is serving a clone. A standby reports no work until its clone is known to have
 * started, which needs a checkpoint on the primary.
 */
function isPrimaryServingClone(view: ClusterView): boolean {
  const postgres = view.state.reign && recentStatusOf(view, view.state.reign.primaryId)?.postgres;
  return postgres?.kind === "primary" && postgres.standbys.some(({ name }) => name === "guacamole_clone");
}

function describeLeaderHold(decision: ClusterDecision): string | null {
  if (decision.kind !== "hold" || decision.reason === "steady") return null;
  return withDetail(REASONS[decision.reason], decision.detail);
}

/** Returns a sentence with the member's own report on what it waits for, or why it fails. */
export function describeMemberReason(view: ClusterView, id: MemberId): string {
  const status = recentStatusOf(view, id);
  const name = memberName(view.state, id);
  if (status === undefined) return `${name} does not answer.`;
  return `${name} reports: ${withDetail(REASONS[status.reason as Reason] ?? status.reason, status.detail)}`;
}

function withDetail(sentence: string, detail: string | null): string {
  return detail === null ? sentence : `${sentence} (${detail})`;
}
