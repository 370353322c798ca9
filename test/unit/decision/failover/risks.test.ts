/** Damaged pages, unresolved names and collation versions, in the choice of a primary and in the impact of a change. */

import { describe, expect, test } from "bun:test";
import { NO_IMPACT_FACTS } from "../../../../src/cluster/failover/impact-facts.ts";
import type { MemberStatus } from "../../../../src/cluster/observation.ts";
import { STANDBY_LIMITS } from "../../../../src/cluster/parameters/parameter-rules.ts";
import { type ClusterState, memberName } from "../../../../src/cluster/state.ts";
import { decideCluster } from "../../../../src/decision/decide-cluster.ts";
import { chooseSuccessor } from "../../../../src/decision/failover/choose-successor.ts";
import { chooseTarget, type SwitchoverOccasion } from "../../../../src/decision/failover/choose-target.ts";
import { SWITCHOVER_OVERDUE_MS_MAX } from "../../../../src/decision/failover/decide-schedule.ts";
import { impactOf, type PlannedChange } from "../../../../src/decision/failover/impact.ts";
import {
  clusterState,
  clusterView,
  epoch,
  id,
  member,
  NOW_MS,
  pledgedStandby,
  primary,
  reign,
  standby,
} from "../../../support/situation.ts";

const NAMES = ["m1", "m2", "m3"];
const DAMAGE = { database: "shop", atMs: 1, dataId: "d" };

interface Troubles {
  readonly damaged?: readonly string[];
  readonly more?: Readonly<Record<string, Partial<MemberStatus>>>;
}

const lacking = (hosts: readonly string[], extra = {}) => ({
  obstacles: { names: hosts.map((host) => ({ host, why: "no answer", ...extra })) },
});
const OTHER_VERSION = {
  databases: { troubles: [{ database: "shop", kind: "version", name: "", why: "2.17" }] },
} as const;

/** m1 is the primary, and m2 has the highest priority. */
function stateWith({ damaged = [] }: Troubles, over: Partial<ClusterState> = {}): ClusterState {
  const members = NAMES.map((name) =>
    member(name, {
      tags: { failoverPriority: name === "m2" ? 10 : 0, isNoFailover: false },
      ...(damaged.includes(name) ? { damage: DAMAGE } : {}),
    }),
  );
  return clusterState({ members, ...over });
}

function viewWith(troubles: Troubles, over: Partial<ClusterState> = {}) {
  const seen = NAMES.map((name) => {
    const more = { databases: { troubles: [] }, ...troubles.more?.[name] };
    return [name, { postgres: name === "m1" ? primary(1, ["m2", "m3"]) : standby(), more }];
  });
  return clusterView(stateWith(troubles, over), Object.fromEntries(seen));
}

const targetWith = (troubles: Troubles, occasion: SwitchoverOccasion) =>
  chooseTarget(viewWith(troubles), reign(), { occasion }).target?.name;

function scheduledWith(troubles: Troubles, lateMs: number, over: Partial<ClusterState> = {}) {
  const times = { dueAtMs: NOW_MS - lateMs, atMs: 0 };
  const scheduledSwitchover = { id: "s", primaryId: id("m1"), targetId: id("m2"), by: "ann", ...times };
  return decideCluster(viewWith(troubles, { scheduledSwitchover, ...over }));
}

const risksIn = (troubles: Troubles, change: PlannedChange) =>
  impactOf(viewWith(troubles), change, NO_IMPACT_FACTS).risks ?? [];

describe.each<[string, Troubles, Troubles]>([
  ["a damaged page", { damaged: ["m2"] }, { damaged: ["m2", "m3"] }],
  ["an unresolved name", { more: { m3: lacking(["m2"]) } }, { more: { m1: lacking(["m2", "m3"]) } }],
  ["another collation", { more: { m2: OTHER_VERSION } }, { more: { m2: OTHER_VERSION, m3: OTHER_VERSION } }],
])("%s", (_name, ofM2, ofBoth) => {
  test("ranks a member below one of lower priority, and stops only the failback", () => {
    expect([targetWith({}, "optional"), targetWith(ofM2, "optional")]).toEqual(["m2", "m3"]);
    const occasions = ["optional", "needed", "failover", "return"] as const;
    expect(occasions.map((each) => targetWith(ofBoth, each))).toEqual(["m2", "m2", "m2", undefined]);
  });

  test("stands in the impact of a switchover to that member only", () => {
    expect(risksIn(ofM2, { kind: "switchover", toId: id("m2") })).toEqual([expect.stringContaining("m2")]);
    expect(risksIn(ofM2, { kind: "switchover" })).toEqual([]);
    expect(risksIn(ofBoth, { kind: "switchover" })).toHaveLength(1);
    expect(risksIn(ofBoth, { kind: "in-place" })).toEqual([]);
  });

  test("makes a scheduled switchover wait, until it is given up for that reason", () => {
    const waiting = scheduledWith(ofM2, 60_000);
    if (waiting.kind !== "hold") throw new Error(waiting.reason);
    expect(waiting).toMatchObject({ reason: "switchover-due", detail: expect.stringContaining("m2") });
    expect(scheduledWith(ofM2, SWITCHOVER_OVERDUE_MS_MAX - 1)).toMatchObject({
      change: { kind: "cancel-switchover", reason: waiting.detail },
    });
    expect(scheduledWith({}, 60_000).reason).toBe("switchover-scheduled");
  });
});

