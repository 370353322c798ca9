/**
 * What a host may do in a minute in which nothing happens. Whatever has no line in a budget may do nothing, so a new loop either sleeps
 * until it has work (`Idle` in `agent/wakeable-loop.ts`), or is given one here.
 */

import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { LeaderLoop } from "../../../src/agent/leader-loop.ts";
import { MemberLoop } from "../../../src/agent/member-loop.ts";
import type { ApiListener } from "../../../src/api/server/listen-api.ts";
import type { Consensus } from "../../../src/cluster/consensus.ts";
import type { MemberStatus } from "../../../src/cluster/observation.ts";
import type { OwnPostgres } from "../../../src/main/local-postgres.ts";
import { declareLoops } from "../../../src/main/loops.ts";
import type { MemberProcessOptions } from "../../../src/main/member-options.ts";
import { Notifier } from "../../../src/main/monitoring/notifier.ts";
import { WarningWatch } from "../../../src/main/monitoring/warning-watch.ts";
import { HealthRelay } from "../../../src/main/status/health-relay.ts";
import type { SupervisorLink } from "../../../src/main/supervisor-link.ts";
import { Watchdog } from "../../../src/supervisor/failover/watchdog.ts";
import { hostTime } from "../../../src/supervisor/process/host-time.ts";
import { Programs } from "../../../src/supervisor/programs.ts";
import type { SupervisorReport } from "../../../src/supervisor/socket/protocol.ts";
import { createStateDirectory, statePaths } from "../../../src/supervisor/state-directory.ts";
import { CALM_DESCRIPTORS_MIN, descriptorsMax } from "../../../src/supervisor/status/connection-limit.ts";
import { DiskWatch } from "../../../src/supervisor/status/disk-watch.ts";
import { HealthResponder } from "../../../src/supervisor/status/health-responder.ts";
import { Supervisor } from "../../../src/supervisor/supervisor.ts";
import { CountingClock } from "../../support/counting-clock.ts";
import { WatchedCluster } from "../../support/monitoring/watched-cluster.ts";
import {
  clusterState,
  clusterView,
  id,
  lsn,
  member,
  NOW_MS,
  primary,
  promises,
  standby,
  timeline,
} from "../../support/situation.ts";

type Budget = Readonly<Record<string, number>>;

const MEMBER: Budget = {
  "member-loop: turns": 120,
  "member-loop: supervisor look": 120,
  "member-loop: SQL look": 120,
  "member-loop: SQL check": 60,
  "member-loop: statuses": 120,
  "database-watch: turns": 14,
  "database-watch: SQL databases": 12,
  "database-watch: SQL tryDatabase": 2,
  "obstacle-watch: turns": 7,
  "break-glass-loop: turns": 6,
  "break-glass-loop: supervisor look": 6,
  "break-glass-loop: supervisor list-local-access": 6,
};
const PRIMARY: Budget = {
  ...MEMBER,
  "break-glass-loop: SQL look": 6,
  "crowd-watch: turns": 12,
  "crowd-watch: SQL crowd": 12,
  "obstacle-watch: SQL idAges": 1,
  "subscription-watch: turns": 2,
  "subscription-watch: SQL sampleSubscriptions": 1,
};
const LEADER: Budget = { ...MEMBER, "leader-loop: turns": 120 };
const SUPERVISOR: Budget = {
  "health-relay: wake-ups": 300,
  "connection-limit: wake-ups": descriptorsMax() < CALM_DESCRIPTORS_MIN ? 600 : 120,
  "disk-watch: wake-ups": 60,
  "log-rotation: wake-ups": 6,
};

const MINUTE_MS = 60_000;
const QUIET = { error: () => {}, warn: () => {}, info: () => {}, debug: () => {} };
const root = mkdtempSync(join(tmpdir(), "guacamole-rest-"));
afterAll(() => rmSync(root, { recursive: true, force: true }));

