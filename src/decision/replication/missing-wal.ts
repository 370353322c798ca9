import { formatLsn } from "../../base/lsn.ts";
import { restoreCommandOf } from "../../cluster/parameters/parameters.ts";
import type { Reign } from "../../cluster/state.ts";
import type { MemberView, WalReach } from "../member-view.ts";
import type { Action } from "../plan.ts";
import { CLONE_REASONS } from "./clone-reasons.ts";

/** WAL that a standby needs, and the primary no longer has. */
export interface Lack {
  readonly why: string;
  /** Null: it is not known what is missing. */
  readonly wal: Pick<WalReach, "untilLsn" | "primaryFromLsn"> | null;
}

/** Null: nothing is gone, as far as is known. Removed WAL never comes back. */
export function whatIsGone({ walReach, isRefusedWal = false }: MemberView, reign: Reign): Lack | null {
  if (isRefusedWal)
    return { why: "the primary accepts its connections, but no longer has the WAL that it needs", wal: null };
  if (walReach == null || walReach.epoch !== reign.epoch) return null;
  const { untilLsn, primaryFromLsn } = walReach;
  if (untilLsn >= primaryFromLsn) return null;
  const why = `${CLONE_REASONS.walGone} ${formatLsn(untilLsn)} on, which the primary no longer has`;
  return { why, wal: walReach };
}

/** How the archive can help: a primary removes only what is archived. Null: it cannot. */
export function fetchOf(view: MemberView, { epoch, lineage }: Reign, { wal }: Lack): Action | null {
  const restoreCommand = restoreCommandOf(view.state.spec);
  const isPledged = view.promises.pledgedEpoch >= epoch;
  if (restoreCommand === "" || view.isArchiveOfNoHelp === true || isPledged) return null;
  if (wal === null || lineage === null) return null;
  const range = { fromLsn: wal.untilLsn, toLsn: wal.primaryFromLsn };
  const { timeline, ancestors } = lineage;
  return { kind: "fetch-wal", epoch, restoreCommand, timeline, ancestors, ...range };
}
