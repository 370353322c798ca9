/** The primary m1 has failed. Only m2 was synchronous, and m3 followed outside the rule, as with `acrossZones`. */
import { expect, test } from "bun:test";
import { DEFAULT_TAGS } from "../../../../src/cluster/member.ts";
import type { StandbyStatus } from "../../../../src/cluster/observation.ts";
import type { Fence } from "../../../../src/cluster/safety/epoch-state.ts";
import { DEFAULT_QUORUM } from "../../../../src/cluster/spec/spec.ts";
import { type ClusterState, memberName } from "../../../../src/cluster/state.ts";
import { chooseSuccessor } from "../../../../src/decision/failover/choose-successor.ts";
import {
  clusterState,
  clusterView,
  cohort,
  epoch,
  lsn,
  member,
  NOW_MS,
  pledgedStandby,
  reign,
  type Seen,
  SHORT_SPEC,
  standby,
} from "../../../support/situation.ts";

const pledged = (end: number, more: Partial<StandbyStatus> = {}): Seen => ({
  postgres: pledgedStandby(end, more),
  promises: { pledgedEpoch: epoch(1) },
});
const NOT_PLEDGED: Seen = { postgres: standby() };
const DEGRADE = {
  spec: { ...SHORT_SPEC, durability: { ...DEFAULT_QUORUM, onQuorumLoss: "degrade" } },
} as const;

interface Given {
  readonly state?: Partial<ClusterState>;
  readonly fence?: Partial<Fence>;
  readonly fencedMs?: number;
}

/** Returns the successor with its first rule, or what the choice waits for. */
function choice(seen: Readonly<Record<string, Seen>>, { state: more, fence, fencedMs = 0 }: Given = {}) {
  const fenced = reign({
    cohort: cohort(1, "m2"),
    fence: { reason: "member-lost", preferredId: null, fencedAtWallMs: 0, ...fence },
  });
  const state = clusterState({ reign: fenced, ...more });
  const view = clusterView(state, { m2: pledged(100), ...seen }, { fenceSinceMs: NOW_MS - fencedMs });
  const found = chooseSuccessor(view, fenced);
  if (found.kind !== "chosen") return found.kind;
  const names = found.cohort.standbyIds.map((each) => memberName(state, each));
  return `${memberName(state, found.memberId)} with ${names.join(", ") || "nobody"}${found.loss ?? ""}`;
}

test("the standby outside the rule succeeds only if it has more WAL, so that the other one can follow it", () => {
  expect([99, 100].map((end) => choice({ m3: pledged(end) }))).toEqual(["m2 with m3", "m2 with m3"]);
  expect(choice({ m3: pledged(101) })).toBe("m3 with m2");
});

test("its pledge proves nothing, and it must show that it can replay its WAL", () => {
  expect(choice({ m2: NOT_PLEDGED, m3: pledged(101) })).toBe("waiting");
  expect(choice({ m3: pledged(101, { replayedLsn: lsn(90), isReplayUnproven: true }) })).toBe("replaying");
});

test("it does not succeed while another standby can follow the synchronous one", () => {
  const members = ["m1", "m2", "m3", "m4"].map((name) => member(name));
  expect(choice({ m3: pledged(101), m4: pledged(100) }, { state: { members } })).toBe("m2 with m4");
  expect(choice({ m3: NOT_PLEDGED, m4: pledged(100) }, { state: { members } })).toBe("m2 with m4");
});

test("F28: if it has more WAL and cannot succeed, the first rule does not name it", () => {
  const members = [
    member("m1"),
    member("m2"),
    member("m3", { tags: { ...DEFAULT_TAGS, isNoFailover: true } }),
  ];
  expect(choice({ m3: pledged(101) }, { state: { members } })).toBe("m2 with nobody");
  for (const end of [90, 110])
    expect(choice({ m3: pledged(120, { replayedLsn: lsn(end), damagedAtLsn: lsn(end) }) })).toBe(
      "m2 with nobody",
    );
});

test("the choice waits a limited time for its pledge, while its member is connected", () => {
  const planAfter = (fencedMs: number) => choice({ m3: NOT_PLEDGED }, { fencedMs });
  expect([planAfter(3_999), planAfter(4_000)]).toEqual(["patience", "m2 with nobody"]);
  expect(choice({ m3: { ...NOT_PLEDGED, isConnected: false } })).toBe("m2 with nobody");
});

test("it does not wait where nobody can have more WAL than the successor", () => {
  expect(choice({ m1: pledged(101), m3: NOT_PLEDGED })).toBe("m1 with m2");
  expect(choice({ m3: NOT_PLEDGED }, { fence: { reason: "switchover" } })).toBe("m2 with nobody");
});

test("its long replay is awaited only while the old primary's host is silent", () => {
  const m3 = pledged(99_000_000, { replayedLsn: lsn(90), isReplayUnproven: true });
  const m1: Seen = { postgres: { kind: "starting", detail: "" } };
  expect([choice({ m3 }), choice({ m1, m3 })]).toEqual(["replaying", "m2 with nobody"]);
  expect(choice({ m1, m3: pledged(101) })).toBe("m3 with m2");
});

test("with degrade, commits go on without it, so the choice neither waits for it nor takes it", () => {
  for (const m3 of [NOT_PLEDGED, pledged(101)])
    expect(choice({ m3 }, { state: DEGRADE })).toBe("m2 with nobody");
});
