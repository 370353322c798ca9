/**
 * Faults of one host that must not be taken for something else: programs that were replaced under a server, a
 * member whose main thread hangs, and a member that waits for a processor. The simulation holds each step to
 * F1 to F10.
 */
import { expect, test } from "bun:test";
import { failureTimeoutsOf } from "../../../src/cluster/failover/timeouts.ts";
import type { Host } from "./host.ts";
import { Simulation } from "./simulation.ts";

/** Clusters of three and of five whose commits need standbys. */
const SEEDS = [2, 3, 8];
const STEPS_MAX = 60_000;

function runUntil(simulation: Simulation, isReached: () => boolean): boolean {
  for (let step = 0; step < STEPS_MAX && !isReached(); step += 1) simulation.step(false);
  return isReached();
}

function pass(simulation: Simulation, durationMs: number): void {
  const untilMs = simulation.world.nowMs + durationMs;
  expect(runUntil(simulation, () => simulation.world.nowMs >= untilMs)).toBe(true);
}

function settled(seed: number) {
  const simulation = new Simulation(seed, seed % 4 === 0 ? 5 : 3, "none", "local-faults");
  const { world } = simulation;
  const isPrimary = ({ id }: Host) => id === world.latest.reign?.primaryId;
  expect(runUntil(simulation, () => simulation.isWhole() && !isPrimary(world.leader))).toBe(true);
  pass(simulation, 5_000);
  const before = world.latest.failovers?.length ?? 0;
  return {
    simulation,
    world,
    primary: world.hosts.find(isPrimary) ?? expect.unreachable(),
    standbys: world.hosts.filter((host) => !isPrimary(host)),
    reasons: () => (world.latest.failovers ?? []).slice(before).map(({ reason }) => reason),
    commitsAgain: () => {
      const count = simulation.acknowledgedCount;
      return runUntil(simulation, () => simulation.acknowledgedCount > count + 20);
    },
  };
}

test.each(SEEDS)(
  "F25: an update restarts each standby once, when it needs a new stream (seed %d)",
  (seed) => {
    const { simulation, world, primary, standbys, reasons, commitsAgain } = settled(seed);
    const servers = standbys.map(({ postgres }) => postgres.server);
    const restarts = () => standbys.map(({ postgres }, at) => postgres.server - (servers[at] ?? 0));
    for (const { postgres } of world.hosts) postgres.outdatedServer = postgres.server;
    pass(simulation, 10_000);
    expect(restarts()).toEqual(standbys.map(() => 0));
    primary.postgres.crash();
    expect(runUntil(simulation, () => reasons().length > 0 && simulation.isWhole())).toBe(true);
    expect(commitsAgain()).toBe(true);
    expect(reasons()).toEqual(["postmaster-died"]);
    expect(restarts()).toEqual(standbys.map(({ id }) => Number(id !== world.latest.reign?.primaryId)));
  },
);

test.each(SEEDS)("F25: an updated standby is not restarted while its primary is away (seed %d)", (seed) => {
  const { simulation, world, primary, standbys } = settled(seed);
  const standby = standbys.find((host) => host !== world.leader) ?? expect.unreachable();
  const { server } = standby.postgres;
  standby.postgres.outdatedServer = server;
  world.network.cut(primary.name, standby.name);
  world.network.cut(standby.name, primary.name);
  standby.postgres.endReceiver();
  pass(simulation, 20_000);
  expect(standby.postgres.server).toBe(server);
});

test.each(SEEDS)("F26: a member that hangs costs no failover while PostgreSQL works (seed %d)", (seed) => {
  const { simulation, primary, reasons, commitsAgain } = settled(seed);
  primary.process?.hang();
  pass(simulation, 30_000);
  expect([reasons(), commitsAgain()]).toEqual([[], true]);
});

test.each(SEEDS.flatMap((seed) => [[seed, "dead"] as const, [seed, "frozen"] as const]))(
  "F26: a member that hangs does not hide its server (seed %d, %s)",
  (seed, fault) => {
    const { simulation, primary, reasons, commitsAgain } = settled(seed);
    primary.process?.hang();
    if (fault === "dead") primary.postgres.crash();
    else primary.postgres.isFrozen = true;
    pass(simulation, 25_000);
    expect([reasons(), commitsAgain()]).toEqual([["member-lost"], true]);
  },
);

