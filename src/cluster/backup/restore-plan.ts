/**
 * Chooses the timeline history and the backup for the target of a restore (`roadmap/0020-restores.md`). All
 * functions are pure.
 */
import type { TimelineId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import type { ClusterState, Lineage } from "../state.ts";
import { timelineOfWal } from "./archive.ts";
import type { Backup } from "./backup.ts";
import { givenUpTimeline, highestTimeline, historyOf, isOnHistory, replacedHistoryAt } from "./histories.ts";
import { RESTORED_LOSS, type RestoreExpectation, type RestoreTarget } from "./restore.ts";

/** A restore target together with its parsed time or LSN. */
export interface Aim extends RestoreTarget {
  readonly atMs?: number;
  readonly lsn?: Lsn;
}

/**
 * Returns what the cluster expects of a restore to a target, except for how far the WAL must reach.
 * @param named the timeline that the operator has chosen, which is used without any check.
 */
export function expectationOf(
  state: ClusterState,
  { atMs }: Aim,
  named: TimelineId | null,
): RestoreExpectation {
  const present = state.reign === null ? null : historyOf(state.reign);
  const replaced = atMs === undefined ? null : replacedHistoryAt(state, atMs);
  const found = named === null ? (replaced ?? present) : historyNamed(state, present, named);
  // The failover history is searched because it also lists the restores from before feature level 6.
  const restore = state.failovers?.find(
    (each) => named === null && each.loss === RESTORED_LOSS && each.atMs > (atMs ?? Infinity),
  );
  const givenUp = givenUpTimeline(state, found === present ? undefined : found?.timeline);
  return {
    takenTimeline: highestTimeline(state),
    ...(givenUp === null ? {} : { givenUpTimeline: givenUp }),
    ...(state.systemIdentifier === null ? {} : { systemIdentifier: state.systemIdentifier }),
    ...(found === null ? {} : { history: { timeline: found.timeline, ancestors: found.ancestors } }),
    ...(atMs === undefined ? {} : { atMs }),
    ...(restore === undefined ? {} : { replacedAtMs: restore.atMs }),
  };
}

function historyNamed(
  { replacedHistories = [] }: ClusterState,
  present: Lineage | null,
  timeline: TimelineId,
): Lineage {
  // Abandoned histories are searched first. If two timelines have the same number, the archive has the one
  // that this site wrote.
  const givenUp = replacedHistories.filter(({ givenUpTo }) => givenUpTo !== undefined);
  for (const history of [...givenUp, ...(present === null ? [] : [present]), ...replacedHistories]) {
    if (history.timeline === timeline) return history;
    const at = history.ancestors.findIndex((each) => each.timeline === timeline);
    if (at >= 0) return { timeline, ancestors: history.ancestors.slice(0, at) };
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
  { kind, atMs = Infinity, lsn = Infinity as Lsn }: Aim,
  history: Lineage | undefined,
  fromWal: string | null,
): Backup | null {
  const fitting = backups.filter(({ end, startWal, endedAtMs }) => {
    const position = end ?? { timeline: timelineOfWal(startWal), lsn: 0 as Lsn };
    return (
      endedAtMs <= atMs && position.lsn <= lsn && (history === undefined || isOnHistory(position, history))
    );
  });
  const oldest = kind === "name" ? fitting.find(({ startWal }) => startWal >= (fromWal ?? "")) : undefined;
  return oldest ?? fitting.at(-1) ?? null;
}
