/** The ports of one member of a healthy cluster in which nothing happens. Each call is counted. */

import type { Consensus } from "../../src/cluster/consensus.ts";
import { REPLICATION_ROLE } from "../../src/cluster/hba/hba-own.ts";
import type { MemberStatus } from "../../src/cluster/observation.ts";
import type { ChangeIndicators } from "../../src/cluster/probed-server.ts";
import type { ObservedCatalog } from "../../src/cluster/roles/catalog.ts";
import { NEW_CLUSTER_CACHE, NEW_CLUSTER_SPEC } from "../../src/cluster/spec/spec.ts";
import { powerfulRolesWithMemberships } from "../../src/decision/roles/powerful-roles.ts";
import type { MemberPostgres } from "../../src/host/local-postgres.ts";
import type { SupervisorLink } from "../../src/host/supervisor-link.ts";
import type { SupervisorReport } from "../../src/supervisor/socket/protocol.ts";
import type { CountingClock } from "./counting-clock.ts";
import {
  clusterState,
  clusterView,
  id,
  lsn,
  member,
  primary,
  promises,
  standby,
  timeline,
} from "./situation.ts";
import { CONSISTENT_DATA, EMPTY_REPORT, RUNNING_POSTMASTER } from "./supervisor-report.ts";

/** m1 is primary, and m2 leads. */
const CATALOG: ObservedCatalog = {
  now: "2027-01-01T00:00:00.000Z",
  major: 18,
  roles: new Map(),
  databases: new Map(),
};
export const STATE = clusterState({
  spec: { ...NEW_CLUSTER_SPEC, cache: NEW_CLUSTER_CACHE },
  powerfulRoles: powerfulRolesWithMemberships(CATALOG),
  // Without names of hosts, which a program would be started for.
  members: [1, 2, 3].map((n) =>
    member(`m${n}`, { peerAddress: `127.0.0.${n}:8009`, postgresAddress: `127.0.0.${n}:5432` }),
  ),
});
const STANDBY_SEEN = standby({ walReceiver: { upstream: "127.0.0.1:5432", status: "streaming" } });
const PRIMARY_SEEN = primary(1, ["m2", "m3"]);
const { observations: OBSERVED } = clusterView(STATE, {
  m1: { postgres: PRIMARY_SEEN },
  m2: { postgres: STANDBY_SEEN },
  m3: { postgres: STANDBY_SEEN },
});

const SIGNS: ChangeIndicators = {
  wal: "",
  files: "",
  settings: "",
  isFlushOwed: false,
  isLoginTried: false,
  archives: false,
};

/** A port that counts each call. What has no answer here is answered with nothing. */
function counted<Port>(clock: CountingClock, port: string, answers: Record<string, unknown>): Port {
  const call = (name: string) => async () => {
    clock.count(`${port} ${name}`);
    return answers[name];
  };
  return new Proxy({}, { get: (_, name) => (name === "signs" ? SIGNS : call(String(name))) }) as Port;
}