test("F26: the old status of a standby whose member hangs does not vouch for a lost primary", () => {
  const { simulation, world, primary, standbys, reasons, commitsAgain } = settled(8);
  standbys.find((host) => host !== world.leader)?.process?.hang();
  // The standby cannot pledge, so it has to leave the synchronous standbys first.
  pass(simulation, 20_000);
  primary.process?.freeze();
  primary.postgres.isFrozen = true;
  pass(simulation, 25_000);
  expect([reasons(), commitsAgain()]).toEqual([["member-lost"], true]);
});

test.each(SEEDS)("a starved member blames PostgreSQL late, but not never (seed %d)", (seed) => {
  const { simulation, world, primary, reasons } = settled(seed);
  const { serverMs } = failureTimeoutsOf(world.latest.spec);
  primary.process?.starve();
  pass(simulation, 3 * serverMs);
  expect(reasons()).toEqual([]);
  pass(simulation, 4 * serverMs);
  expect(reasons()).toEqual(["not-taking-connections"]);
});

/** The primary runs with a higher limit from now on, as after the promotion of a server with an edited file. */
function withRaisedLimit(seed: number, prepare: (cluster: ReturnType<typeof settled>) => void = () => {}) {
  const cluster = settled(seed);
  const { simulation, world, primary, standbys } = cluster;
  prepare(cluster);
  // A real server keeps its limits while it runs, so they are reported before they reach the WAL.
  Object.assign(primary.postgres.maxConnections, { wanted: 300, running: 300 });
  pass(simulation, 15_000);
  const servers = standbys.map(({ postgres }) => postgres.server);
  for (const { postgres } of world.hosts) postgres.pausesAtLimit = true;
  primary.postgres.maxConnections.inWal = 300;
  const restarts = () => standbys.map(({ postgres }, at) => postgres.server - (servers[at] ?? 0));
  /** Lets time pass, in which at most one standby is down, and the others are enough for commits. */
  const passInTurns = (durationMs: number) => {
    const untilMs = world.nowMs + durationMs;
    runUntil(simulation, () => {
      const downCount = standbys.filter(({ postgres }) => !postgres.isOpen).length;
      const streamCount = standbys.filter(({ postgres }) => postgres.isReceiving).length;
      if (downCount > 1 || streamCount < (world.latest.reign?.cohort.k ?? 0))
        throw new Error(`${downCount} standbys are down, and ${streamCount} stream`);
      return world.nowMs >= untilMs;
    });
  };
  return { ...cluster, restarts, passInTurns };
}

test.each(SEEDS)("F27: standbys with too low a limit restart once, in turns (seed %d)", (seed) => {
  const { standbys, restarts, passInTurns, reasons, commitsAgain } = withRaisedLimit(seed);
  passInTurns(30_000);
  expect(restarts()).toEqual(standbys.map(() => 1));
  expect(standbys.filter(({ postgres }) => postgres.isPaused)).toEqual([]);
  expect([reasons(), commitsAgain()]).toEqual([[], true]);
});

test.each(SEEDS)("F27: they wait while failover is paused, and take turns afterwards (seed %d)", (seed) => {
  const { simulation, standbys, restarts, passInTurns } = withRaisedLimit(seed, ({ simulation }) =>
    simulation.togglePause(),
  );
  passInTurns(15_000);
  expect(restarts()).toEqual(standbys.map(() => 0));
  simulation.togglePause();
  passInTurns(30_000);
  expect(restarts()).toEqual(standbys.map(() => 1));
});

test("F27: the only standby that acknowledges commits is not restarted for a limit", () => {
  const { restarts, passInTurns, commitsAgain } = withRaisedLimit(2, ({ standbys }) => {
    const { postgres, process } = standbys[0] ?? expect.unreachable();
    process?.freeze();
    postgres.crash();
  });
  passInTurns(15_000);
  expect([restarts()[1], commitsAgain()]).toEqual([0, true]);
});

test("F27: an operator's pause restarts nothing, and holds up no other standby", () => {
  const { standbys, restarts, passInTurns } = withRaisedLimit(2);
  const { postgres } = standbys[0] ?? expect.unreachable();
  // Its replay does not reach the record with the new limit, so its control file keeps the old one.
  [postgres.pausesAtLimit, postgres.pausedServer] = [false, postgres.server];
  passInTurns(20_000);
  expect(restarts()).toEqual([0, 1]);
});
