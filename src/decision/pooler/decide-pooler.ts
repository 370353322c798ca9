/**
 * Decides to which servers a host's pooler routes writers and readers, and whether it pauses new transactions
 * (`roadmap/0023-pooler.md`).
 *
 * A pause is derived from the cluster state, and never stored. It lasts while the state has the planned stop
 * that asked for it, and from a fence until the next primary accepts writes. So however an operation ends,
 * its pause ends too.
 */

import type { LogIndex, MemberId } from "../../base/ids.ts";
import { failoverRecordOf, hasPhase } from "../../cluster/failover/failover-history.ts";
import type { ObservationView } from "../../cluster/monitoring/current-status.ts";
import type { PauseRequest } from "../../cluster/pooler/calls.ts";
import { PAUSE_MS_MAX, type PoolerPause } from "../../cluster/pooler/pooler.ts";
import { poolerOf } from "../../cluster/pooler/pooler-spec.ts";
import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import { isWritable } from "../../cluster/safety/writable.ts";
import type { StandbyClusterState } from "../../cluster/site/standby-cluster.ts";
import { inPlaceRestartStep, memberById } from "../../cluster/state.ts";
import { isMemberUnresponsive, servesReaders } from "../replication/serves-readers.ts";
import { plannedStopOf } from "./planned-stop.ts";

export interface PoolerView extends ObservationView {
  readonly appliedIndex: LogIndex;
  /** The primary's last pause request that it has not withdrawn. Null if there is no such request. */
  readonly asked: PauseRequest | null;
  /** The member to which readers are routed at present. Null if they are not routed anywhere yet. */
  readonly standbyId: MemberId | null;
}

export interface PoolerDecision {
  /** The member to which writers are routed. In a standby cluster it is the same as `standbyId`. */
  readonly primaryId: MemberId;
  /** The member to which readers are routed. It is the primary if no standby can serve readers. */
  readonly standbyId: MemberId;
  readonly pause: PoolerPause | null;
  /** True if the primary is unresponsive or does not run, so that no pooler can reach a primary. */
  readonly isPrimaryAway: boolean;
  readonly reason: "steady" | "primary-asks" | "primary-stopped" | "primary-changes" | "following";
}

/**
 * The longest pause during a major upgrade. It is as long as PgBouncer lets a client wait
 * (`query_wait_timeout`).
 */
const UPGRADE_PAUSE_MS_MAX = 120_000;

/**
 * Decides to which members this host's pooler routes writers and readers, and whether it pauses. Returns null
 * if there is no primary to route clients to.
 */
export function decidePooler(view: PoolerView): PoolerDecision | null {
  const { reign, following } = view.state;
  if (following != null) return decideStandbyClusterPooler(view, following);
  if (reign === null || memberById(view.state, reign.primaryId) === undefined) return null;
  const pauseDecision = decidePause(view, reign);
  const standbyId = chooseStandby(view, reign.primaryId, pauseDecision.pause !== null) ?? reign.primaryId;
  const primary = view.observations.get(reign.primaryId)?.status.postgres;
  const isPrimaryAway = isMemberUnresponsive(view, reign.primaryId) || primary?.kind !== "primary";
  return { primaryId: reign.primaryId, standbyId, isPrimaryAway, ...pauseDecision };
}

/**
 * In a standby cluster, every database name leads to a standby, which serves reads and refuses writes.
 * Clients are paused only while this site is being promoted.
 */
function decideStandbyClusterPooler(
  view: PoolerView,
  { headId, ending }: StandbyClusterState,
): PoolerDecision | null {
  if (memberById(view.state, headId) === undefined) return null;
  const standbyId = chooseStandby(view, null, ending !== null) ?? headId;
  const route = { primaryId: standbyId, standbyId, isPrimaryAway: false };
  if (ending === null) return { ...route, pause: null, reason: "following" };
  return { ...route, pause: { id: ending.operationId, ms: PAUSE_MS_MAX }, reason: "primary-changes" };
}

function decidePause(view: PoolerView, reign: EpochState): Pick<PoolerDecision, "pause" | "reason"> {
  const { state, asked: pauseRequest } = view;
  const pauseAfterEpoch = (epoch: number) =>
    ({ pause: { id: `epoch ${epoch}`, ms: PAUSE_MS_MAX }, reason: "primary-changes" }) as const;
  const primary = view.observations.get(reign.primaryId)?.status;
  const isPrimaryServing =
    primary?.promises.walEpoch === reign.epoch && isWritable(state, reign.primaryId, primary.postgres);
  const { upgrade } = state;
  const isUpgrading = upgrade != null && !["checking", "rehearsing", "completing"].includes(upgrade.phase);
  if (isUpgrading && (reign.fence !== null || (!isPrimaryServing && reign.epoch > upgrade.epoch)))
    return {
      pause: { id: `upgrade ${upgrade.operationId}`, ms: UPGRADE_PAUSE_MS_MAX },
      reason: "primary-changes",
    };
  if (reign.fence !== null) return pauseAfterEpoch(reign.epoch);
  const record = failoverRecordOf(state, reign.epoch);
  if (record !== undefined && !hasPhase(record, "writable") && !isPrimaryServing)
    return pauseAfterEpoch(record.epoch);
  const promotion = isPrimaryServing
    ? undefined
    : state.operations.find(({ kind, status }) => kind === "promotion" && status === "running");
  if (promotion !== undefined)
    return { pause: { id: promotion.id, ms: PAUSE_MS_MAX }, reason: "primary-changes" };

  const restartStep = inPlaceRestartStep(state);
  const hasRestarted = restartStep !== null && isPrimaryServing && primary.instance !== restartStep.instance;
  const stopId = hasRestarted ? null : plannedStopOf(state);
  // The request of an unresponsive primary is ignored, because its member can neither withdraw the request
  // nor stop its server.
  const isPrimaryUnresponsive = isMemberUnresponsive(view, reign.primaryId);
  if (
    pauseRequest !== null &&
    !isPrimaryUnresponsive &&
    (pauseRequest.stopId === stopId || view.appliedIndex < pauseRequest.logIndex)
  ) {
    const ms = poolerOf(state.spec).pauseTimeoutMs + PAUSE_MS_MAX;
    return { pause: { id: pauseRequest.id, ms, isPlanned: true }, reason: "primary-asks" };
  }
  // The primary has stopped without a known pause request. The request was lost, or went to this member's
  // previous process.
  const isStopped = primary !== undefined && ["stopped", "starting"].includes(primary.postgres.kind);
  if (stopId !== null && isStopped)
    return { pause: { id: stopId, ms: PAUSE_MS_MAX }, reason: "primary-stopped" };
  return { pause: null, reason: "steady" };
}

/**
 * Chooses the standby for readers. This host's own standby is preferred, so that readers are spread over the
 * hosts as their clients are. Otherwise readers stay on their current standby if it can serve them.
 */
function chooseStandby(view: PoolerView, primaryId: MemberId | null, isPaused: boolean): MemberId | null {
  const candidateIds = view.state.members
    .filter((member) => member.id !== primaryId && servesReaders(view, member, isPaused))
    .map(({ id }) => id);
  const selfIndex = view.state.members.findIndex(({ id }) => id === view.selfId);
  return (
    candidateIds.find((id) => id === view.selfId) ??
    candidateIds.find((id) => id === view.standbyId) ??
    candidateIds[Math.max(0, selfIndex) % candidateIds.length] ??
    null
  );
}
