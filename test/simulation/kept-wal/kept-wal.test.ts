/** U10: the WAL that members keep for each other, and the horizons of slots that a former primary has. */
import { expect, test } from "bun:test";
import { defined } from "../../../src/base/assert.ts";
import { CLONE_REASONS } from "../../../src/decision/replication/clone-reasons.ts";
import { liveWhole } from "../control-plane/history.ts";
import { Simulation } from "../control-plane/simulation.ts";

const SEEDS = Array.from(
  { length: Math.ceil(Number(process.env["SEEDS"] ?? 100) / 100) },
  (_, index) => index + 1,
);
/** More than a server keeps for a member that has only just stopped. */
const RECORDS_AWAY = 2_200;

const lostWal = ({ trace }: Simulation) => trace.filter((line) => line.includes(CLONE_REASONS.walGone));

/** A whole cluster of three that writes. */
function writing(seed: number, diskRecords: number) {
  const simulation = new Simulation(seed, 3, "none", "kept");
  const { world } = simulation;
  const most = { held: 0, raised: 0 };
  const until = (isReached: () => boolean) => {
    for (let step = 0; step < 60_000 && !isReached(); step += 1) {
      simulation.step(false);
      most.held = Math.max(most.held, ...world.hosts.map(({ keeping }) => keeping?.heldRecords ?? 0));
      most.raised = Math.max(most.raised, ...world.hosts.map(({ postgres }) => postgres.raisedRecords ?? 0));
    }
    expect(isReached()).toBe(true);
  };
  const written = () => Math.max(...world.hosts.map(({ postgres }) => postgres.wal.length));
  const primary = () => world.hosts.find(({ id }) => id === world.latest.reign?.primaryId);
  for (const { keeping } of world.hosts) if (keeping !== undefined) keeping.diskRecords = diskRecords;
  until(() => simulation.isWhole() && written() > 100);
  return { simulation, world, most, until, written, primary };
}

/** A standby is stopped for long, and meanwhile the other one becomes primary. */
function stopForLong(seed: number, diskRecords: number, records = RECORDS_AWAY) {
  const { simulation, world, most, until, written, primary } = writing(seed, diskRecords);
  const former = primary();
  const [away, next] = world.hosts.filter((host) => host !== former);
  if (former === undefined || away === undefined || next === undefined)
    throw new Error("members are missing");
  former.keeping?.horizons.set("forgotten", written());
  simulation.agree({ kind: "stop-member", memberId: away.id, operationId: world.newOperationId() });
  until(() => written() > records / 2);
  expect([away.postgres.isRunning, former.keeping?.horizons.size]).toEqual([false, 1]);
  const { epoch } = defined(world.latest.reign, "there is a reign");
  simulation.agree({
    kind: "begin-switchover",
    targetId: next.id,
    epoch,
    operationId: world.newOperationId(),
  });
  until(() => written() > records && former.keeping?.horizons.size === 0);
  expect(primary()?.id).not.toBe(former.id);
  simulation.heal();
  until(() => simulation.isWhole());
  return { lost: lostWal(simulation), heldMax: most.held };
}

test.each(SEEDS)(
  "a stopped member finds its WAL on the next primary, and no horizon stays behind: seed %d",
  (seed) => {
    expect(stopForLong(seed, 1_000_000).lost).toEqual([]);
  },
);

test("it is given up before its WAL takes half of a disk", () => {
  const { lost, heldMax } = stopForLong(2, 500, 700);
  expect(lost).not.toEqual([]);
  expect(heldMax).toBeWithin(150, 250);
});

test("members that stream and keep up get none of the headroom of an absent one", () => {
  const { world, most, until, written } = writing(3, 1_000_000);
  until(() => world.hosts.every(({ postgres }) => postgres.raisedRecords === null));
  const from = written();
  most.raised = 0;
  until(() => written() > from + 300);
  expect(most.raised).toBeLessThan(384);
});

test("kept WAL makes room while the checkpoints of all servers stall", () => {
  const { simulation, world, most, until, written, primary } = writing(4, 600);
  const away = defined(
    world.hosts.find((host) => host !== primary()),
    "there is a standby",
  );
  simulation.agree({ kind: "stop-member", memberId: away.id, operationId: world.newOperationId() });
  const from = written();
  until(() => written() > from + 200);
  expect(primary()?.keeping?.heldRecords).toBeGreaterThan(200);
  for (const { postgres } of world.hosts) postgres.stalledAt = postgres.wal.length;
  until(() => written() > from + 650);
  expect(most.held).toBeWithin(400, 500);
});

test("no room is made with the WAL that a slot of the running server needs", () => {
  const { simulation, world, until, written, primary } = writing(4, 600);
  const { postgres, keeping } = defined(primary(), "there is a primary");
  const away = defined(
    world.hosts.find((host) => host !== primary()),
    "there is a standby",
  );
  simulation.agree({ kind: "stop-member", memberId: away.id, operationId: world.newOperationId() });
  const from = written();
  until(() => written() > from + 200);
  postgres.stalledAt = postgres.wal.length;
  const slotFrom = postgres.walFrom + 20;
  defined(keeping, "it has a disk").slotFrom = slotFrom;
  until(() => written() > from + 550);
  expect(postgres.walFrom).toBe(slotFrom);
});

test("F1 to F10 while members keep WAL for each other", () => {
  for (let seed = 1; seed <= 2 * SEEDS.length; seed += 1) liveWhole(seed, "kept");
});
