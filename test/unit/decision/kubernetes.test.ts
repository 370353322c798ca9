import { describe, expect, test } from "bun:test";
import type { ClusterState } from "../../../src/cluster/state.ts";
import { decideShrink } from "../../../src/decision/kubernetes/decide-shrink.ts";
import { decideSlice, type ServiceRole, type Slice } from "../../../src/decision/kubernetes/decide-slice.ts";
import {
  clusterState,
  clusterView,
  epoch,
  id,
  member,
  primary,
  reign,
  type Seen,
  standby,
} from "../../support/situation.ts";

const inPod = (ip: string, postgres: Seen["postgres"], more = {}): Seen => ({
  postgres,
  more: { pod: { ip }, ...more },
});
const SEEN = {
  m1: inPod("ip1", primary(1, ["m2", "m3"])),
  m2: inPod("ip2", standby()),
  m3: inPod("ip3", standby()),
};
const STAMP = { clusterId: clusterState().clusterId, writer: "m2", epoch: 1, term: 5 };
const EMPTY: Slice = { stamp: null, endpoints: [] };
const M1: Slice = { stamp: STAMP, endpoints: [{ name: "m1", ip: "ip1" }] };
const FENCE = { reason: "switchover", preferredId: null, fencedAtWallMs: 0 } as const;

/** The addresses that are written, or why none are. */
function decided(
  role: ServiceRole,
  found: Slice,
  { state = clusterState(), seen = SEEN as Record<string, Seen>, isWritable = true } = {},
) {
  const decision = decideSlice({ ...clusterView(state, seen), term: 5, isWritable }, role, found);
  return decision.reason === "differs" ? decision.slice.endpoints.map(({ ip }) => ip) : decision.reason;
}

describe("the primary's slice", () => {
  test("gets the primary once it accepts writes, and keeps it while commits wait", () => {
    expect(decided("primary", EMPTY, { isWritable: false })).toEqual([]);
    expect(decided("primary", EMPTY)).toEqual(["ip1"]);
    expect(decided("primary", M1, { isWritable: false })).toBe("as-wanted");
  });

  test("is empty from the fence until the successor accepts writes", () => {
    expect(decided("primary", M1, { state: clusterState({ reign: reign({ fence: FENCE }) }) })).toEqual([]);
    const state = clusterState({ reign: reign({ epoch: epoch(2), primaryId: id("m3") }) });
    expect(decided("primary", M1, { state, isWritable: false })).toEqual([]);
    expect(decided("primary", M1, { state })).toEqual(["ip3"]);
  });

  test("keeps the address of a primary that this leader has never heard", () => {
    expect(decided("primary", M1, { seen: { m2: SEEN.m2 }, isWritable: false })).toBe("as-wanted");
  });

  test.each([{ term: 6 }, { epoch: 2 }])("is left to a leader that has written %j", (later) => {
    expect(decided("primary", { endpoints: [], stamp: { ...STAMP, ...later } })).toBe("newer-leader");
  });

  test("of another cluster is left alone, also if its writer has the name of a member here", () => {
    const stamp = { ...STAMP, clusterId: "other", term: 9, epoch: 9 };
    expect(decided("primary", { endpoints: [], stamp })).toBe("other-cluster");
    expect(decided("primary", { endpoints: [], stamp: { ...stamp, writer: "x" } })).toBe("other-cluster");
  });
});

test("the standbys' slice has those that serve readers, and never the primary", () => {
  expect(decided("standbys", EMPTY)).toEqual(["ip2", "ip3"]);
  for (const m3 of [{ ...SEEN.m3, silentMs: 9_000 }, inPod("ip3", standby(), { isNoLoadBalance: true })])
    expect(decided("standbys", EMPTY, { seen: { ...SEEN, m3 } })).toEqual(["ip2"]);
});

test("the standbys' slice has a former primary that may get writers only if no other standby serves", () => {
  const former = (ip: string) => inPod(ip, standby(), { pod: { ip, mayGetWriters: true } });
  const listedWith = (m3: Seen) => decided("standbys", EMPTY, { seen: { ...SEEN, m2: former("ip2"), m3 } });
  expect(listedWith(SEEN.m3)).toEqual(["ip3"]);
  expect(listedWith({ ...SEEN.m3, silentMs: 9_000 })).toEqual(["ip2"]);
  expect(listedWith(former("ip3"))).toEqual(["ip2", "ip3"]);
});

describe("a cluster that is to shrink", () => {
  const pods = [1, 2, 3, 4, 5].map((number) => member(`m${number}`, { name: `db-${number - 1}` }));
  const step = (extra: Partial<ClusterState>) =>
    decideShrink(clusterView(clusterState({ members: pods, ...extra }), SEEN), { prefix: "db", count: 3 });

  test("loses its last member first, and none with another name", () => {
    expect(step({})).toEqual({ reason: "surplus", name: "db-4" });
    const others = ["db-witness", "db-07", "db-2-7", "other-7"].map((name, at) =>
      member(`m${at + 6}`, { name }),
    );
    expect(step({ members: [...pods.slice(0, 3), ...others] })).toEqual({ reason: "as-wanted" });
  });

  test("moves its primary first, to a standby that serves if there is one", () => {
    const successors = ["db-1", "db-2", "db-0"];
    expect(step({ reign: reign({ primaryId: id("m4") }) })).toEqual({
      reason: "primary-surplus",
      successors,
    });
  });

  test("K21: loses nobody while one that stays lacks data, or a change runs", () => {
    const lacking = pods.map((each, at) => (at === 1 ? { ...each, data: "replace" as const } : each));
    expect(step({ members: lacking })).toEqual({ reason: "too-few-left", lacking: ["db-1"] });
    expect(step({ members: pods.slice(1) })).toEqual({ reason: "too-few-left", lacking: ["db-0"] });
    expect(step({ reign: reign({ fence: FENCE }) })).toEqual({ reason: "under-way" });
  });
});