export function consensusOf(name: string, clock: CountingClock): Consensus {
  const listeners = new Set<(isNews: boolean) => void>();
  const voters = STATE.members.map((each) => each.id);
  const consensus = {
    state: STATE,
    appliedIndex: 1,
    raft: {
      role: name === "m2" ? "leader" : "follower",
      term: 1,
      leaderId: id("m2"),
      leadingSinceMs: name === "m2" ? 0 : null,
      isReady: true,
      commitIndex: 1,
      voterIds: voters,
      config: { voters, outgoing: [], learners: [], learnersNext: [] },
      followers: voters.map((each) => ({ id: each, matchIndex: 1, isActive: true, isCaughtUp: true })),
    },
    get observations() {
      const times = { heardAtMs: clock.nowMs(), statusAtMs: clock.nowMs() };
      return new Map([...OBSERVED].map(([each, seen]) => [each, { ...seen, ...times }]));
    },
    onChange: (listener: (isNews: boolean) => void) => {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
    publish: (_: MemberStatus) => {
      clock.count("statuses");
      for (const listener of listeners) listener(false);
    },
    propose: async () => {
      clock.count("proposals");
      return { kind: "not-proposed", reason: "at rest" };
    },
  };
  return consensus as unknown as Consensus;
}

export function postgresOf(name: string, clock: CountingClock): MemberPostgres {
  const { synchronous, ancestors, ...seen } = PRIMARY_SEEN;
  const look: SupervisorReport = {
    ...EMPTY_REPORT,
    cancelHold: { isLoaded: true },
    dataDirectory: {
      ...CONSISTENT_DATA,
      clusterId: STATE.clusterId,
      systemIdentifier: seen.systemIdentifier,
      timeline: timeline(2),
      checkpointLsn: lsn(60),
      state: name === "m1" ? "in production" : "in archive recovery",
    },
    postmaster: RUNNING_POSTMASTER,
    promises: promises(),
    settingsHash: "",
    ancestors,
    ancestorsOf: timeline(2),
    hasStandbySignal: name !== "m1",
  };
  const standbys = seen.standbys.map((each, pid) => ({
    ...each,
    pid,
    role: REPLICATION_ROLE,
    get replied() {
      return String(clock.nowMs());
    },
  }));
  const asPrimary = { ...seen, standbys, synchronousStandbyNames: synchronous.names, waitingCommits: [] };
  const young = { database: "postgres", age: 1 };
  const supervisor = {
    request: async ({ kind }: { readonly kind: string }) => {
      clock.count(`supervisor ${kind}`);
      return { ok: true, look, localAccess: [] };
    },
    onEvent: () => () => {},
  };
  return {
    supervisor: supervisor as unknown as SupervisorLink,
    isResponding: async () => {
      clock.count("pings");
      return true;
    },
    probe: counted(clock, "SQL", {
      readStatus: name === "m1" ? asPrimary : STANDBY_SEEN,
      check: { connection: "works", write: "works", detail: null, limits: {} },
      archiver: null,
      turnover: 0,
      keepSettings: {
        ownBytes: 2 ** 29,
        raisedBytes: null,
        isRaisedInFiles: false,
        maxWalBytes: 2 ** 30,
        slotsFromLsn: null,
      },
      crowd: {
        senders: { allowed: 10, used: 2 },
        connections: { allowed: 97, used: 2 },
        ownNames: [],
        foreignSenders: [],
      },
      databases: { names: ["postgres"], templateTroubles: [], checksumFailure: null },
      tryDatabase: [],
      slots: { slots: [], retention: [], redoLsn: lsn(60) },
      logicalSlots: { version: "18.0", slots: [], members: [] },
    }),
    newCatalog: () =>
      counted(clock, "SQL", {
        keepPaused: [],
        sampleSubscriptions: [],
        makeSubscriptionsSynchronous: [],
        readFingerprint: { fingerprint: "unchanged" },
        read: CATALOG,
      }),
    breakGlassRoles: counted(clock, "SQL", { list: [] }),
    poolerRole: counted(clock, "SQL", { keep: false, close: undefined }),
    linkRole: counted(clock, "SQL", { drop: false }),
    serverUsers: () => Promise.reject(new Error("nobody asks at rest")),
    unloggedTables: () => Promise.reject(new Error("nobody asks at rest")),
    backends: () => Promise.reject(new Error("nothing fails at rest")),
    origin: async () => ({ encoding: "UTF8", locale: "C.UTF-8", isWhole: true, walSegmentMb: 16 }),
    usage: () => Promise.reject(new Error("nobody asks at rest")),
    codeAuthors: async () => [],
    endSessionsOf: async () => ({ isKnown: true, ended: 0, left: 0 }),
    endEarlierSessions: () => Promise.reject(new Error("no primary changes at rest")),
    idleAmong: async () => [],
    idAges: async () => {
      clock.count("SQL idAges");
      return { transaction: young, multixact: young, holder: null, changedRows: 0, holdingSlots: [] };
    },
    listBuffers: async () => {
      clock.count("SQL listBuffers");
      return { parts: [], bufferCount: 0 };
    },
    releaseHorizon: () => Promise.reject(new Error("no slot has a horizon")),
    settings: { listenAddresses: "", port: 1, socketDirectory: "" },
    hashSettings: () => "",
    backupTool: null,
  };
}
