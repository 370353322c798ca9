/** For the history: when the pause of writes at a change of the primary begins and ends, as the leader sees it. */

import { electionMsOf } from "../../cluster/failover/patience.ts";
import { downForMs } from "../../cluster/failover/write-pause.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import type { Reign } from "../../cluster/state.ts";
import { isWritable } from "../../cluster/status/writable.ts";
import type { ClusterView, WritableSeen } from "../cluster-view.ts";
import type { Lost } from "./judgement.ts";

/** Members of this feature level report `downMs`. */
const TELLS_DOWN_LEVEL = 6;

/** From the end of the primary's service until now. Null: nobody who is still there has seen that end. */
export function pausedBeforeMs(
  view: ClusterView,
  reign: Reign,
  { reason, detectionMs }: Lost,
): number | null {
  const primary = view.observations.get(reign.primaryId);
  if (primary === undefined) return null;
  const downMs = downForMs(primary, view.nowMs);
  if (reason !== "member-lost" && reason !== "member-gone") {
    // Its member has started since it last served. One of an older release never tells.
    const isUnseen =
      downMs === null && isAway(primary.status) && (primary.status.featureLevel ?? 0) >= TELLS_DOWN_LEVEL;
    return isUnseen ? null : Math.round(Math.max(downMs ?? 0, detectionMs));
  }
  const { timing } = view.state.spec;
  const electionMs = electionMsOf(timing);
  const silentMs = view.nowMs - primary.heardAtMs;
  // PostgreSQL may have outlived its member by days. Standbys notice the end of a stream within `suspectMs`.
  const unstreamedMs = view.nowMs - (view.streamedAtMs ?? Number.NEGATIVE_INFINITY) + timing.suspectMs;
  const sinceMs = Math.min(silentMs, unstreamedMs);
  // The judgement counts from this leader's election. Before that election nobody has looked, and the primary may have served.
  if (downMs === null && sinceMs > detectionMs + electionMs) return null;
  return Math.round(Math.max(downMs ?? 0, Math.min(sinceMs, detectionMs + electionMs)));
}

function isAway({ postgres: { kind } }: MemberStatus): boolean {
  return kind !== "primary" && kind !== "unknown" && kind !== "unresponsive";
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
