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
import { WarningWatch } from "../../../src/agent/monitoring/warning-watch.ts";
import { LoopDriver, SideLoops } from "../../../src/agent/side-loops.ts";
import { HealthRelay } from "../../../src/agent/status/health-relay.ts";
import type { ApiListener } from "../../../src/api/server/listen-api.ts";
import { findWarnings } from "../../../src/api/status/warnings.ts";
import { idleCheckIntervalMsOf } from "../../../src/cluster/failover/timeouts.ts";
import type { MemberConfig } from "../../../src/config/config.ts";
import { Notifier } from "../../../src/host/monitoring/notifier.ts";
import { createSideLoops } from "../../../src/main/loops.ts";
import { Watchdog } from "../../../src/supervisor/failover/watchdog.ts";
import { hostTime } from "../../../src/supervisor/process/host-time.ts";
import { SelectedInstallation } from "../../../src/supervisor/programs.ts";
import { createStateDirectory, statePaths } from "../../../src/supervisor/state-directory.ts";
import { DiskWatch } from "../../../src/supervisor/status/disk-watch.ts";
import { HealthResponder } from "../../../src/supervisor/status/health-responder.ts";
import { Supervisor } from "../../../src/supervisor/supervisor.ts";
import { CountingClock } from "../../support/counting-clock.ts";
import { WatchedCluster } from "../../support/monitoring/watched-cluster.ts";
import { consensusOf, postgresOf, STATE } from "../../support/resting-member.ts";
import { id, NOW_MS } from "../../support/situation.ts";
import { STARTED_WITH } from "../../support/supervisor-report.ts";

type Budget = Readonly<Record<string, number>>;

const MEMBER: Budget = {
  "member-loop: turns": 47,
  "member-loop: supervisor look": 47,
  "member-loop: SQL readStatus": 47,
  "member-loop: SQL check": 6,
  "member-loop: statuses": 47,
  "databases: turns": 14,
  "databases: SQL databases": 2,
  "databases: SQL tryDatabase": 2,
  "break-glass: turns": 6,
  "break-glass: supervisor look": 1,
  "break-glass: supervisor list-local-access": 6,
};
const PRIMARY: Budget = {
  ...MEMBER,
  "member-loop: SQL check": 12,
  "member-loop: pings": 8,
  "break-glass: SQL list": 1,
  "crowding: turns": 12,
  "crowding: SQL crowd": 12,
  "horizon: turns": 1,
  "horizon: SQL idAges": 1,
  "hot-blocks: turns": 6,
  "hot-blocks: SQL turnover": 6,
  "powerful-roles: turns": 1,
  "powerful-roles: SQL readFingerprint": 1,
  "subscriptions: turns": 12,
  "subscriptions: SQL makeSubscriptionsSynchronous": 12,
  "subscriptions: SQL sampleSubscriptions": 1,
};
const LEADER: Budget = { ...MEMBER, "leader-loop: turns": 24, "warnings: turns": 12 };
/** No timer rings: all is done when the member looks. */
const SUPERVISOR: Budget = {
  "health-relay: turns": 47,
  "health-relay: notices built": 12,
  "health-relay: notices": 12,
};

