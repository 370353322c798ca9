/** F20: a silence that is shorter than the patience does no harm. */
import { expect, test } from "bun:test";
import { SMALL_ANSWERS_MS_MAX } from "../../../src/agent/replication/stream-watch.ts";
import { defined } from "../../../src/base/assert.ts";
import { DISCONNECT_GRACE_MS, failureTimeoutsOf } from "../../../src/cluster/failover/timeouts.ts";
import type { Host } from "./host.ts";
import { Simulation } from "./simulation.ts";
import type { Theme, World } from "./world.ts";

const HISTORIES = 12;
const PAUSE_MS_MAX = 5_000;
const RECOVERY_MS = 2_500;
const STEPS_TO_HEAL = 60_000;
/** None of these ends a session, a stream or a server. */
const HARMLESS = new Set(["extend-lease", "configure", "reload", "checkpoint", "provision"]);

/** Each begins a silence, and returns its end. */
const SILENCES: Readonly<Record<string, (world: World, host: Host) => () => void>> = {
  host: (world, host) => {
    const ends = [SILENCES["member"]?.(world, host), SILENCES["postmaster"]?.(world, host)];
    return () => ends.reverse().map((end) => end?.());
  },
  member: (_world, { process }) => {
    process?.freeze();
    return () => process?.thaw();
  },
  postmaster: (_world, { postgres }) => {
    postgres.isFrozen = true;
    return () => postgres.thaw();
  },
  disk: (_world, { postgres }) => {
    postgres.isDiskStuck = true;
    return () => {
      postgres.isDiskStuck = false;
    };
  },
  network: ({ hosts, network }, host) => {
    for (const { name } of hosts.filter((each) => each !== host)) {
      network.cut(host.name, name);
      network.cut(name, host.name);
    }
    return () => network.mendAll();
  },
  "whole network": (world) => {
    for (const host of world.hosts) SILENCES["network"]?.(world, host);
    return () => world.network.mendAll();
  },
};

function pass(simulation: Simulation, durationMs: number): void {
  const { world } = simulation;
  let isOver = false;
  world.network.after(durationMs, "time", "time", world.nowMs, () => {
    isOver = true;
  });
  while (!isOver) simulation.step(false);
}

/** A whole cluster, and the list to which each harm is added from now on. */
function watched(seed: number, theme: Theme): [Simulation, string[]] {
  const simulation = new Simulation(seed, seed % 4 === 0 ? 5 : 3, "none", theme);
  for (let step = 0; step < STEPS_TO_HEAL && !simulation.isWhole(); step += 1) simulation.step(false);
  pass(simulation, 2 * RECOVERY_MS);
  const harms: string[] = [];
  const nothing = () => {};
  simulation.world.observer = {
    acts: ({ name, postgres }, { kind }) => {
      if (!HARMLESS.has(kind)) harms.push(`${name}: ${kind}`);
      if (postgres.isReadOnly) harms.push(`${name} is read-only`);
    },
    applied: ({ change }) => {
      if (change.kind === "fence") harms.push(`fence: ${change.reason}`);
    },
    logged: nothing,
    elected: nothing,
    regrouped: nothing,
  };
  return [simulation, harms];
}

function primaryOf({ hosts, latest }: World): Host {
  const primary = hosts.find(({ id }) => id === latest.reign?.primaryId);
  if (primary === undefined) throw new Error("there is no primary");
  return primary;
}

function harmsOfPauses(seed: number, theme: Theme): readonly string[] {
  const [simulation, harms] = watched(seed, theme);
  const { world } = simulation;
  for (const [sort, begin] of Object.entries(SILENCES)) {
    const host = world.chance.is(0.7) ? primaryOf(world) : world.chance.pick(world.hosts);
    const pauseMs = PAUSE_MS_MAX * (world.chance.is(0.5) ? 1 : world.chance.share());
    let isOver = false;
    const end = begin(world, host);
    world.network.after(pauseMs, "time", "time", world.nowMs, () => {
      end();
      isOver = true;
    });
    while (!isOver) simulation.step(false);
    pass(simulation, RECOVERY_MS);
    if (harms.length > 0 || !simulation.isWhole())
      return [`${sort} of ${host.name} for ${pauseMs} ms`, ...harms, ...world.trace.slice(-30)];
  }
  return [];
}

const SEEDS = Array.from({ length: HISTORIES }, (_, at) => at + 1);

test.each(SEEDS)("a new cluster bears pauses of up to 5 s, in quorum and in async: seed %d", (seed) => {
  expect(harmsOfPauses(seed, "patient")).toEqual([]);
});

test.each([2, 3, 5, 6])("a switchover reaches a target that pauses before its pledge: seed %d", (seed) => {
  const [simulation] = watched(seed, "patient");
  const { world } = simulation;
  const { epoch, primaryId } = defined(world.latest.reign, "there is a reign");
  const target = defined(
    world.hosts.find(({ id }) => id !== primaryId),
    "there is a standby",
  );
  const former = primaryOf(world);
  simulation.agree({
    kind: "begin-switchover",
    operationId: world.newOperationId(),
    targetId: target.id,
    epoch,
  });
  for (let step = 0; step < STEPS_TO_HEAL && former.postgres.kind === "primary"; step += 1)
    simulation.step(false);
  const end = SILENCES["member"]?.(world, target);
  pass(simulation, PAUSE_MS_MAX);
  end?.();
  pass(simulation, 2 * RECOVERY_MS);
  expect([primaryOf(world).name, Number(world.latest.reign?.epoch)]).toEqual([target.name, epoch + 1]);
});

