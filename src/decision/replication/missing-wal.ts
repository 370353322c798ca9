/**
 * Determines whether a standby needs WAL that the primary has removed, and whether the archive can supply
 * that WAL.
 */
import { formatLsn, type Lsn } from "../../base/lsn.ts";
import { restoreCommandOf } from "../../cluster/parameters/parameters.ts";
import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import type { MemberView, WalGapEvidence } from "../member-view.ts";
import type { Action } from "../plan.ts";
import { switchPointOf } from "../safety/lineage.ts";
import { CLONE_REASONS } from "./clone-reasons.ts";

/** WAL that a standby needs and that the primary no longer has. */
export interface MissingWal {
  readonly why: string;
  /**
   * The missing range, from the end of the standby's WAL to the primary's oldest WAL. Null if the range is
   * unknown.
   */
  readonly wal: Pick<WalGapEvidence, "untilLsn" | "primaryFromLsn"> | null;
}

/**
 * Returns the WAL that this standby needs and the primary has removed, or null if no WAL is known to be
 * missing. Waiting does not help, because removed WAL never comes back.
 */
export function missingWalOf(
  { walReach, postgres, isRefusedWal = false }: MemberView,
  reign: EpochState,
): MissingWal | null {
  // A known range goes before the refusals that it causes, because the archive can supply only a known range.
  if (walReach?.epoch === reign.epoch) {
    // What the standby's files have after the end of its timeline, such as a torn record, is of no use.
    const switchPoint = postgres.kind === "standby" ? switchPointOf(reign, postgres.timeline) : null;
    const untilLsn = Math.min(walReach.untilLsn, switchPoint?.lsn ?? Infinity) as Lsn;
    const why = `${CLONE_REASONS.walGone} ${formatLsn(untilLsn)} on, which the primary no longer has`;
    if (untilLsn < walReach.primaryFromLsn) return { why, wal: { ...walReach, untilLsn } };
  }
  return isRefusedWal
    ? { why: "the primary accepts its connections, but no longer has the WAL that it needs", wal: null }
    : null;
}

/**
 * Returns the action that fetches the missing WAL from the archive, or null if the archive cannot help. The
 * archive should have that WAL, because a primary removes only archived segments.
 */
export function archiveFetchOf(
  view: MemberView,
  { epoch, lineage }: EpochState,
  { wal }: MissingWal,
): Action | null {
  const restoreCommand = restoreCommandOf(view.state.spec);
  const isPledged = view.promises.pledgedEpoch >= epoch;
  if (restoreCommand === "" || view.isArchiveOfNoHelp === true || isPledged) return null;
  if (wal === null || lineage === null) return null;
  const range = { fromLsn: wal.untilLsn, toLsn: wal.primaryFromLsn };
  const { timeline, ancestors } = lineage;
  return { kind: "fetch-wal", epoch, restoreCommand, timeline, ancestors, ...range };
}
