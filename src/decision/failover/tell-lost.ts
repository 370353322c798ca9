/**
 * Adds to the record of a failover or switchover which unlogged tables it emptied and which replication slots
 * it lost. That happens once the new primary accepts writes.
 */

import type { Epoch } from "../../base/ids.ts";
import { hasPhase, recordOf } from "../../cluster/failover/failover-history.ts";
import type { Observation } from "../../cluster/observation.ts";
import { isMemberSlot, wantsLogicalSlots } from "../../cluster/replication/logical-slots.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { type ClusterDecision, propose } from "../cluster-decision.ts";
import type { ClusterView, PrimarySeen } from "../cluster-view.ts";
import { lookedFacts } from "./price-look.ts";

/**
 * The losses are recorded only within this time after the new primary became writable. A later check would
 * count tables and slots that were created or dropped since.
 */
const LATE_MS = 60_000;

/** Updates the list of the last statuses of the present primary and of the one before it, newest first. */
export function seePrimary(
  seen: readonly PrimarySeen[],
  state: ClusterState,
  observations: ReadonlyMap<string, Observation>,
): readonly PrimarySeen[] {
  const { reign } = state;
  const status = reign?.fence === null ? observations.get(reign.primaryId)?.status : undefined;
  if (reign === null || status?.postgres.kind !== "primary" || status === seen[0]?.status) return seen;
  // A member that has just started has not read its slots yet, so its earlier status is retained.
  if (status.logical === undefined && wantsLogicalSlots(state)) return seen;
  return [{ epoch: reign.epoch, status }, ...seen.filter(({ epoch }) => epoch !== reign.epoch).slice(0, 1)];
}

/**
 * Returns the key of the impact check that the failover history needs now, or null if it needs none. A check
 * that got no answer is repeated once its result is too old.
 */
export function historyLookKey(view: ClusterView): string | null {
  const key = untoldKey(view);
  return key !== null && lookedFacts(view, key) === null ? key : null;
}

/**
 * Returns the key of the impact check for the present epoch if that epoch's losses should be recorded and are
 * not yet. Returns null otherwise.
 */
function untoldKey({ state, nowWallMs }: ClusterView): string | null {
  const { reign, featureLevel } = state;
  // A primary that kept running through a recovery of its Raft group was not restarted, so it has lost
  // nothing.
  if (reign?.fence !== null || featureLevel < 7 || reign.renumbered?.at(-1)?.to === reign.epoch) return null;
  const record = recordOf(state, reign.epoch);
  const writable = record?.phases.find(({ phase }) => phase === "writable");
  if (record === undefined || writable === undefined || record.lost !== undefined) return null;
  return Math.abs(nowWallMs - record.atMs - writable.afterMs) < LATE_MS ? `history ${reign.epoch}` : null;
}

/**
 * Proposes to record the losses of the last change of primary. Returns null if there is nothing to record, or
 * if the new primary has not answered yet.
 */
export function decideLost(view: ClusterView): ClusterDecision | null {
  const [key, { reign }] = [untoldKey(view), view.state];
  const facts = key === null ? null : lookedFacts(view, key);
  const present = reign === null ? undefined : facts?.users[reign.primaryId]?.slots;
  if (reign === null || facts?.unlogged == null || present === undefined) return null;
  const { count, first, unreadDatabases } = facts.unlogged;
  const slots = slotsBefore(view, reign.epoch)?.filter((slot) => !present.some(({ name }) => name === slot));
  const lost = { emptied: { count, first, unreadDatabases }, slots: slots ?? null };
  return propose({ kind: "record-lost", epoch: reign.epoch, lost }, "history-told");
}

/**
 * Returns the logical slots and the unused slots of the last earlier primary that accepted writes. Returns
 * null if this member has no status of that primary.
 */
function slotsBefore({ state, primariesSeen = [] }: ClusterView, epoch: Epoch): readonly string[] | null {
  const seen = primariesSeen.find((each) => each.epoch < epoch);
  if (seen === undefined) return null;
  const between = (state.failovers ?? []).filter(
    ({ nextEpoch }) => nextEpoch !== null && nextEpoch > seen.epoch && nextEpoch < epoch,
  );
  if (between.some((record) => hasPhase(record, "writable"))) return null;
  const { logical, idleSlots = [] } = seen.status;
  const usable = (logical?.slots ?? []).filter(({ isLost }) => !isLost);
  return [...new Set([...usable, ...idleSlots].map(({ name }) => name))].filter(
    (name) => !isMemberSlot(name),
  );
}
