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
