/**
 * Chooses the timeline history and the backup for the target of a restore (`roadmap/0020-restores.md`). All
 * functions are pure.
 */
import type { TimelineId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import type { TimelineLineage } from "../safety/epoch-state.ts";
import type { ClusterState } from "../state.ts";
import { timelineOfWal } from "./archive.ts";
import type { Backup } from "./backup.ts";
import {
  highestAbandonedTimeline,
  highestTimeline,
  historyOf,
  isOnHistory,
  replacedHistoryAt,
} from "./histories.ts";
import { RESTORE_LOSS_TEXT, type RestoreExpectation, type RestoreTarget } from "./restore.ts";

/** A restore target together with its parsed time or LSN. */
export interface ParsedTarget extends RestoreTarget {
  readonly atMs?: number;
  readonly lsn?: Lsn;
}

/**
 * Returns what the cluster expects of a restore to a target, except for how far the WAL must reach.
 * @param namedTimeline the timeline that the operator has chosen, which is used without any check.
 */
export function restoreExpectationOf(
  state: ClusterState,
  { atMs }: ParsedTarget,
  namedTimeline: TimelineId | null,
): RestoreExpectation {
  const currentHistory = state.reign === null ? null : historyOf(state.reign);
  const replacedHistory = atMs === undefined ? null : replacedHistoryAt(state, atMs);
  const targetHistory =
    namedTimeline === null
      ? (replacedHistory ?? currentHistory)
      : historyOfTimeline(state, currentHistory, namedTimeline);
  // The failover history is searched because it also lists restores that were stored without a replaced
  // history.
  const laterRestore = state.failovers?.find(
    (each) => namedTimeline === null && each.loss === RESTORE_LOSS_TEXT && each.atMs > (atMs ?? Infinity),
  );
  const abandonedTimeline = highestAbandonedTimeline(
    state,
    targetHistory === currentHistory ? undefined : targetHistory?.timeline,
  );
  return {
    takenTimeline: highestTimeline(state),
    ...(abandonedTimeline === null ? {} : { givenUpTimeline: abandonedTimeline }),
    ...(state.systemIdentifier === null ? {} : { systemIdentifier: state.systemIdentifier }),
    ...(targetHistory === null
      ? {}
      : { history: { timeline: targetHistory.timeline, ancestors: targetHistory.ancestors } }),
    ...(atMs === undefined ? {} : { atMs }),
    ...(laterRestore === undefined ? {} : { replacedAtMs: laterRestore.atMs }),
  };
}

function historyOfTimeline(
  { replacedHistories = [] }: ClusterState,
  currentHistory: TimelineLineage | null,
  timeline: TimelineId,
): TimelineLineage {
  // Abandoned histories are searched first. If two timelines have the same number, the archive has the one
  // that this site wrote.
  const abandonedHistories = replacedHistories.filter(({ givenUpTo }) => givenUpTo !== undefined);
  for (const history of [
    ...abandonedHistories,
    ...(currentHistory === null ? [] : [currentHistory]),
    ...replacedHistories,
  ]) {
    if (history.timeline === timeline) return history;
    const index = history.ancestors.findIndex((each) => each.timeline === timeline);
    if (index >= 0) return { timeline, ancestors: history.ancestors.slice(0, index) };
  }
  return { timeline, ancestors: [] };
}

/**
 * Chooses the newest backup on `history` that finished before the target. The time of a named restore point
 * is unknown, so for such a target the oldest backup after which the archive has no gap is chosen.
 *
 * @param backups oldest first.
 * @param fromWal the file from which the archive has no gap, as in `ArchiveStatus`.
 * @returns null if no backup fits.
 */
export function chooseBackup(
  backups: readonly Backup[],
  { kind, atMs = Infinity, lsn = Infinity as Lsn }: ParsedTarget,
  history: TimelineLineage | undefined,
  fromWal: string | null,
): Backup | null {
  const candidates = backups.filter(({ end, startWal, endedAtMs }) => {
    const position = end ?? { timeline: timelineOfWal(startWal), lsn: 0 as Lsn };
    return (
      endedAtMs <= atMs && position.lsn <= lsn && (history === undefined || isOnHistory(position, history))
    );
  });
  const oldestWithoutGap =
    kind === "name" ? candidates.find(({ startWal }) => startWal >= (fromWal ?? "")) : undefined;
  return oldestWithoutGap ?? candidates.at(-1) ?? null;
}
