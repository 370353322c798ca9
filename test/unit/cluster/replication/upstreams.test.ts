import { describe, expect, test } from "bun:test";
import { DEFAULT_TAGS, type Member } from "../../../../src/cluster/member.ts";
import { preferredUpstreams, whyUpstreamsAreRefused } from "../../../../src/cluster/replication/upstreams.ts";
import type { Upstreams } from "../../../../src/cluster/spec/spec.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { clusterState, id, member, SHORT_SPEC } from "../../../support/situation.ts";
import { wording } from "../../../support/wording/wording.ts";

const inZone = (name: string, zone: string | undefined, extra: Partial<Member> = {}) =>
  member(name, { tags: { ...DEFAULT_TAGS, ...(zone === undefined ? {} : { zone }) }, ...extra });

/** m1 and m2 are in zone a; m3, m4 and m5 in zone b. */
function two(upstreams: Upstreams, extra: Partial<ClusterState> = {}): ClusterState {
  return clusterState({
    members: [inZone("m1", "a"), inZone("m2", "a"), inZone("m3", "b"), inZone("m4", "b"), inZone("m5", "b")],
    spec: { ...SHORT_SPEC, replication: { upstreams } },
    ...extra,
  });
}

function followed(state: ClusterState, primary = "m1"): readonly string[] {
  const nameOf = (memberId: string) => state.members.find((each) => each.id === memberId)?.name;
  return state.members.map((each) =>
    `${each.name}: ${preferredUpstreams(state, id(primary), each).map(nameOf).join(" ")}`.trim(),
  );
}

describe("whom a member follows", () => {
  test("is a named member, unless that one is the primary, stopped or gone", () => {
    const named = { m3: "m2", m4: "m3" };
    expect(followed(two(named))).toEqual(["m1:", "m2:", "m3: m2", "m4: m3", "m5:"]);
    expect(followed(two(named), "m2")).toEqual(["m1:", "m2:", "m3:", "m4: m3", "m5:"]);
    const { members } = two(named);
    const stopped = members.map((each) =>
      each.name === "m2" ? { ...each, stopped: { by: "ann", atMs: 0 } } : each,
    );
    expect(followed(two(named, { members: stopped }))[2]).toBe("m3:");
    expect(followed(two(named, { members: members.filter(({ name }) => name !== "m2") }))[1]).toBe("m3:");
  });

  test("is the nearest: first whoever follows the primary, then whoever comes before it", () => {
    expect(followed(two({ m4: "nearest", m5: "nearest" }))).toEqual([
      "m1:",
      "m2:",
      "m3:",
      "m4: m3",
      "m5: m3 m4",
    ]);
    expect(followed(two({ m3: "nearest", m4: "nearest", m5: "nearest" }))).toEqual([
      "m1:",
      "m2:",
      "m3:",
      "m4: m3",
      "m5: m3 m4",
    ]);
    // The primary itself is the nearest.
    expect(followed(two({ m4: "nearest", m5: "nearest" }), "m3")).toEqual([
      "m1:",
      "m2:",
      "m3:",
      "m4:",
      "m5:",
    ]);
  });

  test("never forms a circle, whoever is down", () => {
    const names = ["m1", "m2", "m3", "m4", "m5"];
    const choices = [undefined, "nearest", ...names];
    let tried = 0;
    for (let seed = 0; seed < choices.length ** 4; seed += 1) {
      const chosen = ["m2", "m3", "m4", "m5"].map(
        (name, at) => [name, choices[Math.floor(seed / choices.length ** at) % choices.length]] as const,
      );
      const upstreams = Object.fromEntries(
        chosen.filter((each): each is [string, string] => each[1] !== undefined),
      );
      const state = two(upstreams);
      if (whyUpstreamsAreRefused(state, upstreams) !== null) continue;
      tried += 1;
      // All that anybody might follow, at once.
      const edges = new Map(
        state.members.map((each) => [each.id, preferredUpstreams(state, id("m1"), each)]),
      );
      const isRound = (at: (typeof state.members)[number]["id"], path: readonly string[]): boolean =>
        path.includes(at) || (edges.get(at) ?? []).some((next) => isRound(next, [...path, at]));
      if (state.members.some((each) => isRound(each.id, []))) throw new Error(JSON.stringify(upstreams));
    }
    expect(tried).toBeGreaterThan(500);
  });
});

test.each<readonly [Upstreams, string]>([
  [{ m9: "m1" }, wording("there-is-no-member", "m9")],
  [{ m3: "m9" }, wording("there-is-no-member", "m9")],
  [{ m3: "m3" }, wording("cannot-follow-itself", "m3")],
  [
    { m3: "m4", m4: "m5", m5: "m3" },
    wording("would-follow-that-is-circle", "m3", ["m4", "m5", "m3"].join(wording("which-follows"))),
  ],
  [{ m3: "w1" }, wording("is-witness", "w1")],
  [{ m3: "m6" }, wording("upstreams-is-being-removed", "m6")],
  [{ m7: "nearest" }, wording("has-no-zone", "m7")],
])("refuses %j", (upstreams, why) => {
  const state = two({});
  const more = [
    member("w1", { kind: "witness" }),
    inZone("m6", "b", { isLeaving: true }),
    inZone("m7", undefined),
  ];
  expect(whyUpstreamsAreRefused({ ...state, members: [...state.members, ...more] }, upstreams)).toStartWith(
    why,
  );
});
