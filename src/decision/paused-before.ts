/** For the history: when the pause of writes at a change of the primary begins and ends, as the leader sees it. */
import type { Reign } from "../cluster/state.ts";
import { isWritable } from "../cluster/writable.ts";
import { downForMs } from "../cluster/write-pause.ts";
import type { ClusterView, WritableSeen } from "./cluster-view.ts";
import type { Lost } from "./suspicion.ts";

/** From the end of the primary's service until now. */
export function pausedBeforeMs(view: ClusterView, reign: Reign, { reason, detectionMs }: Lost): number {
  const primary = view.observations.get(reign.primaryId);
  const downMs = downForMs(primary, view.nowMs) ?? 0;
  if (reason !== "member-lost" && reason !== "member-gone") return Math.round(Math.max(downMs, detectionMs));
  const { electionMsMax, suspectMs } = view.state.spec.timing;
  // The judgement counts from this leader's election, but clients have waited for that, too.
  const silentMs = Math.min(
    view.nowMs - (primary?.heardAtMs ?? view.nowMs - detectionMs),
    detectionMs + electionMsMax,
  );
  // PostgreSQL may have outlived its member by days. Standbys notice the end of a stream within `suspectMs`.
  const unstreamedMs = view.nowMs - (view.streamedAtMs ?? Number.NEGATIVE_INFINITY) + suspectMs;
  return Math.round(Math.max(downMs, Math.min(silentMs, unstreamedMs)));
}

/** The end of the pause is noted at once: its entry in the log waits behind more urgent ones. */
export function seeWritable(
  before: WritableSeen | null,
  { state, observations }: Pick<ClusterView, "state" | "observations">,
  nowMs: number,
): WritableSeen | null {
  const { reign } = state;
  if (reign === null || before?.epoch === reign.epoch) return before;
  const status = observations.get(reign.primaryId)?.status;
  const isOpen =
    status?.promises.walEpoch === reign.epoch && isWritable(state, reign.primaryId, status.postgres);
  return isOpen ? { epoch: reign.epoch, atMs: nowMs } : null;
}
