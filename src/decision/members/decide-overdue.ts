/**
 * Ends operations that make no progress, with what they wait for. An operation that runs keeps others from its member, and its command
 * from returning. What was asked for stays in the cluster state where it cannot be taken back, and the message says so.
 */

import { unreachable } from "../../base/assert.ts";
import type { MemberId } from "../../base/ids.ts";
import { isHostOperation } from "../../cluster/history/operation-kind.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import { memberName, type Operation } from "../../cluster/state.ts";
import { type ClusterDecision, finish, progress, propose } from "../cluster-decision.ts";
import { type ClusterView, dataMembers, silentMs, statusIfHeard } from "../cluster-view.ts";
import { REASONS, type Reason } from "../reasons.ts";
import { failReinit } from "../replication/failed-copies.ts";
import { UNWATCHED_CHECKPOINT_MS } from "./planned-stops.ts";
import { waitedMs } from "./waits-seen.ts";

/** Longer than the checkpoint and the shutdown of a primary that reports no headway may take. */
export const STILL_MS_MAX = UNWATCHED_CHECKPOINT_MS.primary + 60_000;
/** For work that shows no progress: initdb, the checkpoint before a clone, the replay after it. And for hosts that are being set up. */
export const WORK_MS_MAX = 30 * 60_000;

/**
 * @param otherwise the leader's decision without this, which is often what an operation waits for.
 * @returns null if nothing is overdue.
 */
export function decideOverdue(view: ClusterView, otherwise: ClusterDecision): ClusterDecision | null {
  for (const operation of view.state.operations) {
    const { id: operationId, status } = operation;
    const passedMs = waitedMs(view, operationId);
    if (status !== "running") continue;
    const failed = failReinit(view, operation);
    if (failed !== null) return propose(failed, "operation-overdue");
    const refusal = passedMs < REFUSED_MS_TOLD ? null : untoldRefusal(view, operation);
    if (refusal !== null) return progress(operationId, operation.phase, refusal);
    if (passedMs < STILL_MS_MAX) continue;
    const why = whyOverdue(view, operation, { passedMs, otherwise });
    if (why === null) continue;
    const message = `no progress for ${Math.round(passedMs / 1_000)} s: ${why}`;
    const { switchover, reign } = view.state;
    if (switchover?.operationId !== operationId)
      return finish(operationId, "failed", message, "operation-overdue");
    // Once its epoch is ending, it is a failover like any other, and `status` shows the way out.
    const reason = reign?.fence == null ? message : `${message} The switchover continues as a failover`;
    return propose({ kind: "abort-switchover", operationId, reason }, "operation-overdue");
  }
  return null;
}

const REFUSED_MS_TOLD = 5_000;

/** Why the first primary's member does not get its server taken over, and tries again. Null: it does, or the log says so already. */
function untoldRefusal(view: ClusterView, { id, memberId, log }: Operation): string | null {
  const { initialization, systemIdentifier } = view.state;
  const isAwaited = initialization?.operationId === id && initialization.options.isExisting === true;
  if (!isAwaited || systemIdentifier !== null || statusIfHeard(view, memberId)?.detail == null) return null;
  const said = memberSays(view, memberId);
  return log.some(({ message }) => message === said) ? null : said;
}

interface Wait {
  readonly passedMs: number;
  readonly otherwise: ClusterDecision;
}

/** Null: it may go on. */
function whyOverdue(view: ClusterView, operation: Operation, wait: Wait): string | null {
  const { kind, memberId } = operation;
  const name = memberName(view.state, memberId);
  const isLong = wait.passedMs >= WORK_MS_MAX;
  if (isHostOperation(kind)) return whyHostWorkOverdue(view, operation, wait.passedMs);
  const mayWork = !isLong && isAtWork(statusIfHeard(view, memberId));
  const obstacle = () => leaderSays(wait.otherwise) ?? memberSays(view, memberId);
  switch (kind) {
    case "initialize":
      return isLong ? whyNotInitialized(view, memberId) : null;
    case "switchover":
      return whyNoHandOver(view, operation, obstacle());
    // Once the primary has stopped, only the other site or an operator ends the wait.
    case "handover":
      return view.state.reign?.fence === null ? whyNoHandOver(view, operation, obstacle()) : null;
    // `decide-upgrade.ts` has the limits of all other phases.
    case "upgrade":
      return view.state.switchover?.operationId === operation.id && view.state.reign?.fence === null
        ? whyNoHandOver(view, operation, obstacle())
        : null;
    case "promotion":
    case "rollback":
      return null;
    case "reinitialize":
      return mayWork || (!isLong && isSourceAtWork(view))
        ? null
        : `${name} is not streaming from a new clone yet, and keeps trying. ${memberSays(view, memberId)}`;
    case "start":
      return mayWork ? null : `${name} is not streaming yet, and keeps trying. ${obstacle()}`;
    case "stop":
      return `PostgreSQL on ${name} was not stopped, and keeps running. ${obstacle()}`;
    case "remove":
      return `${name} is not removed yet; the removal continues as soon as possible. ${obstacle()}`;
    // A restart has limits of its own, a recovery never runs, and the replacement of the CA can be cancelled.
    case "restart":
    case "recover":
    case "authority-change":
      return null;
    default:
      return unreachable(kind);
  }
}

