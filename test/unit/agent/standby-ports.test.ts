import { expect, test } from "bun:test";
import { StandbyPorts } from "../../../src/agent/failover/standby-ports.ts";
import type { PostgresStatus } from "../../../src/cluster/observation.ts";
import { clusterState, id, member, primary, standby } from "../../support/situation.ts";

const REPORTED = { unreachableStandbyIds: [id("m3")] };

/** The member m1, which checks once a second. Only m3's answers vary. */
function watching() {
  const world = {
    nowMs: 0,
    postgres: primary(1, ["m2", "m3"]) as PostgresStatus,
    address: "m3:5432",
    answer: (): Promise<boolean> => Promise.resolve(false),
    probeCount: 0,
  };
  const ports = new StandbyPorts({ nowMs: () => world.nowMs }, async (address) => {
    if (address !== world.address) return true;
    world.probeCount += 1;
    return await world.answer();
  });
  const pass = async (seconds: number) => {
    for (let second = 0; second < seconds; second += 1) {
      const members = [member("m1"), member("m2"), member("m3", { postgresAddress: world.address })];
      const state = clusterState({ members });
      ports.observe({ state, selfId: id("m1"), postgres: world.postgres, observations: new Map() });
      await new Promise(setImmediate);
      world.nowMs += 1_000;
    }
    return ports.status;
  };
  return { world, pass };
}

test("a standby is reported from its third failure in a row to its first answer", async () => {
  const { world, pass } = watching();
  expect([await pass(6), world.probeCount]).toEqual([{}, 2]);
  expect(await pass(1)).toEqual(REPORTED);
  expect([await pass(60), world.probeCount]).toEqual([REPORTED, 7]);
  world.answer = async () => true;
  expect([await pass(15), world.probeCount]).toEqual([{}, 8]);
});

test("a busy standby that answers every third probe is never reported", async () => {
  const { world, pass } = watching();
  world.answer = async () => world.probeCount % 3 === 0;
  for (let second = 0; second < 90; second += 1) expect(await pass(1)).toEqual({});
  expect(world.probeCount).toBeGreaterThan(9);
});

test.each([
  ["the standby does not stream", primary(1, ["m2"])],
  ["this member is not the primary", standby()],
])("failures are forgotten, and nothing is probed, while %s", async (_, postgres) => {
  const { world, pass } = watching();
  expect(await pass(7)).toEqual(REPORTED);
  world.postgres = postgres;
  expect([await pass(60), world.probeCount]).toEqual([{}, 3]);
  world.postgres = primary(1, ["m2", "m3"]);
  expect([await pass(6), world.probeCount]).toEqual([{}, 5]);
});

test("the failures of an earlier address do not count for a new one", async () => {
  const { world, pass } = watching();
  expect(await pass(7)).toEqual(REPORTED);
  world.address = "m3:5433";
  expect(await pass(1)).toEqual({});
});

test("a probe that has not ended is neither awaited nor repeated", async () => {
  const { world, pass } = watching();
  world.answer = () => new Promise(() => {});
  expect([await pass(60), world.probeCount]).toEqual([{}, 1]);
});
