/** The law of the loss that an operator is offered (F36). Like the other laws, it compares the servers' WAL with what clients were told. */
import { whyMemberDataUnknown } from "../../../src/cluster/failover/known-data.ts";
import type { MemberStatus } from "../../../src/cluster/observation.ts";
import { epochOfTimeline } from "../../../src/cluster/safety/timelines.ts";
import type { ClusterState } from "../../../src/cluster/state.ts";
import { chooseSuccessor } from "../../../src/decision/failover/choose-successor.ts";
import { memoized } from "./canonical.ts";
import { subsetsOf, viewOf } from "./leader.ts";
import { replayableEnd, type Server } from "./postgres.ts";
import { endOf, statusOf } from "./status.ts";
import { type Clients, type Host, latestOf, nameOf, numberOf, reignOf, type World } from "./world.ts";

/** Returns the offer of each leader that hears some of the members, with those of them whose data is known. */
const offersOf = memoized((state: ClusterState, ...statuses: MemberStatus[]) =>
  subsetsOf(statuses).flatMap((heard) => {
    const view = viewOf(state, heard);
    const succession = chooseSuccessor(view, reignOf(state));
    if (!("offer" in succession) || succession.offer === null) return [];
    const known = [...view.observations.keys()].filter((id) => whyMemberDataUnknown(view, id) === null);
    const named = succession.offer.alternatives.map(({ memberId, wal }) => ({
      number: numberOf(memberId),
      wal,
    }));
    return { offered: numberOf(succession.offer.memberId), known: known.map(numberOf), named };
  }),
);

const hasEveryCommit = memoized(
  ({ acknowledged }: Clients, server: Server): boolean =>
    server.mode !== "witness" &&
    replayableEnd(server) >= acknowledged.length &&
    acknowledged.every((record, at) => record === server.records[at]),
);

/** Returns the only word with which a member that has more than the offered one may be named, or null if it had to be offered. */
function excuseOf({ server, promises }: Host, state: ClusterState): string | null {
  const hasPledged =
    promises.pledgedEpoch >= reignOf(state).epoch &&
    server.mode === "standby" &&
    server.receiver === null &&
    !server.isReplayingOwnWal &&
    !server.isUnresponsive;
  if (!hasPledged) return "unread";
  const isRecordWrong =
    epochOfTimeline(promises, endOf(server).timeline) < (server.records.at(-1)?.epoch ?? 0);
  if (isRecordWrong) return "undecided";
  return state.members[server.self]?.tags.isNoFailover ? "more" : null;
}

/** If a member that the leader hears has every acknowledged commit, the offered one has them too, or the offer says why not. */
export function brokenOfferLawOf(world: World): string | null {
  const state = latestOf(world);
  if (reignOf(state).fence === null) return null;
  const isComplete = world.hosts.map(({ server }) => hasEveryCommit(world.clients, server));
  if (isComplete.every(Boolean)) return null;
  for (const { offered, known, named } of offersOf(state, ...world.hosts.map((host) => statusOf(host)))) {
    if (isComplete[offered]) continue;
    for (const number of known.filter((each) => isComplete[each])) {
      const wal = named.find((each) => each.number === number)?.wal;
      if (wal !== excuseOf(world.hosts[number] as Host, state))
        return `${nameOf(offered)} is offered, but only ${nameOf(number)} has every acknowledged commit, and the offer calls it ${wal ?? "nothing"}`;
    }
  }
  return null;
}
