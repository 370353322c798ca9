/** Standbys that acknowledge WAL which they cannot replay. The simulation holds each step to F1 to F10. */
import { expect, test } from "bun:test";
import { type Host, losePower } from "./host.ts";
import { Simulation } from "./simulation.ts";

const SEEDS = [1, 2, 3, 4, 5, 6, 7, 8];
/** The other seeds have asynchronous replication, which guarantees no commit. */
const QUORUM_SEEDS = [2, 3, 5, 6, 8];
const STEPS_MAX = 60_000;

function runUntil(simulation: Simulation, isReached: () => boolean, afterStep = () => {}): boolean {
  for (let step = 0; step < STEPS_MAX && !isReached(); step += 1) {
    simulation.step(false);
    afterStep();
  }
  return isReached();
}

/** A whole cluster whose standbys are all synchronous, and that has acknowledged commits. */
function settled(seed: number): { simulation: Simulation; primary: Host; standbys: readonly Host[] } {
  const simulation = new Simulation(seed, seed % 4 === 0 ? 5 : 3, "none", "patient");
  const { world } = simulation;
  const areNoted = () => world.latest.members.every(({ noted }) => noted !== undefined);
  const isSettled = () => simulation.isWhole() && simulation.acknowledgedCount > 100 && areNoted();
  expect(runUntil(simulation, isSettled)).toBe(true);
  const primary = world.hosts.find(({ id }) => id === world.latest.reign?.primaryId) ?? expect.unreachable();
  return { simulation, primary, standbys: world.hosts.filter((host) => host !== primary) };
}

/** From now on the standbys get zeros. */
function damage(standbys: readonly Host[]): void {
  for (const { postgres } of standbys) postgres.damage = { of: postgres.wal, at: postgres.wal.length };
}

const isDamaged = ({ postgres }: Host) => postgres.damage?.of === postgres.wal;

test.each(SEEDS)("the primary stays, and standbys are cloned one at a time (seed %d)", (seed) => {
  const { simulation, primary, standbys } = settled(seed);
  const { epoch } = simulation.world.latest.reign ?? {};
  primary.postgres.vanished = "segments";
  damage(standbys);
  let mostAtOnce = 0;
  const countClones = () => {
    const cloning = standbys.filter(({ supervisor }) => supervisor.look().work?.kind === "clone");
    mostAtOnce = Math.max(mostAtOnce, cloning.length);
  };
  expect(runUntil(simulation, () => !standbys.some(isDamaged) && simulation.isWhole(), countClones)).toBe(
    true,
  );
  expect(mostAtOnce).toBeLessThanOrEqual(1);
  expect(simulation.world.latest.reign?.epoch).toBe(epoch);
  expect(primary.postgres.vanished as string).toBe("no");
});

test.each(SEEDS)(
  "a crash of the repaired primary loses no commit, also if standbys restart (seed %d)",
  (seed) => {
    const { simulation, primary, standbys } = settled(seed);
    damage(standbys);
    const acknowledge = (more: number) => {
      const count = simulation.acknowledgedCount + more;
      runUntil(simulation, () => simulation.acknowledgedCount >= count);
    };
    acknowledge(2);
    primary.postgres.vanished = "segments";
    expect(runUntil(simulation, () => simulation.world.latest.reign?.doubtedLsn !== undefined)).toBe(true);
    acknowledge(10 * seed);
    const { failovers } = simulation;
    primary.postgres.crash();
    if (seed % 2 === 0) for (const { postgres } of standbys) postgres.crash();
    // Its disk keeps it from starting for longer than any failover would wait for it.
    const backAtMs = simulation.world.nowMs + 20_000;
    primary.postgres.isDiskStuck = true;
    runUntil(simulation, () => simulation.world.nowMs >= backAtMs);
    primary.postgres.isDiskStuck = false;
    const isHealed = () =>
      simulation.failovers > failovers && !standbys.some(isDamaged) && simulation.isWhole();
    expect(runUntil(simulation, isHealed)).toBe(true);
  },
);