const MINUTE_MS = 60_000;
const QUIET = { error: () => {}, warn: () => {}, info: () => {}, debug: () => {} };
const root = mkdtempSync(join(tmpdir(), "guacamole-rest-"));
afterAll(() => rmSync(root, { recursive: true, force: true }));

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
    grantLocally: () => {},
    onAwaitingReplay: () => expect.unreachable(),
    isRefusing: () => Promise.reject(new Error("no port is asked at rest")),
    gatherImpactFacts: () => expect.unreachable(),
    runBeforeSwitchoverHook: () => new Promise(() => {}),
  });
  const memberLoop = new MemberLoop({
    ...common,
    bootId: "boot",
    life: 1,
    upgradedAtMs: 0,
    version: "test",
    release: "test",
    leaderDecision: () => leaderLoop.decision,
    local,
    hooks: null,
    reports: () => [],
  });
  const config = { dataDir: root, notify: null, pooler: null, kubernetes: null } as unknown as MemberConfig;
  const { loops } = createSideLoops(config, {
    storeAddresses: () => expect.unreachable(),
    self: { ...common, newId: () => crypto.randomUUID(), status: () => memberLoop.status },
    wakeMember: () => memberLoop.wake(),
    local,
    ask: () => expect.unreachable(),
    asOwner: () => expect.unreachable(),
  });
  const sideLoops = new SideLoops(common);
  sideLoops.add(...loops);
  memberLoop.start();
  sideLoops.start(consensus);
  leaderLoop.start();
  const tooOften = await overspent(clock, budget);
  const { decision } = leaderLoop;
  await Promise.all([sideLoops.stop(...loops), memberLoop.stop(), leaderLoop.stop()]);
  expect({ tooOften, warnings, leader: decision?.reason ?? "steady" }).toEqual({
    tooOften: [],
    warnings: [],
    leader: "steady",
  });
});

test.each([
  ["the leader", "m2", { "warnings: turns": 12 }],
  ["the sender", "m1", {}],
])("warnings and notifications cost %s no more than this", async (_, name, budget) => {
  using clock = new CountingClock(NOW_MS);
  const webhook = { url: "http://127.0.0.1:1/", secretFile: null, caFile: null };
  const cluster = new WatchedCluster(clock);
  const watcher = cluster.watcher(name);
  const config = { webhook, hook: null, events: [], minSeverity: "info" } as const;
  const notifier = new Notifier(watcher, config, { name, dataDir: root, postgres: null });
  const loops = [new WarningWatch({ ...watcher, findWarnings }), ...(name === "m1" ? notifier.loops : [])];
  const sideLoops = new SideLoops(watcher);
  sideLoops.add(...loops);
  sideLoops.start(watcher.consensus);
  await cluster.pass(5);
  clock.counts.clear();
  await cluster.pass(60);
  await sideLoops.stop(...loops);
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
    startedWith: STARTED_WITH,
    rehearsalCommand: [],
    installation: new SelectedInstallation({ binDirectory: join(root, "bin"), version: "18.0", major: 18 }),
    release: "of the tests",
    superuserSystemUsers: [],
    clock,
    log: QUIET,
    onEvent: () => {},
    mainThread: { disks: () => [], onServer: () => undefined, onLease: () => undefined },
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
    server: () => null,
  });
  const place = { secure: null, plain: null, program: process.execPath };
  const timing = { ...STATE.spec.timing, suspectMs: 6_500, isPatient: true } as const;
  const [state, calmMs] = [{ ...STATE, spec: { ...STATE.spec, timing } }, idleCheckIntervalMsOf(timing)];
  responder.reopenSharedPorts(place, 1, calmMs);
  disks.setIdleInterval(calmMs);
  const relay = new HealthRelay({
    supervisor: {
      livenessSource: "looks",
      shareHealth: (_, notice) => {
        clock.count("notices");
        responder.receiveNotice(() => notice, 1);
      },
    },
    listener: { place } as unknown as ApiListener,
    health: () => {
      clock.count("notices built");
      return { view: null, body: {} };
    },
    state: () => state,
    status: () => null,
    clock,
  });
  const driver = new LoopDriver(relay, { clock, log: QUIET });
  driver.start(null);
  const looks = setInterval(() => {
    relay.recordObservationRequest();
    responder.recordObservationRequest(1);
    disks.startTestsIfDue();
    void supervisor.handle({ kind: "look", since: 0 });
  }, calmMs);
  const tooOften = await overspent(clock, { ...SUPERVISOR, "the test: wake-ups": 47 });
  clearInterval(looks);
  await driver.stop();
  responder.close();
  await disks.stop(0);
  await supervisor.close();
  expect(tooOften).toEqual([]);
});