test.each<[string, Troubles]>([
  ["a name whose last address is used", { more: { m3: lacking(["m2"], { isRemembered: true }) } }],
  ["damage that all members have", { damaged: NAMES }],
])("%s stands in the impact, and holds nothing up", (_name, troubles) => {
  expect(targetWith(troubles, "return")).toBe("m2");
  expect(risksIn(troubles, { kind: "switchover" })).toHaveLength(1);
  expect(scheduledWith(troubles, 0).reason).toBe("switchover-scheduled");
});

test("other operations end while a scheduled switchover waits for a risk", () => {
  const times = { startedAtMs: NOW_MS, finishedAtMs: null };
  const start = {
    id: "op",
    kind: "start",
    memberId: id("m3"),
    by: "ann",
    status: "running",
    phase: "",
  } as const;
  const operations = [{ ...start, ...times, log: [] }];
  expect(scheduledWith({ damaged: ["m2"] }, 60_000, { operations }).reason).toBe("stop-ended");
});

test("the primary's name is a risk only for the standbys that have to connect anew", () => {
  const troubles = { more: { m3: lacking(["m1"]) } };
  const counts = ["m2", "m3"].map(
    (name) => risksIn(troubles, { kind: "standbys", standbyIds: [id(name)] }).length,
  );
  expect(counts).toEqual([0, 1]);
  expect(risksIn(troubles, { kind: "in-place" })).toHaveLength(1);
});

test("damage starts no failover, and takes nobody out of the synchronous standbys", () => {
  for (const name of NAMES) expect(decideCluster(viewWith({ damaged: [name] })).reason).toBe("steady");
});

test("a member with only a part of the pg_hba.conf rules ranks last, and is no veto", () => {
  const fenced = reign({ fence: { reason: "member-lost", preferredId: null, fencedAtWallMs: 0 } });
  const state = stateWith({}, { reign: fenced });
  const pledged = (at: number) => ({ postgres: pledgedStandby(at), promises: { pledgedEpoch: epoch(1) } });
  const more = { access: { revision: 2, problem: "rejected", isPartial: true } };
  const risks = risksIn({ more: { m2: more } }, { kind: "switchover", toId: id("m2") });
  expect(risks).toHaveLength(1);
  const successors = [100, 101].map((at) => {
    const seen = { m2: { ...pledged(at), more }, m3: pledged(100) };
    const found = chooseSuccessor(clusterView(state, seen, { fenceSinceMs: NOW_MS - 10_000 }), fenced);
    return found.kind === "chosen" ? memberName(state, found.memberId) : found.kind;
  });
  expect(successors).toEqual(["m3", "m2"]);
});

test("a failover passes over a damaged member, unless it has more WAL", () => {
  const fenced = reign({ fence: { reason: "member-lost", preferredId: null, fencedAtWallMs: 0 } });
  const state = stateWith({ damaged: ["m2"] }, { reign: fenced });
  const pledged = (at: number) => ({ postgres: pledgedStandby(at), promises: { pledgedEpoch: epoch(1) } });
  const successors = [100, 101].map((at) => {
    const view = clusterView(state, { m2: pledged(at), m3: pledged(100) }, { fenceSinceMs: NOW_MS - 200 });
    const found = chooseSuccessor(view, fenced);
    return found.kind === "chosen" ? memberName(state, found.memberId) : found.kind;
  });
  expect(successors).toEqual(["m3", "m2"]);
});

describe("a limit that standbys must match", () => {
  /** Takes the running and the wanted `max_connections` of m1, m2 and m3. */
  const limited = (...values: readonly (readonly [number, number])[]): Troubles => ({
    more: Object.fromEntries(
      values.map(([running, wanted], at) => {
        const others = Object.fromEntries(STANDBY_LIMITS.map((name) => [name, { running: 9, wanted: 9 }]));
        return [NAMES[at], { limits: { ...others, max_connections: { running, wanted } } }];
      }),
    ),
  });
  const [LOW, HIGH, RAISED] = [
    [100, 100],
    [300, 300],
    [100, 300],
  ] as const;
  const toM2 = { kind: "switchover", toId: id("m2") } as const;

  test("is named with the standbys that it would pause", () => {
    expect(risksIn(limited(LOW, HIGH, LOW), toM2)).toEqual([expect.stringMatching(/= 300, .* on m1, m3 /)]);
    expect(risksIn(limited(RAISED, LOW, HIGH), { kind: "in-place" })).toEqual([
      expect.stringMatching(/= 300, .* on m2 until/),
    ]);
    expect(risksIn(limited(LOW, LOW, HIGH), toM2)).toEqual([]);
  });

  test("is named if the change would lower it", () => {
    expect(risksIn(limited(HIGH, LOW, LOW), toM2)).toEqual([expect.stringContaining("from 300 to 100")]);
    expect(risksIn(limited([300, 100], HIGH, HIGH), { kind: "in-place" })).toEqual([
      expect.stringContaining("from 300 to 100"),
    ]);
  });

  test("is no risk of a rolling restart that raises it everywhere", () => {
    const standbyIds = [id("m2"), id("m3")];
    expect(risksIn(limited(RAISED, RAISED, RAISED), { ...toM2, standbyIds })).toEqual([]);
  });
});