test.each(SEEDS)(
  "standbys that aim at a lost timeline are restarted, and keep their data (seed %d)",
  (seed) => {
    const { simulation, standbys } = settled(seed);
    const { failovers } = simulation;
    const data = standbys.map(({ postgres }) => postgres.wal);
    for (const { postgres } of standbys) {
      postgres.stuckServer = postgres.server;
      postgres.endReceiver();
    }
    expect(runUntil(simulation, () => simulation.isWhole())).toBe(true);
    expect(standbys.every(({ postgres }, at) => postgres.wal === data[at])).toBe(true);
    expect(simulation.failovers).toBe(failovers);
  },
);

/** Lets the standbys receive commits that they do not replay. Odd seeds leave the proof to replay, and even ones to the files. */
function pauseReplay(simulation: Simulation, standbys: readonly Host[], seed: number): void {
  for (const { postgres } of standbys) {
    postgres.pausedServer = postgres.server;
    postgres.isSlowToRead = seed % 2 === 1;
  }
  const count = simulation.acknowledgedCount + 30;
  expect(runUntil(simulation, () => simulation.acknowledgedCount >= count)).toBe(true);
}

test.each(SEEDS)("paused replay on every standby does not hang a failover (seed %d)", (seed) => {
  const { simulation, primary, standbys } = settled(seed);
  pauseReplay(simulation, standbys, seed);
  losePower(primary);
  const successor = () => standbys.find(({ postgres }) => postgres.kind === "primary");
  expect(runUntil(simulation, () => successor() !== undefined)).toBe(true);
});

test.each(QUORUM_SEEDS)(
  "damage ahead of replay makes the failover wait for the old primary (seed %d)",
  (seed) => {
    const { simulation, primary, standbys } = settled(seed);
    const { world } = simulation;
    const epoch = world.latest.reign?.epoch;
    pauseReplay(simulation, standbys, seed);
    losePower(primary);
    for (const { postgres } of standbys) postgres.damage = { of: postgres.wal, at: postgres.wal.length - 10 };
    const backAtMs = world.nowMs + 30_000;
    runUntil(simulation, () => world.nowMs >= backAtMs);
    expect(world.latest.reign).toMatchObject({ epoch, fence: { reason: expect.any(String) } });
    simulation.faults.boot(primary);
    expect(runUntil(simulation, () => primary.postgres.kind === "primary")).toBe(true);
  },
);

test.each(QUORUM_SEEDS)(
  "a sound standby with as much WAL succeeds in place of a damaged one (seed %d)",
  (seed) => {
    const { simulation, primary, standbys } = settled(seed);
    const [sound = expect.unreachable(), ...others] = standbys;
    pauseReplay(simulation, standbys, seed);
    for (const { postgres } of standbys) postgres.receiveAll();
    losePower(primary);
    for (const { postgres } of others) postgres.damage = { of: postgres.wal, at: postgres.wal.length - 10 };
    expect(runUntil(simulation, () => sound.postgres.kind === "primary")).toBe(true);
  },
);

test.each(QUORUM_SEEDS)(
  "a primary that crashed does not overtake the standby whose replay is awaited (seed %d)",
  (seed) => {
    const { simulation, primary, standbys } = settled(seed);
    const { world } = simulation;
    pauseReplay(simulation, standbys, 1);
    primary.postgres.write({ id: -1, by: "an unsent tail", server: primary.postgres.server });
    primary.postgres.crash();
    const epoch = world.latest.reign?.epoch;
    const keepPaused = () => {
      for (const { postgres } of standbys) postgres.pausedServer = postgres.server;
    };
    const untilMs = world.nowMs + 5_000;
    runUntil(simulation, () => world.nowMs >= untilMs, keepPaused);
    expect([primary.postgres.kind, world.latest.reign?.epoch]).toEqual(["standby", epoch]);
    expect(runUntil(simulation, () => standbys.some(({ postgres }) => postgres.kind === "primary"))).toBe(
      true,
    );
  },
);