test("the same pauses harm a cluster with the times of lan", () => {
  expect(SEEDS.slice(0, 3).filter((seed) => harmsOfPauses(seed, "all").length > 0)).not.toEqual([]);
});

test.each(["host", "postmaster", "disk", "network"])("a silent %s is given up after the patience", (sort) => {
  for (const seed of [2, 7]) {
    const [simulation] = watched(seed, "patient");
    const { world } = simulation;
    const before = primaryOf(world);
    SILENCES[sort]?.(world, before);
    pass(simulation, failureTimeoutsOf(world.latest.spec).leaseMs + 2 * RECOVERY_MS);
    expect([seed, world.latest.failovers?.at(-1)?.from]).toEqual([seed, before.name]);
  }
});

test("a host whose ports both refuse is given up at once", () => {
  const [simulation] = watched(2, "patient");
  const { world } = simulation;
  const primary = primaryOf(world);
  primary.process?.end();
  primary.process = null;
  primary.postgres.losePower();
  pass(simulation, RECOVERY_MS);
  expect(world.latest.failovers?.at(-1)?.reason).toBe("member-gone");
});

/** Clusters of three and of five whose commits need standbys. With the other seeds a lease ends the primary. */
const QUORUM_SEEDS = [2, 3, 8];

test.each(QUORUM_SEEDS)(
  "a primary that only small packets reach is replaced within a minute: seed %d",
  (seed) => {
    const [simulation, harms] = watched(seed, "patient");
    const { world } = simulation;
    const primary = primaryOf(world);
    primary.postgres.getsSmallPackets = true;
    SILENCES["network"]?.(world, primary);
    pass(simulation, SMALL_ANSWERS_MS_MAX - RECOVERY_MS);
    expect(harms).not.toContain("fence: member-lost");
    pass(simulation, 60_000 - SMALL_ANSWERS_MS_MAX);
    expect(world.latest.failovers?.at(-1)).toMatchObject({ from: primary.name, reason: "member-lost" });
  },
);

test.each(QUORUM_SEEDS)("a primary whose member has ended keeps its role: seed %d", (seed) => {
  const [simulation, harms] = watched(seed, "patient");
  const primary = primaryOf(simulation.world);
  primary.process?.end();
  primary.process = null;
  pass(simulation, 4 * SMALL_ANSWERS_MS_MAX);
  expect(harms).toEqual([]);
});

/** The programs of every other host end, and their ports refuse. @returns the hosts. */
function endOthers(world: World, primary: Host): readonly Host[] {
  const others = world.hosts.filter((host) => host !== primary);
  for (const host of others) {
    host.process?.end();
    host.process = null;
    host.postgres.losePower();
  }
  return others;
}

test.each(QUORUM_SEEDS)(
  "F15: a primary only waits while the ports of the others refuse, and while they return: seed %d",
  (seed) => {
    const [simulation, harms] = watched(seed, "patient");
    const { world } = simulation;
    const primary = primaryOf(world);
    const others = endOthers(world, primary);
    pass(simulation, 4 * failureTimeoutsOf(world.latest.spec).cutOffMs);
    for (const host of others) simulation.startMember(host);
    pass(simulation, 4 * RECOVERY_MS);
    for (let step = 0; step < STEPS_TO_HEAL && !simulation.isWhole(); step += 1) simulation.step(false);
    expect(harms.filter((harm) => harm.startsWith(primary.name) || harm.startsWith("fence"))).toEqual([]);
    expect(simulation.isWhole()).toBe(true);
  },
);

test.each(QUORUM_SEEDS)(
  "F15: a primary disconnects its clients if the others are only silent: seed %d",
  (seed) => {
    const [simulation, harms] = watched(seed, "patient");
    const { world } = simulation;
    const primary = primaryOf(world);
    SILENCES["network"]?.(world, primary);
    pass(simulation, failureTimeoutsOf(world.latest.spec).cutOffMs + 2 * RECOVERY_MS);
    expect(harms).toContain(`${primary.name}: end-sessions`);
  },
);

test.each(QUORUM_SEEDS)(
  "a primary that is cut off is read-only before its epoch is fenced: seed %d",
  (seed) => {
    const [simulation, harms] = watched(seed, "patient");
    const { world } = simulation;
    const primary = primaryOf(world);
    SILENCES["network"]?.(world, primary);
    for (let step = 0; step < STEPS_TO_HEAL && !harms.includes("fence: member-lost"); step += 1)
      simulation.step(false);
    expect([harms.includes("fence: member-lost"), primary.postgres.isReadOnly]).toEqual([true, true]);
    pass(simulation, DISCONNECT_GRACE_MS / 2);
    expect(harms).toContain(`${primary.name}: end-sessions`);
  },
);