/** m1 is primary, and m2 leads. */
const STATE = clusterState({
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

/** A port that counts each call. What has no answer here is answered with nothing. */
function counted<Port>(clock: CountingClock, port: string, answers: Record<string, unknown>): Port {
  const call = (name: string) => async () => {
    clock.count(`${port} ${name}`);
    return answers[name];
  };
  return new Proxy({}, { get: (_, name) => call(String(name)) }) as Port;
}

function consensusOf(name: string, clock: CountingClock): Consensus {
  const listeners = new Set<() => void>();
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
    onChange: (listener: () => void) => {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
    publish: (_: MemberStatus) => {
      clock.count("statuses");
      for (const listener of listeners) listener();
    },
    propose: async () => {
      clock.count("proposals");
      return { kind: "not-proposed", reason: "at rest" };
    },
  };
  return consensus as unknown as Consensus;
}

function postgresOf(name: string, clock: CountingClock): OwnPostgres {
  const { synchronous, ancestors, ...seen } = PRIMARY_SEEN;
  const look: SupervisorReport = {
    postgresVersion: "18.0",
    dataDirectory: {
      kind: "present",
      clusterId: STATE.clusterId,
      systemIdentifier: seen.systemIdentifier,
      timeline: timeline(2),
      checkpointLsn: lsn(60),
      state: name === "m1" ? "in production" : "in archive recovery",
    },
    postmaster: { pid: 4711, startedAtMs: 0, state: "running" },
    promises: promises(),
    work: null,
    settingsHash: "",
    needsClone: null,
    ancestors,
    ancestorsOf: timeline(2),
    lastExit: null,
    hasAside: false,
    hasStandbySignal: name !== "m1",
    breakGlass: [],
  };
  const asPrimary = { ...seen, synchronousStandbyNames: synchronous.names, waitingCommits: [] };
  const young = { database: "postgres", age: 1 };
  const supervisor = {
    request: async ({ kind }: { readonly kind: string }) => {
      clock.count(`supervisor ${kind}`);
      return { ok: true, look };
    },
    onEvent: () => () => {},
  };
  return {
    supervisor: supervisor as unknown as SupervisorLink,
    probe: counted(clock, "SQL", {
      look: name === "m1" ? asPrimary : STANDBY_SEEN,
      check: { connection: "works", write: "works", detail: null, limits: {} },
      archiver: null,
      crowd: {
        senders: { allowed: 10, used: 2 },
        connections: { allowed: 97, used: 2 },
        ownNames: [],
        foreignSenders: [],
        idleSession: null,
      },
      databases: ["postgres"],
      tryDatabase: [],
      slots: { slots: [], retention: [], redoLsn: lsn(60) },
      logicalSlots: { version: "18.0", slots: [], members: [] },
    }),
    newCatalog: () => counted(clock, "SQL", { keepPaused: [], sampleSubscriptions: [] }),
    breakGlassRoles: counted(clock, "SQL", { look: [] }),
    poolerRole: counted(clock, "SQL", { keep: false, close: undefined }),
    linkRole: counted(clock, "SQL", { drop: false }),
    idAges: async () => {
      clock.count("SQL idAges");
      return { transaction: young, multixact: young, holder: null };
    },
    settings: { listenAddresses: "", port: 1, socketDirectory: "" },
    hashSettings: () => "",
    backupTool: null,
  };
}

/** What was done too often in a minute, after one to settle. */
async function overspent(clock: CountingClock, budget: Budget): Promise<readonly string[]> {
  await clock.pass(MINUTE_MS);
  clock.counts.clear();
  await clock.pass(MINUTE_MS);
  return [...clock.counts]
    .filter(([what, count]) => count > (budget[what] ?? 0))
    .map(([what, count]) => `${what}: ${count} times a minute, and ${budget[what] ?? 0} are allowed`);
}

test.each([
  ["a primary", "m1", PRIMARY],
  ["the leader", "m2", LEADER],
  ["a standby", "m3", MEMBER],
])("the loops of %s stay within their budget", async (_, name, budget) => {
  using clock = new CountingClock(NOW_MS);
  const [consensus, local] = [consensusOf(name, clock), postgresOf(name, clock)];
  const warnings: string[] = [];
  const log = { ...QUIET, warn: (event: string) => void warnings.push(event) };
  const common = { selfId: id(name), consensus, clock, log };
  const leaderLoop = new LeaderLoop({
    ...common,
    newId: () => "id",
    grantHere: () => {},
    isRefusing: () => Promise.reject(new Error("no port is asked at rest")),
    mayHandOver: () => new Promise(() => {}),
  });
  const memberLoop = new MemberLoop({
    ...common,
    bootId: "boot",
    life: 1,
    version: "test",
    leading: () => leaderLoop.decision,
    local,
    hooks: null,
    reports: () => [],
  });
  const options = {
    config: { dataDir: root, notify: null, pooler: null, kubernetes: null },
    clock,
    log,
  } as unknown as MemberProcessOptions;
  const loops = [
    ...declareLoops(options, {
      ...common,
      memberLoop,
      local,
      planJob: () => expect.unreachable(),
      ask: () => expect.unreachable(),
      asOwner: () => expect.unreachable(),
    }).loops,
    leaderLoop,
  ];
  for (const loop of loops) loop.start();
  const tooOften = await overspent(clock, budget);
  const { decision } = leaderLoop;
  for (const loop of loops) await loop.stop();
  expect({ tooOften, warnings, leader: decision?.reason ?? "steady" }).toEqual({
    tooOften: [],
    warnings: [],
    leader: "steady",
  });
});

test.each([
  ["the leader", "m2", { "warning-watch: turns": 12 }],
  ["the sender", "m1", {}],
])("warnings and notifications cost %s no more than this", async (_, name, budget) => {
  using clock = new CountingClock(NOW_MS);
  const webhook = { url: "http://127.0.0.1:1/", secretFile: null, caFile: null };
  const cluster = new WatchedCluster(clock);
  const watcher = cluster.watcher(name);
  const config = { webhook, hook: null, events: [], minSeverity: "info" } as const;
  const notifier = new Notifier(watcher, config, { name, dataDir: root, postgres: null });
  const loops = [new WarningWatch(watcher), ...(name === "m1" ? [notifier] : [])];
  for (const loop of loops) loop.start();
  await cluster.pass(5);
  clock.counts.clear();
  await cluster.pass(60);
  for (const loop of loops) await loop.stop();
  expect(Object.fromEntries(clock.counts)).toEqual(budget);
  // The receiver's first position.
  expect(cluster.entries).toBe(name === "m1" ? 1 : 0);
});

test("the timers of a supervisor that hears its member stay within their budget", async () => {
  using clock = new CountingClock(NOW_MS);
  const paths = statePaths(join(root, "data"));
  createStateDirectory(paths, "us");
  const supervisor = new Supervisor({
    paths,
    rehearsalCommand: [],
    installation: new Programs({ binDirectory: join(root, "bin"), version: "18.0", major: 18 }),
    release: "of the tests",
    superuserSystemUsers: [],
    clock,
    log: QUIET,
    onEvent: () => {},
    front: { disks: () => [], onServer: () => undefined, onLease: () => undefined },
    hostTime: hostTime(),
    watchdog: new Watchdog({ mode: "off", open: () => expect.unreachable(), nowMs: clock.nowMs, log: QUIET }),
    memberGuard: null,
  });
  const disks = new DiskWatch(paths, clock);
  disks.start();
  const responder = new HealthResponder({
    clock,
    log: QUIET,
    known: () => expect.unreachable(),
    server: () => supervisor.server,
  });
  const place = { secure: null, plain: null, program: process.execPath };
  responder.share(place, 1);
  const link: Pick<SupervisorLink, "shareHealth"> = {
    shareHealth: (_, notice) => responder.hear(() => notice, 1),
  };
  const relay = new HealthRelay({
    supervisor: link as SupervisorLink,
    listener: { place } as unknown as ApiListener,
    health: () => {
      clock.count("notices built");
      return { view: null, body: {} };
    },
    sources: () => [STATE],
    clock,
  });
  const tooOften = await overspent(clock, SUPERVISOR);
  relay.stop();
  responder.close();
  await disks.stop(0);
  await supervisor.close();
  expect(tooOften).toEqual([]);
});
