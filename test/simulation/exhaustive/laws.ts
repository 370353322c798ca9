/** The laws that hold in every state. They look at the servers' WAL and at what clients were told, and trust no decision. */
import { failoverRecordOf } from "../../../src/cluster/failover/failover-history.ts";
import type { ClusterState } from "../../../src/cluster/state.ts";
import { memoized } from "./canonical.ts";
import { brokenOfferLawOf } from "./offers.ts";
import { acknowledgedBy, isNamed, replayableEnd, type Server, type WalRecord } from "./postgres.ts";
import { type Clients, latestOf, nameOf, primaryOf, reignOf, type World } from "./world.ts";

function commonLength(one: readonly WalRecord[], other: readonly WalRecord[]): number {
  const firstDifference = one.findIndex((record, at) => record !== other[at]);
  return firstDifference === -1 ? one.length : firstDifference;
}

const isPrefix = (short: readonly WalRecord[], long: readonly WalRecord[]): boolean =>
  commonLength(short, long) === short.length;

export const afterAcknowledging = memoized((clients: Clients, primary: Server): Clients => {
  const acknowledged = acknowledgedBy(primary);
  const isGivenUp = (primary.promotion?.epoch ?? 0) < clients.firstEpoch;
  if (isGivenUp || isPrefix(acknowledged, clients.acknowledged)) return clients;
  return isPrefix(clients.acknowledged, acknowledged)
    ? { ...clients, acknowledged }
    : { ...clients, contradictedBy: primary.self };
});

/** An accepted loss gives up only the commits that the successor lacks. */
export const afterAcceptedLoss = memoized((clients: Clients, successor: Server, epoch: number): Clients => {
  const replayable = successor.records.slice(0, replayableEnd(successor));
  const acknowledged = clients.acknowledged.slice(0, commonLength(clients.acknowledged, replayable));
  return { ...clients, acknowledged, firstEpoch: epoch };
});

const judge = memoized(
  (state: ClusterState, primary: Server, { acknowledged, contradictedBy }: Clients): string | null => {
    if (contradictedBy !== null)
      return `two histories are acknowledged: ${nameOf(contradictedBy)} has acknowledged the second`;
    if (isPrefix(acknowledged, primary.records)) return null;
    const { epoch } = reignOf(state);
    const loss = failoverRecordOf(state, epoch)?.loss;
    const report = loss == null ? "the history reports no loss" : `nobody has accepted that (${loss})`;
    return `${nameOf(primary.self)}, the primary of epoch ${epoch}, lacks an acknowledged commit, and ${report}`;
  },
);

/** A false confirmation loses a commit only in the next failover, which few searches reach. So it is a broken law by itself. */
const judgeConfirmation = memoized((primary: Server, standby: Server): string | null => {
  const sender = primary.senders.find((each) => each.standby === standby.self && each.isConnected);
  if (sender === undefined || !isNamed(standby.self, sender.rule)) return null;
  return isPrefix(primary.records.slice(0, sender.flushed), standby.records)
    ? null
    : `${nameOf(standby.self)} confirms WAL of ${nameOf(primary.self)} that it lacks`;
});

/**
 * Returns the law that this world breaks, or null:
 * - Two histories are never both acknowledged (F2, F5).
 * - The newest epoch's primary has every acknowledged commit (F1). That is checked from its appointment on, so it holds when it is writable.
 * - The only exception is a loss that an operator has accepted and that the history reports (F11).
 * - A synchronous standby has all WAL that it confirms to the newest epoch's primary (F28).
 * - No offered loss gives up a commit that it could keep (F36).
 */
export function brokenLawOf(world: World): string | null {
  const state = latestOf(world);
  const primary = world.hosts[primaryOf(state)]?.server as Server;
  let brokenLaw = judge(state, primary, world.clients);
  for (const { server } of world.hosts) brokenLaw ??= judgeConfirmation(primary, server);
  return brokenLaw ?? brokenOfferLawOf(world);
}
