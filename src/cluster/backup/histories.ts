/**
 * Which history was the cluster's at a moment? A failover continues the history before it. A restore, or a loss that an operator accepts,
 * replaces it: the moments since the fork are then only on the old timeline (`roadmap/0020-restores.md`).
 */
import type { TimelineId } from "../../base/ids.ts";
import type { Position } from "../../base/lsn.ts";
import type { Ancestor } from "../failover/timelines.ts";
import { restoreCommandOf } from "../parameters/parameters.ts";
import type { ClusterState, Lineage, Reign, ReplacedHistory } from "../state.ts";
import { timelineOfWal } from "./archive.ts";
import type { Backup } from "./backup.ts";

const REPLACED_MAX = 20;

/** Before its promotion a primary is on the timeline at which it was appointed, whose ancestors are not recorded. Null: there is no data yet. */
export function historyOf({ lineage, appointedAt }: Reign): Lineage | null {
  return lineage ?? (appointedAt === null ? null : { timeline: appointedAt.timeline, ancestors: [] });
}

/** The list after an appointment that replaces the history of `ended`. */
export function withReplaced(
  { replacedHistories = [] }: ClusterState,
  ended: Reign,
  untilMs: number,
): readonly ReplacedHistory[] {
  const history = historyOf(ended);
  if (history === null) return replacedHistories;
  return [...replacedHistories.slice(1 - REPLACED_MAX), { ...history, untilMs }];
}

/** The list after a site has given way without a handover. */
export function withGivenUp(state: ClusterState, ended: Reign, untilMs: number): readonly ReplacedHistory[] {
  const history = historyOf(ended);
  const { replacedHistories = [] } = state;
  if (history === null) return replacedHistories;
  const givenUp = { ...history, untilMs, givenUpTo: highestTimeline(state) };
  return [...replacedHistories.slice(1 - REPLACED_MAX), givenUp];
}

/**
 * Two sites that write at once number their timelines alike. So up to this number the archive of the one that gave way may have its own
 * files under the names of the other's, and no backup of such a timeline leads to a later one. Null: it has given up nothing.
 *
 * @param before only what was given up before this timeline counts.
 */
export function givenUpTimeline(
  { replacedHistories = [] }: Pick<ClusterState, "replacedHistories">,
  before = Number.POSITIVE_INFINITY,
): TimelineId | null {
  return replacedHistories.findLast(({ givenUpTo = before }) => givenUpTo < before)?.givenUpTo ?? null;
}

/** The backups whose recovery reads no file of a timeline up to `givenUp`. */
export function laterThan(
  givenUp: TimelineId | null | undefined,
  backups: readonly Backup[],
): readonly Backup[] {
  return givenUp == null ? backups : backups.filter(({ startWal }) => timelineOfWal(startWal) > givenUp);
}

/** The history that had this moment. Null: the present one. */
export function replacedHistoryAt(
  { replacedHistories = [] }: Pick<ClusterState, "replacedHistories">,
  atMs: number,
): ReplacedHistory | null {
  return replacedHistories.find(({ untilMs }) => atMs < untilMs) ?? null;
}

/** The parents of a timeline of the present history, or of a replaced one. Null: none are recorded. */
export function recordedAncestors(
  { reign, replacedHistories = [] }: Pick<ClusterState, "reign" | "replacedHistories">,
  timeline: TimelineId,
): readonly Ancestor[] | null {
  for (const history of [reign?.lineage, ...replacedHistories.toReversed()]) {
    if (history == null) continue;
    const at = [...history.ancestors, history].findIndex((each) => each.timeline === timeline);
    if (at > 0) return history.ancestors.slice(0, at);
  }
  return null;
}

/** The highest number that a primary of this cluster has taken for its timeline, or is about to take. */
export function highestTimeline({ reign, replacedHistories = [] }: ClusterState): TimelineId {
  const { takenTimeline: taken = 0, appointedAt, lineage } = reign ?? {};
  const present = lineage?.timeline ?? Math.max(appointedAt?.timeline ?? 0, taken) + 1;
  return Math.max(
    present,
    taken,
    ...replacedHistories.map((each) => each.givenUpTo ?? each.timeline),
  ) as TimelineId;
}

/** The part of the next reign, whose primary may never have heard of the timelines that others began, here or at the source. */
export function takenAtAppointment(state: ClusterState, at: Position | null): Pick<Reign, "takenTimeline"> {
  const followed = state.following?.history.timeline ?? 0;
  const takenTimeline = mayLeaveGap(state)
    ? highestSeen(state)
    : (Math.max(highestTimeline(state), followed) as TimelineId);
  return state.featureLevel >= 7 && at !== null && takenTimeline > at.timeline ? { takenTimeline } : {};
}

/** For a reign that loses `appointedAt`: `highestTimeline` still counts its promotion, which nobody has recorded. */
export function takenWithoutPosition(
  { featureLevel }: ClusterState,
  { lineage, appointedAt, takenTimeline }: Reign,
): Pick<Reign, "takenTimeline"> {
  if (featureLevel < 7 || lineage !== null || appointedAt === null) return {};
  return { takenTimeline: Math.max(appointedAt.timeline, takenTimeline ?? 0) as TimelineId };
}

/** The archive gets a file for a skipped number only from a primary that archives alone, and can ask it first (`agent/backup/timeline-gaps.ts`). */
function mayLeaveGap({ spec }: ClusterState): boolean {
  const mode = spec.postgres?.parameters?.cluster?.["archive_mode"]?.toLowerCase() ?? "off";
  return mode === "always" || (!/^(off|false|no|0)$/.test(mode) && restoreCommandOf(spec) === "");
}

/** As `highestTimeline`, without a promotion that nobody has seen. An archive that refuses a number says so, and a gap is silent. */
function highestSeen(state: ClusterState): TimelineId {
  const { reign } = state;
  return highestTimeline({
    ...state,
    reign: reign === null ? null : { ...reign, lineage: historyOf(reign) },
  });
}

/** Of a promotion: the archive may have files of these numbers, so the new timeline takes none of them. */
export function timelinesToSkip(state: ClusterState, reign: Reign): Pick<Reign, "takenTimeline"> {
  const takenTimeline = reign.takenTimeline ?? givenUpTimeline(state);
  return takenTimeline !== null && takenTimeline > (reign.appointedAt?.timeline ?? 0)
    ? { takenTimeline }
    : {};
}

/** Whether all WAL up to this position is part of the history. Where its ancestors are not recorded, an earlier timeline may be one. */
export function isOnHistory({ timeline, lsn }: Position, history: Lineage): boolean {
  if (timeline === history.timeline) return true;
  if (history.ancestors.length === 0) return timeline < history.timeline;
  const at = history.ancestors.findIndex((each) => each.timeline === timeline);
  return at >= 0 && history.ancestors.slice(at).every(({ endLsn }) => lsn <= endLsn);
}
