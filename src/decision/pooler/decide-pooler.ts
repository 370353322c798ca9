/** Decides where a host's pooler leads, and whether it holds new transactions (`roadmap/0023-pooler.md`). */

import type { LogIndex, MemberId } from "../../base/ids.ts";
import { hasPhase, recordOf } from "../../cluster/failover/failover-history.ts";
import type { Observation } from "../../cluster/observation.ts";
import type { PauseRequest } from "../../cluster/pooler/calls.ts";
import { PAUSE_MS_MAX, type PoolerPause } from "../../cluster/pooler/pooler.ts";
import { poolerOf } from "../../cluster/pooler/pooler-spec.ts";
import type { Following } from "../../cluster/site/following.ts";
import { type ClusterState, inPlaceStep, memberById, type Reign } from "../../cluster/state.ts";
import { isWritable } from "../../cluster/status/writable.ts";
import { isSilent, servesReaders } from "../replication/serves-readers.ts";
import { plannedStopOf } from "./planned-stop.ts";

export interface PoolerView {
  readonly state: ClusterState;
  readonly appliedIndex: LogIndex;
  readonly selfId: MemberId;
  readonly observations: ReadonlyMap<MemberId, Observation>;
  /** The primary's last request that it has not taken back. Null: none. */
  readonly asked: PauseRequest | null;
  /** Where readers go now. Null: nowhere yet. */
  readonly standbyId: MemberId | null;
  readonly nowMs: number;
}

export interface PoolerDecision {
  /** In a cluster that follows: the same as `standbyId`. */
  readonly primaryId: MemberId;
  /** The primary, if no standby can serve readers. */
  readonly standbyId: MemberId;
  readonly pause: PoolerPause | null;
  /** The primary is silent or does not run, so no pooler can reach one. */
  readonly isPrimaryAway: boolean;
  readonly reason: "steady" | "primary-asks" | "primary-stopped" | "primary-changes" | "following";
}

/** As long as PgBouncer lets a client wait (`query_wait_timeout`). */
const UPGRADE_PAUSE_MS_MAX = 120_000;

/** Null: there is no primary to lead to. */
export function decidePooler(view: PoolerView): PoolerDecision | null {
  const { reign, following } = view.state;
  if (following != null) return decideFollowingPooler(view, following);
  if (reign === null || memberById(view.state, reign.primaryId) === undefined) return null;
  const paused = decidePause(view, reign);
  const standbyId = chooseStandby(view, reign.primaryId, paused.pause !== null) ?? reign.primaryId;
  const primary = view.observations.get(reign.primaryId)?.status.postgres;
  const isPrimaryAway = isSilent(view, reign.primaryId) || primary?.kind !== "primary";
  return { primaryId: reign.primaryId, standbyId, isPrimaryAway, ...paused };
}

/** Every name leads to a standby, which serves reads and refuses writes. Clients are held only while this site gets a primary. */
function decideFollowingPooler(view: PoolerView, { headId, ending }: Following): PoolerDecision | null {
  if (memberById(view.state, headId) === undefined) return null;
  const standbyId = chooseStandby(view, null, ending !== null) ?? headId;
  const route = { primaryId: standbyId, standbyId, isPrimaryAway: false };
  if (ending === null) return { ...route, pause: null, reason: "following" };
  return { ...route, pause: { id: ending.operationId, ms: PAUSE_MS_MAX }, reason: "primary-changes" };
}

function decidePause(view: PoolerView, reign: Reign): Pick<PoolerDecision, "pause" | "reason"> {
  const { state, asked } = view;
  const after = (epoch: number) =>
    ({ pause: { id: `epoch ${epoch}`, ms: PAUSE_MS_MAX }, reason: "primary-changes" }) as const;
  const primary = view.observations.get(reign.primaryId)?.status;
  const serves =
    primary?.promises.walEpoch === reign.epoch && isWritable(state, reign.primaryId, primary.postgres);
  const { upgrade } = state;
  const isUpgrading = upgrade != null && !["checking", "rehearsing", "completing"].includes(upgrade.phase);
  if (isUpgrading && (reign.fence !== null || (!serves && reign.epoch > upgrade.epoch)))
    return {
      pause: { id: `upgrade ${upgrade.operationId}`, ms: UPGRADE_PAUSE_MS_MAX },
      reason: "primary-changes",
    };
  if (reign.fence !== null) return after(reign.epoch);
  const record = recordOf(state, reign.epoch);
  if (record !== undefined && !hasPhase(record, "writable") && !serves) return after(record.epoch);
  const promotion = serves
    ? undefined
    : state.operations.find(({ kind, status }) => kind === "promotion" && status === "running");
  if (promotion !== undefined)
    return { pause: { id: promotion.id, ms: PAUSE_MS_MAX }, reason: "primary-changes" };

  const step = inPlaceStep(state);
  const isBack = step !== null && serves && primary.instance !== step.instance;
  const stopId = isBack ? null : plannedStopOf(state);
  // Its member cannot take the request back, nor stop its server.
  const isAway = isSilent(view, reign.primaryId);
  if (asked !== null && !isAway && (asked.stopId === stopId || view.appliedIndex < asked.logIndex)) {
    const ms = poolerOf(state.spec).pauseTimeoutMs + PAUSE_MS_MAX;
    return { pause: { id: asked.id, ms, isPlanned: true }, reason: "primary-asks" };
  }
  // The request was lost, or went to the process before this one.
  const isStopped = primary !== undefined && ["stopped", "starting"].includes(primary.postgres.kind);
  if (stopId !== null && isStopped)
    return { pause: { id: stopId, ms: PAUSE_MS_MAX }, reason: "primary-stopped" };
  return { pause: null, reason: "steady" };
}

/** This host's own standby, so that readers spread as clients do. Otherwise readers stay where they are. */
function chooseStandby(view: PoolerView, primaryId: MemberId | null, isPaused: boolean): MemberId | null {
  const able = view.state.members
    .filter((member) => member.id !== primaryId && servesReaders(view, member, isPaused))
    .map(({ id }) => id);
  const place = view.state.members.findIndex(({ id }) => id === view.selfId);
  return (
    able.find((id) => id === view.selfId) ??
    able.find((id) => id === view.standbyId) ??
    able[Math.max(0, place) % able.length] ??
    null
  );
}
