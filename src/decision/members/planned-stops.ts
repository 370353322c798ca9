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

/** How long a standby may write a restartpoint. Without one it would have to replay more WAL after its start. */
export const STANDBY_STOP_MS_MAX = 20_000;
/** If a clean shutdown takes longer than this, the switchover becomes an ordinary failover. */
const HAND_OVER_MS_MAX = 3_000;
/** If a clean shutdown takes longer than this, the primary is not restarted in place, and a failover follows. */
const IN_PLACE_STOP_MS_MAX = 5_000;
/** How long the checkpoint before a primary's shutdown may take. It accepts writes meanwhile. */
export const PRIMARY_CHECKPOINT_MS_MAX = 120_000;
const STANDBY_CHECKPOINT_MS_MAX = 30_000;
/** For whatever is asked of a server that does not answer its member. */
const SICK_MS_MAX = 3_000;

/** Makes the shutdown short. The shutdown follows also if it fails, or takes too long. */
export function checkpointFirst({ postgres }: Pick<MemberView, "postgres">): Action {
  const limitMs = postgres.kind === "primary" ? PRIMARY_CHECKPOINT_MS_MAX : STANDBY_CHECKPOINT_MS_MAX;
  return { kind: "checkpoint", attemptMs: isOpen(postgres) ? limitMs : SICK_MS_MAX };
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
    { kind: "stop", mode: "fast", withinMs: STANDBY_STOP_MS_MAX },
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
  // With the pledge the last checkpoint proves which standbys have everything, without asking others.
  const stop: Action = { kind: "stop", mode: "fast", withinMs: HAND_OVER_MS_MAX };
  return act("handing-over", checkpointFirst(view), ...drainFirst(view), stop, { kind: "pledge", epoch });
}

/** The same. Null: it is not to be restarted. */
export function decideRestartInPlace(view: MemberView, { epoch }: Reign): Plan | null {
  if (!isToRestart(view, "in-place")) return null;
  return act("restarting", checkpointFirst(view), ...drainFirst(view), {
    kind: "restart-in-place",
    epoch,
    withinMs: IN_PLACE_STOP_MS_MAX,
    needsLease: needsLease(view.state),
  });
}
