/**
 * What can go wrong in the small world. A new kind of fault joins `HOST_FAULTS`, or `MISHAPS` in `postgres.ts` if it happens during an action.
 * A fault that lasts also needs a field of the server, the step that ends it (`serverMoves`), and its effect on the status. Every search with
 * faults of any kind gets the new one.
 */
import type { ClusterState } from "../../../src/cluster/state.ts";
import { NEW_WATCH } from "./member.ts";
import * as postgres from "./postgres.ts";
import type { Host } from "./world.ts";

/** What a fault may depend on besides its host. */
interface Surroundings {
  /** The server to which the host's WAL receiver is connected. */
  readonly source: postgres.Server | null;
  readonly oldestState: ClusterState;
}

interface HostFault {
  /** Follows the host's name in the trace. */
  readonly text: string;
  /** Returns the host after the fault. Null if the fault cannot happen to it now. */
  readonly strike: (host: Host, surroundings: Surroundings) => Host | null;
}

function onServer(
  text: string,
  strike: (server: postgres.Server, source: postgres.Server | null) => postgres.Server | null,
): HostFault {
  return {
    text,
    strike: (host, { source }) => {
      const server = strike(host.server, source);
      return server && { ...host, server };
    },
  };
}

export const HOST_FAULTS = {
  // The member's copy of the cluster state is not synced, so it may act on old entries again.
  powerCut: {
    text: "loses power",
    strike: (host, { oldestState }) => ({
      ...host,
      server: postgres.stopped(host.server),
      watch: NEW_WATCH,
      known: oldestState,
    }),
  },
  memberRestart: { text: "has its member restarted", strike: (host) => ({ ...host, watch: NEW_WATCH }) },
  cleanStop: onServer("begins a clean shutdown", (server) =>
    server.mode === "primary" ? postgres.beginShutdown(server) : null,
  ),
  unresponsiveServer: onServer("ceases to answer its member", (server) =>
    postgres.answersQueries(server) ? { ...server, isUnresponsive: true } : null,
  ),
  cutStream: onServer(
    "loses its stream",
    (server, source) => source && { ...server, receiver: null, isCutOff: true },
  ),
  laggingReplay: onServer("receives a record, and does not replay it yet", (server, source) =>
    source === null || postgres.canReplay(server) ? null : postgres.receive(server, source),
  ),
  emptyTimeline: onServer(
    "switches its timeline, and has no record of it yet",
    (server, source) => source && postgres.switchTimeline(server, source),
  ),
  damagedWal: onServer("has the next record to replay damaged", (server) =>
    postgres.canReplay(server) && !server.isReplayingOwnWal
      ? { ...server, damagedAt: server.replayed }
      : null,
  ),
} satisfies Readonly<Record<string, HostFault>>;

/** `steps.ts` plays these, because they concern a member's plan or the leader. */
const OTHER_FAULTS = ["interruptedPlan", "delayedStatus", "switchover", "acceptedLoss"] as const;

export type FaultName = keyof typeof HOST_FAULTS | postgres.Mishap | (typeof OTHER_FAULTS)[number];

export const ALL_FAULTS = [
  ...Object.keys(HOST_FAULTS),
  ...Object.keys(postgres.MISHAPS),
  ...OTHER_FAULTS,
] as readonly FaultName[];
