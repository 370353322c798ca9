/**
 * How a member stops its server for a planned restart or a switchover. These are remedies too, so they need nothing of the server: the
 * supervisor stops it by signals, and the checkpoint before that is only an attempt.
 */
import { isOpen } from "../../cluster/observation.ts";
import { type Reign, restartStepOf } from "../../cluster/state.ts";
import { followingSettings, reignOf, standbySettings } from "../desired-settings.ts";
import { needsLease } from "../failover/quorum.ts";
import type { MemberView } from "../member-view.ts";
import { type Action, act, type Plan } from "../plan.ts";
import { drainFirst } from "../pooler/planned-stop.ts";

/**
 * How long a clean shutdown may stand still before it becomes an immediate one. A switchover goes on as an ordinary failover then, and a primary
 * is not restarted in place. Beside an older supervisor or leader the whole shutdown gets this time.
 */
const STOP_STILL_MS = { handOver: 3_000, inPlace: 5_000, standby: 20_000 } as const;
/** The same for the checkpoint before it, which is left out then. */
const CHECKPOINT_STILL_MS = 10_000;
/** For the whole checkpoint, beside an older supervisor or leader. */
export const UNWATCHED_CHECKPOINT_MS = { primary: 120_000, standby: 30_000 } as const;
/** For whatever is asked of a server that does not answer its member. */
const SICK_MS_MAX = 3_000;

type Watching = Pick<MemberView, "state" | "tellsHeadway">;

/** An older supervisor sees no advance, and an older leader would give up on a member that reports one. */
function isWatched({ state, tellsHeadway }: Watching): boolean {
  return tellsHeadway === true && state.featureLevel >= 7;
}

function limitOf(view: Watching, stop: keyof typeof STOP_STILL_MS) {
  return { withinMs: STOP_STILL_MS[stop], ...(isWatched(view) ? ({ whileAdvancing: true } as const) : {}) };
}

/** With a restartpoint: without one it would have to replay more WAL after its start. */
export function stopStandby(view: Watching): Action {
  return { kind: "stop", mode: "fast", ...limitOf(view, "standby") };
}

/** Makes the shutdown short. The shutdown follows also if it fails, or stands still. */
export function checkpointFirst(view: Watching & Pick<MemberView, "postgres">): Action {
  if (!isOpen(view.postgres)) return { kind: "checkpoint", attemptMs: SICK_MS_MAX };
  if (isWatched(view)) return { kind: "checkpoint", attemptMs: CHECKPOINT_STILL_MS, whileAdvancing: true };
  const role = view.postgres.kind === "primary" ? "primary" : "standby";
  return { kind: "checkpoint", attemptMs: UNWATCHED_CHECKPOINT_MS[role] };
}

/** It is this member's turn in a planned restart, and the server to restart still runs. */
export function isToRestart(
  { state, selfId, instance }: MemberView,
  method: "standby" | "in-place",
): boolean {
  const step = restartStepOf(state, selfId);
  if (step === null || step.method !== method || step.instance !== instance) return false;
  return method === "standby" || step.epoch === state.reign?.epoch;
}

/** A standby that answers. It follows at once only if it has followed this epoch before. */
export function restartStandby(view: MemberView, reign: Reign): Plan {
  const { walEpoch, pledgedEpoch } = view.promises;
  const mayFollow = walEpoch === reign.epoch && pledgedEpoch < reign.epoch;
  const settings = mayFollow ? followingSettings(view, reign.primaryId) : standbySettings(view, null);
  return act(
    "restarting",
    checkpointFirst(view),
    // No failover waits for a pooler.
    ...(reign.fence === null && isToRestart(view, "standby") ? drainFirst(view) : []),
    stopStandby(view),
    { kind: "configure", ...reignOf(reign), settings },
    { kind: "start", epoch: reign.epoch },
  );
}

/** A standby that is `starting` or `unresponsive`. It is started again like any that does not run. */
export function stopSickStandby(): Plan {
  return act("restarting", { kind: "stop", mode: "fast", withinMs: SICK_MS_MAX });
}

/** For the server that reigns, whether it answers or not. Null: no switchover has begun. */
export function decideHandOver(view: MemberView, { epoch }: Reign): Plan | null {
  if (view.state.switchover?.epoch !== epoch) return null;
  // `pg_upgrade` refuses a logical slot whose consumer has not confirmed everything.
  const isUpgrade = view.state.upgrade?.operationId === view.state.switchover.operationId;
  const consumers = isUpgrade ? ({ awaitsConsumers: true } as const) : {};
  // With the pledge the last checkpoint proves which standbys have everything, without asking others.
  const stop: Action = { kind: "stop", mode: "fast", ...limitOf(view, "handOver"), ...consumers };
  return act("handing-over", checkpointFirst(view), ...drainFirst(view), stop, { kind: "pledge", epoch });
}

/** The same. Null: it is not to be restarted. */
export function decideRestartInPlace(view: MemberView, { epoch }: Reign): Plan | null {
  if (!isToRestart(view, "in-place")) return null;
  return act("restarting", checkpointFirst(view), ...drainFirst(view), {
    kind: "restart-in-place",
    epoch,
    ...limitOf(view, "inPlace"),
    needsLease: needsLease(view.state),
  });
}
