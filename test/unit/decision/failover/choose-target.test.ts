/** Which obstacle counts on which occasion. */
import { expect, test } from "bun:test";
import { DEFAULT_TAGS, type Member } from "../../../../src/cluster/member.ts";
import type { DatabaseProblem } from "../../../../src/cluster/status/database-problems.ts";
import { chooseTarget, type SwitchoverOccasion } from "../../../../src/decision/failover/choose-target.ts";
import {
  clusterState,
  clusterView,
  member,
  primary,
  reign,
  type Seen,
  standby,
} from "../../../support/situation.ts";

const OCCASIONS: readonly SwitchoverOccasion[] = [
  "later",
  "failover",
  "named",
  "needed",
  "optional",
  "return",
];
const CALM = { connectionFailingMs: null, writeFailingMs: null, postmasterStoppedMs: null, detail: null };
const having = (...kinds: readonly DatabaseProblem["kind"][]) => ({
  more: { databases: { troubles: kinds.map((kind) => ({ database: "shop", kind, name: "", why: "no" })) } },
});
const SLOW = { postgres: standby({ pace: { bytesPerSecond: 2_000, isSlow: true } }) };
const STOPPED = { stopped: { by: "ann", atMs: 0 } } as Partial<Member>;

function viewWith(seen: Partial<Seen>, extra: Partial<Member> = {}) {
  const m3 = member("m3", extra);
  const view = clusterView(clusterState({ members: [member("m1"), member("m2"), m3] }), {
    m1: { postgres: primary(1, ["m2", "m3"]), ...having() },
    m2: { postgres: standby(), ...having() },
    m3: { postgres: standby(), ...having(), ...seen },
  });
  return { view, m3 };
}

// One word for each of `OCCASIONS`. `wait`: refused, and the obstacle may pass.
test.each<[string, Partial<Seen>, Partial<Member>, string]>([
  ["is sound", {}, {}, "yes yes yes yes yes yes"],
  ["sorts otherwise", having("version"), {}, "yes yes yes yes yes no"],
  ["lacks a library", having("library"), {}, "yes yes yes yes no no"],
  ["replays slowly", SLOW, {}, "yes yes yes yes yes wait"],
  ["does not stream", { postgres: standby({ walReceiver: null }) }, {}, "yes yes wait wait wait wait"],
  ["is silent", { silentMs: 60_000 }, {}, "yes yes wait wait wait wait"],
  ["has lost its connection", { isConnected: false }, {}, "yes wait wait wait wait wait"],
  ["has unknown data", { more: { isRestored: true } }, {}, "yes wait wait wait wait wait"],
  [
    "refuses all sessions",
    { more: { checks: { ...CALM, refusal: { cause: "memory", why: "no", forMs: 5_000 } } } },
    {},
    "yes no no no no no",
  ],
  ["was stopped", {}, STOPPED, "yes no no no no no"],
  ["is being removed", {}, { isLeaving: true }, "no no no no no no"],
  ["has the tag no-failover", {}, { tags: { ...DEFAULT_TAGS, isNoFailover: true } }, "no no no no no no"],
  ["is a witness", {}, { kind: "witness" }, "no no no no no no"],
])("chooseTarget() of a member that %s", (_name, seen, extra, expected) => {
  const { view, m3 } = viewWith(seen, extra);
  const answers = OCCASIONS.map((occasion) => {
    const { target, mayBetterTargetAppear: mayImprove } = chooseTarget(view, reign(), {
      occasion,
      among: [m3],
    });
    return target !== null ? "yes" : mayImprove ? "wait" : "no";
  });
  expect(answers.join(" ")).toBe(expected);
});

test("chooseTarget() ranks a partial defect below the priority, and says when a preferred member may still come", () => {
  const tags = { ...DEFAULT_TAGS, failoverPriority: 10 };
  const choose = (seen: Partial<Seen>) => {
    const { target, mayBetterTargetAppear: mayImprove } = chooseTarget(
      viewWith(seen, { tags }).view,
      reign(),
      {
        occasion: "needed",
      },
    );
    return [target?.name, mayImprove];
  };
  expect(choose({})).toEqual(["m3", false]);
  expect(choose(having("library"))).toEqual(["m2", false]);
  expect(choose({ isConnected: false })).toEqual(["m2", true]);
});

test("a standby that replays slowly comes after one of lower priority", () => {
  const { view } = viewWith(SLOW, { tags: { ...DEFAULT_TAGS, failoverPriority: 1_000 } });
  expect(chooseTarget(view, reign(), { occasion: "needed" }).target?.name).toBe("m2");
});
