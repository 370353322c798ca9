/** What is done about a server that runs and refuses new sessions (`cluster/refusal.ts`). */
import type { MemberId } from "../base/ids.ts";
import { isCuredByRestart, type LastingRefusal, REFUSAL_MS_MAX } from "../cluster/refusal.ts";
import type { ClusterView } from "./cluster-view.ts";
import type { MemberView } from "./member-view.ts";
import { act, type Plan } from "./plan.ts";

/** Its shutdown may need what it has lost. */
const SICK_STOP_MS_MAX = 3_000;

/** A standby is stopped, and the next turn starts it. Null: a restart would not help. A primary is the leader's decision. */
export function decideSickStandby({ state, selfId, refusal, hasStandbySignal }: MemberView): Plan | null {
  const isAppointed = state.reign?.primaryId === selfId && state.reign.fence === null;
  if (refusal == null || isAppointed || !hasStandbySignal) return null;
  if (!isCuredByRestart(refusal) || refusal.forMs < REFUSAL_MS_MAX) return null;
  const stop = { kind: "stop", mode: "fast", withinMs: SICK_STOP_MS_MAX } as const;
  return { ...act("restarting-sick", stop), detail: refusal.why };
}

/** WAL that makes sessions fail has reached a standby by then. */
const SPREAD_MS = 2_000;

/** The standby has let a new session in well after the primary began to refuse them. So it would not inherit that refusal. */
export function isSpared(
  view: ClusterView,
  primaryId: MemberId,
  refusal: LastingRefusal,
  id: MemberId,
): boolean {
  const [primary, standby] = [view.observations.get(primaryId), view.observations.get(id)];
  const admittedAgoMs = standby?.status.checks?.admittedAgoMs;
  if (primary === undefined || standby === undefined || admittedAgoMs === undefined) return false;
  return standby.statusAtMs - admittedAgoMs >= primary.statusAtMs - refusal.forMs + SPREAD_MS;
}