/** A restore may replay for hours without a line, and `restore forget` cancels it. So may the check of a backup's files. */
function whyHostWorkOverdue(
  view: ClusterView,
  { kind, memberId, phase, log }: Operation,
  passedMs: number,
): string | null {
  const name = memberName(view.state, memberId);
  if (silentMs(view, memberId) >= STILL_MS_MAX)
    return `${name} does not answer, so the result is not known. When it is back, 'guacamole backup list' and 'guacamole restore status' show the result`;
  // The longer a backup takes, the rarer are its lines (`follow-host-operation.ts`).
  const toldMs = (log.at(-1)?.atMs ?? 0) - (log[0]?.atMs ?? 0);
  const isStuck = kind === "backup" && phase !== "checking" && passedMs >= Math.max(WORK_MS_MAX, toldMs / 2);
  return isStuck
    ? `the backup on ${name} is making no progress (${phase}), so the result is not known. Check its storage and its PostgreSQL; 'guacamole backup list' shows whether the backup has completed`
    : null;
}

function whyNoHandOver(view: ClusterView, { id, memberId }: Operation, obstacle: string): string {
  const { reign, switchover } = view.state;
  if (switchover?.operationId !== id)
    return `${memberName(view.state, memberId)} was chosen for promotion, but does not accept writes. ${obstacle}`;
  if (reign === null || reign.fence !== null) return `no standby has been chosen for promotion. ${obstacle}`;
  return `the primary has not shut down. ${memberSays(view, reign.primaryId)}`;
}

/** Without a system identifier the end of the operation undoes the initialization, so the data directory must be as it was. */
function whyNotInitialized(view: ClusterView, memberId: MemberId): string | null {
  const { state } = view;
  if (state.systemIdentifier !== null) {
    const waiting = dataMembers(state).filter(({ data }) => data !== "ready");
    const said = (waiting.length === 0 ? dataMembers(state) : waiting).map(({ id }) => memberSays(view, id));
    return `PostgreSQL was created, but not every standby is streaming yet; they keep trying. ${said.join(" ")}`;
  }
  const status = statusIfHeard(view, memberId);
  const isUntouched =
    status === undefined
      ? state.initialization?.options.isExisting !== true
      : status.work === null && (status.postgres.kind === "absent" || status.postgres.kind === "foreign");
  return isUntouched
    ? `the cluster has no PostgreSQL, and can be initialized again. ${memberSays(view, memberId)}`
    : null;
}

function isAtWork(status: MemberStatus | undefined): boolean {
  return (
    status !== undefined &&
    (status.work !== null || (status.isRebuilt && status.postgres.kind === "starting"))
  );
}

/** A standby shows no work until its clone is known to start, which takes a checkpoint of the primary. */
function isSourceAtWork(view: ClusterView): boolean {
  const postgres = view.state.reign && statusIfHeard(view, view.state.reign.primaryId)?.postgres;
  return postgres?.kind === "primary" && postgres.standbys.some(({ name }) => name === "guacamole_clone");
}

function leaderSays(decision: ClusterDecision): string | null {
  if (decision.kind !== "hold" || decision.reason === "steady") return null;
  return withDetail(REASONS[decision.reason], decision.detail);
}

/** What a member waits for, or why it fails, in its own words. */
export function memberSays(view: ClusterView, id: MemberId): string {
  const status = statusIfHeard(view, id);
  const name = memberName(view.state, id);
  if (status === undefined) return `${name} does not answer.`;
  return `${name} reports: ${withDetail(REASONS[status.reason as Reason] ?? status.reason, status.detail)}`;
}

function withDetail(sentence: string, detail: string | null): string {
  return detail === null ? sentence : `${sentence} (${detail})`;
}
