import { expect, test } from "bun:test";
import { budgetOf } from "../../../../src/cluster/pooler/budget.ts";
import { otherPoolsOf } from "../../../../src/cluster/pooler/census.ts";
import { UNCHOSEN_POOLER } from "../../../../src/cluster/pooler/pooler-spec.ts";
import { type OwnPool, shareBudget } from "../../../../src/cluster/pooler/share-budget.ts";
import { poolLimits, poolSizeForCancel } from "../../../../src/postgres/pooler/pool-limits.ts";
import { type ModelPool, ModelPools } from "../../../support/pooler/model-pools.ts";
import { SeededRandom } from "../../../support/seeded-random.ts";

const BUDGET = 78;
const held = (...pools: readonly ModelPool[]) => pools.map(({ servers }) => servers.length);

test.each([
  [100, 3, undefined, BUDGET],
  [100, 8, 20, 63],
  [100, 3, 0, 88],
  [1_000, 3, undefined, 888],
  [24, 3, undefined, 6],
  [10, 3, undefined, 0],
])(
  "max_connections %d, %d privileged and the reserve %p leave three poolers %d",
  (maxConnections, privileged, reserve, left) => {
    expect(budgetOf({ maxConnections, privileged }, 3, reserve).connections).toBe(left);
  },
);

test("one host can have the whole budget for sessions, and no more", () => {
  const model = new ModelPools();
  const pool = model.add(0, "session", 200);
  expect(model.run(3)).toBe(BUDGET);
  expect(held(pool)).toEqual([BUDGET]);
});

test.each([0, 2])("busy pools make room for another on host %d", (host) => {
  const model = new ModelPools();
  const busy = [0, 0, 1, 1].map((at) => model.add(at, "transaction", 50));
  model.run(3);
  const late = model.add(host, "transaction", 50);
  expect(model.run(4)).toBeLessThanOrEqual(BUDGET + 2);
  for (const count of held(...busy, late)) expect(count).toBeWithin(13, 17);
});

test("transactions make room for sessions of another host, and keep a quarter", () => {
  const model = new ModelPools();
  const busy = [0, 0, 0, 0].map((at) => model.add(at, "transaction", 50));
  model.run(3);
  const sessions = model.add(1, "session", 100);
  model.run(6);
  expect(held(sessions)).toEqual([59]);
  for (const count of held(...busy)) expect(count).toBeGreaterThanOrEqual(4);
});

test("a host that does not give way counts with what it holds, and so do direct clients beyond the reserve", () => {
  const model = new ModelPools();
  const stubborn = [0, 0, 0].map((at) => model.add(at, "transaction", 50));
  model.run(3);
  model.silent.add(0);
  const other = model.add(1, "transaction", 50);
  model.run(3);
  expect(held(...stubborn, other)).toEqual([20, 20, 20, 18]);
  model.silent.clear();
  model.direct = 54;
  model.run(3);
  expect(model.use.available).toBe(40);
  expect(model.use.used).toBeLessThanOrEqual(40);
});

test("without the reset idle connections keep their settings, until any host may need their places", () => {
  const idleTime = (resets: boolean, heldElsewhere: number) => {
    const own = [{ isSession: false, hasClients: true, held: 20, busy: 0, waiting: 0 }];
    const others = [{ isSession: true, held: heldElsewhere, growth: 0 }];
    const share = shareBudget({ available: BUDGET, poolers: 3, own, others }, 20);
    return [share.size, poolLimits(share, resets)["server_idle_timeout"]];
  };
  expect(idleTime(false, 40)).toEqual([20, "600"]);
  expect(idleTime(false, 55)).toEqual([20, "3"]);
  expect(idleTime(true, 0)).toEqual([20, "3"]);
});

