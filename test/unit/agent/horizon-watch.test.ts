/** When a standby looks at its slots, and which of them give up their horizon. */
import { expect, test } from "bun:test";
import { HorizonWatch, type HorizonWatchOptions } from "../../../src/agent/status/horizon-watch.ts";
import type { MemberStatus } from "../../../src/cluster/observation.ts";
import { memberSlotOf } from "../../../src/cluster/replication/logical-slots.ts";
import { RETAIN_FOR_UNREACHABLE_MS_MAX } from "../../../src/decision/replication/wal-needs.ts";
import { wording } from "../../support/wording/wording.ts";
import { M1, M2, M3, observed, PRIMARY, STANDBY, stateOf, statusOf } from "../api/fixture.ts";

const HOLDER = { kind: "slot", name: "cascade", database: null, role: null, xid: "7" } as const;

/** m2, whose timeline began at 100. */
function standbyWith(slots: Record<string, number>, isHeeded = true) {
  const state = stateOf();
  const world = {
    looks: 0,
    nowMs: 0,
    active: [] as string[],
    status: statusOf(M2, STANDBY, { instance: "first" }) as MemberStatus,
  };
  const observations = new Map([[M1, observed(statusOf(M1, PRIMARY))]]);
  const watch = new HorizonWatch({
    consensus: {
      state: { ...state, spec: { ...state.spec, replication: { slots: ["declared"] } } },
      observations,
    },
    status: () => world.status,
    clock: { nowMs: () => world.nowMs },
    log: { info: () => {} },
    local: {
      supervisor: {
        request: async () => ({ ok: true, look: { ancestors: [{ timeline: 1, endLsn: 100 }] } }),
      },
      idAges: async () => {
        world.looks += 1;
        const holdingSlots = Object.entries(slots).map(([name, restartLsn]) => ({
          name,
          restartLsn,
          isActive: world.active.includes(name),
          holdsCatalogs: name === "decoding",
        }));
        return { holder: HOLDER, holdingSlots };
      },
      releaseHorizon: async (name: string) => isHeeded && delete slots[name],
    },
  } as unknown as HorizonWatchOptions);
  const turns = async (count: number) => {
    for (let turn = 0; turn < count; turn += 1) await watch.iterate();
  };
  return { world, observations, watch, turns };
}

test("slots that were left behind lose their horizon after a wait, and one that is used on this timeline keeps it", async () => {
  const slots = { declared: 200, [memberSlotOf(M3)]: 200, forgotten: 100, cascade: 101 };
  const { world, turns } = standbyWith(slots);
  await turns(1);
  expect(world.looks).toBe(0);
  await turns(1);
  expect(Object.keys(slots)).toEqual(["cascade"]);
});

test("a slot whose user leaves later loses it too, unless that user has logical slots", async () => {
  const slots = { declared: 200, cascade: 200, decoding: 200 };
  const { world, turns } = standbyWith(slots);
  world.active = Object.keys(slots);
  await turns(2);
  expect(Object.keys(slots)).toEqual(world.active);
  world.active = [];
  await turns(1);
  expect(Object.keys(slots)).toEqual(["cascade", "decoding"]);
  world.nowMs += RETAIN_FOR_UNREACHABLE_MS_MAX;
  await turns(1);
  expect(Object.keys(slots)).toEqual(["decoding"]);
});

test("a standby looks once for each start, and never without a stream", async () => {
  const { world, turns } = standbyWith({});
  await turns(5);
  expect(world.looks).toBe(1);
  world.status = statusOf(M2, { ...STANDBY, walReceiver: null }, { instance: "second" });
  await turns(5);
  expect(world.looks).toBe(1);
  world.status = statusOf(M2, STANDBY, { instance: "second" });
  await turns(5);
  expect(world.looks).toBe(2);
});

test("it reports its holder only while the primary has one", async () => {
  const { observations, watch, turns } = standbyWith({});
  await turns(2);
  expect(watch.findings).toEqual({});
  const obstacles = { horizon: { forMs: 1, holder: HOLDER } };
  observations.set(M1, observed(statusOf(M1, PRIMARY, { obstacles })));
  await turns(1);
  expect(watch.findings).toEqual({ holder: HOLDER });
  observations.set(M1, observed(statusOf(M1, PRIMARY)));
  await turns(1);
  expect(watch.findings).toEqual({});
});

test("a horizon that stays is a failure, and is tried again", async () => {
  const { turns } = standbyWith({ declared: 1 }, false);
  await expect(turns(2)).rejects.toThrow(wording("still-holds-back-vacuum", "declared"));
  await expect(turns(1)).rejects.toThrow(wording("still-holds-back-vacuum", "declared"));
});