test("the last connection of a role that has left gives way when the budget is tight, and a new role still gets one", () => {
  const limits = (heldElsewhere: number, ...own: Partial<OwnPool>[]) => {
    const idle = { isSession: true, hasClients: false, held: 1, busy: 0, waiting: 0 };
    const others = [{ isSession: true, held: heldElsewhere, growth: 0 }];
    const server = { available: BUDGET, poolers: 3, others, own: own.map((pool) => ({ ...idle, ...pool })) };
    const { max_db_connections: most, min_pool_size: kept } = poolLimits(shareBudget(server, 20));
    return { most, kept };
  };
  expect(limits(10, {}, {})).toEqual({ most: "68", kept: "1" });
  expect(limits(76, {}, {})).toEqual({ most: "2", kept: "0" });
  const [busy, newcomer] = [
    { hasClients: true, held: 8, busy: 8 },
    { hasClients: true, held: 0, waiting: 5 },
  ];
  expect(limits(70, busy, newcomer)).toEqual({ most: "9", kept: "1" });
});

test("quiet pools of other hosts count with the connection that they keep, and no more", () => {
  const pools = Array(38).fill({ role: "app", isOwn: false, held: 1, young: 0, hasSpare: true });
  const others = otherPoolsOf(
    { maxConnections: 100, privileged: 3, connections: 60, pools },
    new Map(),
    UNCHOSEN_POOLER,
  );
  const own = [{ isSession: false, hasClients: true, held: 15, busy: 15, waiting: 5 }];
  expect(shareBudget({ available: BUDGET, poolers: 3, own, others }, 20).size).toBe(20);
});

test("a cancel passes a pool once the size is more than half of its connections", () => {
  expect([60, 61, 0].map(poolSizeForCancel)).toEqual([31, 31, 1]);
});

test("this host's connections are not counted twice after its certificate was renewed, and those without a client still count", () => {
  const counted = (isOwn: boolean, count: number) => ({
    role: "app",
    isOwn,
    held: count,
    young: 0,
    hasSpare: false,
  });
  const others = (own: number, ...pools: ReturnType<typeof counted>[]) =>
    otherPoolsOf(
      { maxConnections: 100, privileged: 3, connections: 50, pools },
      new Map([["app", own]]),
      UNCHOSEN_POOLER,
    );
  expect(others(12, counted(false, 10), counted(true, 2))).toEqual([]);
  expect(others(2, counted(true, 5))).toEqual([{ isSession: true, held: 3, growth: 0 }]);
});

/** Demand jumps in about half of the pools at once, at any time between two looks. */
function wander(
  seed: number,
  roles: readonly ModelPool["role"][],
  each: (model: ModelPools, most: number) => void,
) {
  const [random, model] = [new SeededRandom(seed), new ModelPools()];
  const pick = (count: number) => random.integer(0, count - 1);
  for (let count = 2 + pick(8); count > 0; count -= 1)
    model.add(pick(3), roles[pick(roles.length)] ?? "session", 0);
  for (let round = 0; round < 4; round += 1) {
    for (const pool of model.pools) if (pick(2) === 0) pool.clients = pick(3) === 0 ? 0 : pick(80);
    each(model, model.run(7 + pick(100) / 100));
  }
}

const SEEDS = Array.from({ length: Number(process.env["SEEDS"] ?? 4) }, (_, seed) => seed + 1);

test("Q19: with random demand, transactions settle within the budget, use it, and share it evenly", () => {
  for (const seed of SEEDS)
    wander(seed, ["transaction"], ({ pools, use }) => {
      const waiting = pools.filter(({ clients, servers }) => servers.length < Math.min(clients, 20));
      expect(use.used, `seed ${seed}`).toBeLessThanOrEqual(BUDGET);
      if (waiting.length === 0) return;
      expect(use.used, `seed ${seed}`).toBeGreaterThanOrEqual(BUDGET - 2 * pools.length);
      expect(Math.max(...held(...pools)) - Math.min(...held(...waiting)), `seed ${seed}`).toBeLessThanOrEqual(
        3,
      );
    });
});

test("Q19: with random demand in both modes, each pool gets in, and no burst takes more than the reserve", () => {
  for (const seed of SEEDS)
    wander(seed, ["transaction", "session"], ({ pools, use }, most) => {
      expect(most, `seed ${seed}`).toBeLessThanOrEqual(BUDGET + use.reserve);
      expect(use.used, `seed ${seed}`).toBeLessThanOrEqual(BUDGET + pools.length);
      for (const { clients, servers } of pools) expect(servers.length > 0, `seed ${seed}`).toBe(clients > 0);
    });
});
