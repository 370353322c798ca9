/** F36: which member an operator is offered when a loss must be accepted, and which others the offer names. */

import { expect, test } from "bun:test";
import { DEFAULT_TAGS } from "../../../../src/cluster/member.ts";
import type { EpochState } from "../../../../src/cluster/safety/epoch-state.ts";
import { LEASED_SYNC_STANDBYS } from "../../../../src/cluster/safety/epoch-state.ts";
import type { ClusterState, FailoverRecord } from "../../../../src/cluster/state.ts";
import { memberName } from "../../../../src/cluster/state.ts";
import { chooseSuccessor } from "../../../../src/decision/failover/choose-successor.ts";
import { warningsOf } from "../../../../src/decision/failover/offer-loss.ts";
import {
  clusterState,
  clusterView,
  cohort,
  epoch,
  id,
  lsn,
  member,
  NOW_MS,
  pledgedStandby,
  reign,
  type Seen,
  SHORT_SPEC,
  timeline,
} from "../../../support/situation.ts";

const written = (...epochs: number[]) =>
  epochs.map((each, at) => ({ timeline: timeline(at + 1), epoch: epoch(each) }));

/** m1 wrote timeline 2. m2 was appointed twice, at 100 and at 110, and is lost. */
const THIRD_EPOCH = {
  epoch: epoch(3),
  primaryId: id("m2"),
  appointedAt: { timeline: timeline(3), lsn: lsn(110) },
  cohort: cohort(1, "m3"),
  inheritedRules: [{ ...cohort(1, "m2", "m3"), isOfBefore: true }],
  timelines: written(0, 1, 2),
  lineage: null,
  fence: { reason: "member-lost", preferredId: null, fencedAtWallMs: 0 },
};

/** A pledged member that recorded `walEpoch` last, and whose WAL ends at this position. */
const at = (number: number, end: number, walEpoch = 1, extra = {}) => ({
  postgres: pledgedStandby(end, { timeline: timeline(number), ...extra }),
  promises: {
    pledgedEpoch: epoch(3),
    walEpoch: epoch(walEpoch),
    timelines: written(0, 1, 2).slice(0, walEpoch),
  },
});

interface Given extends Partial<ClusterState> {
  readonly ofEpoch?: Partial<EpochState>;
  readonly of?: Record<string, object>;
}

function succession(seen: Record<string, Seen>, { ofEpoch = {}, of = {}, ...ofState }: Given = {}) {
  const present = reign({ ...THIRD_EPOCH, ...ofEpoch });
  const members = ["m1", "m2", "m3", "m4"].map((name) => member(name, of[name]));
  const state = clusterState({ members, reign: present, ...ofState });
  const choice = chooseSuccessor(clusterView(state, seen, { selfId: id("m3"), fenceSinceMs: 0 }), present);
  return { state, choice, offer: "offer" in choice ? choice.offer : null };
}

function offered(seen: Record<string, Seen>, given?: Given) {
  const { state, offer } = succession(seen, given);
  const { memberId, alternatives } = offer ?? expect.unreachable();
  const named = alternatives.map(
    (each) => `${memberName(state, each.memberId)} ${each.wal}${each.canTakeOver ? "" : ", barred"}`,
  );
  return [memberName(state, memberId), ...named];
}

test("the failover waits, and offers a former primary or a standby that no rule names", () => {
  expect(succession({ m1: at(2, 100), m3: at(2, 90) }).choice.kind).toBe("waiting");
  expect(offered({ m1: at(2, 100), m3: at(2, 90) })).toEqual(["m1"]);
  expect(offered({ m1: at(2, 95), m3: at(2, 90), m4: at(2, 100) })).toEqual(["m4"]);
  expect(offered({ m1: at(2, 100), m3: at(2, 100) })).toEqual(["m1", "m3 equal"]);
});

test("a later epoch is ahead of a longer tail of an earlier one", () => {
  expect(offered({ m1: at(2, 500), m3: at(3, 105, 2) })).toEqual(["m3"]);
});

test("the offered member is appointed once its loss is accepted, with no standby that must not confirm commits", () => {
  const position = { timeline: timeline(2), lsn: lsn(100) };
  const acceptedLoss = { epoch: epoch(3), memberId: id("m1"), position, expiresAtMs: NOW_MS, by: "ann" };
  const of = { m4: { tags: { ...DEFAULT_TAGS, isNoSync: true } } };
  expect(
    succession({ m1: at(2, 100), m3: at(2, 90), m4: at(2, 90) }, { acceptedLoss, of }).choice,
  ).toMatchObject({
    kind: "chosen",
    memberId: id("m1"),
    cohort: cohort(1, "m3"),
  });
});

test.each([
  ["may not become the primary", { tags: { ...DEFAULT_TAGS, isNoFailover: true } }],
  ["is being removed", { isLeaving: true }],
  ["is being stopped", { stopped: { by: "ann", atMs: 0 } }],
])("a member that %s is named if it has more, and only then", (_, m1) => {
  expect(offered({ m1: at(2, 100), m3: at(2, 90) }, { of: { m1 } })).toEqual(["m3", "m1 more, barred"]);
  expect(offered({ m1: at(2, 90), m3: at(2, 90) }, { of: { m1 } })).toEqual(["m3"]);
});

test("a member that still replays is named, unless its files show that it has no more", () => {
  const replaying = (end?: number) => ({
    ...at(2, 60, 1, { isReplayingOwnWal: true }),
    more: end === undefined ? {} : { reach: { timeline: timeline(2), lsn: lsn(end) } },
  });
  for (const end of [undefined, 91])
    expect(offered({ m1: replaying(end), m3: at(2, 90) })).toEqual(["m3", "m1 unread, barred"]);
  expect(offered({ m1: replaying(90), m3: at(2, 90) })).toEqual(["m3"]);
  expect(offered({ m1: { ...replaying(), silentMs: 60_000 }, m3: at(2, 90) })).toEqual(["m3"]);
});

test("a member with unknown data is neither offered nor named", () => {
  expect(offered({ m1: { ...at(2, 100), more: { isRestored: true } }, m3: at(2, 90) })).toEqual(["m3"]);
});

test("a member that may have followed a later primary without a record is a candidate, if its WAL is longer", () => {
  expect(offered({ m3: at(3, 105, 2), m4: at(3, 108) })).toEqual(["m3", "m4 undecided"]);
  expect(offered({ m3: at(3, 105, 2), m4: at(3, 105) })).toEqual(["m3"]);
  const failovers = [{ epoch: epoch(1), from: "m4" } as FailoverRecord];
  expect(offered({ m3: at(3, 105, 2), m4: at(3, 108) }, { failovers })).toEqual(["m3"]);
});

test("data that a restore has replaced is offered only if no eligible member has the restored data", () => {
  const ofEpoch = {
    tookOverAt: { epoch: epoch(2), timeline: timeline(3), lsn: lsn(102), isRestored: true },
  } as const;
  const seen = { m1: at(3, 900), m3: at(3, 105, 2) };
  expect(offered(seen, { ofEpoch })).toEqual(["m3"]);
  expect(succession(seen, { ofEpoch }).offer?.undoesRestore).toBe(false);
  const of = { m3: { tags: { ...DEFAULT_TAGS, isNoFailover: true } } };
  expect(offered(seen, { ofEpoch, of })).toEqual(["m1", "m3 more, barred"]);
  expect(succession(seen, { ofEpoch, of }).offer?.undoesRestore).toBe(true);
});

test("under a lease, a member of the epoch's history comes before one whose timeline only has the same number", () => {
  const spec = { ...SHORT_SPEC, durability: { mode: "async", maxLagBytes: 5 } } as const;
  const ofEpoch = { cohort: LEASED_SYNC_STANDBYS, inheritedRules: [] };
  expect(offered({ m3: at(2, 90), m4: at(3, 108) }, { spec, ofEpoch })).toEqual(["m3", "m4 undecided"]);
});

test("a consent waits again if a member has returned that the operator was not warned of", () => {
  const position = { timeline: timeline(2), lsn: lsn(90) };
  const outcome = (m1: Seen, ...warnedOf: string[]) => {
    const acceptedLoss = {
      epoch: epoch(3),
      memberId: id("m3"),
      position,
      expiresAtMs: NOW_MS,
      by: "ann",
      warnedOf,
    };
    return succession({ m1, m3: at(2, 90) }, { acceptedLoss }).choice.kind;
  };
  const replaying = at(2, 60, 1, { isReplayingOwnWal: true });
  expect([outcome(at(2, 100)), outcome(replaying)]).toEqual(["waiting", "waiting"]);
  expect([outcome(at(2, 90)), outcome(replaying, `${id("m1")} unread`)]).toEqual(["chosen", "chosen"]);
});

test("a member is not named by the last status of a host that has failed, or if it reports no more without a pledge", () => {
  const unpledged = (end: number) => ({ postgres: pledgedStandby(end) });
  expect(offered({ m1: unpledged(91), m3: at(2, 90) })).toEqual(["m3", "m1 unread, barred"]);
  for (const m1 of [unpledged(90), { ...unpledged(91), isConnected: false }])
    expect(offered({ m1, m3: at(2, 90) })).toEqual(["m3"]);
});

test("a consent to an undecided member waits again if a better member has returned than it was compared with", () => {
  const seen = { m3: at(3, 105, 2), m4: at(3, 108) };
  const acceptedLoss = {
    epoch: epoch(3),
    memberId: id("m4"),
    position: { timeline: timeline(3), lsn: lsn(108) },
    expiresAtMs: NOW_MS,
    by: "ann",
    warnedOf: warningsOf(succession(seen).offer ?? expect.unreachable()),
  };
  const outcome = (end: number) => succession({ ...seen, m1: at(3, end, 2) }, { acceptedLoss }).choice.kind;
  expect([outcome(105), outcome(106)]).toEqual(["chosen", "waiting"]);
});

test("a consent does not outlast a warning because its member is being stopped", () => {
  const position = { timeline: timeline(2), lsn: lsn(90) };
  const consent = { epoch: epoch(3), memberId: id("m3"), position, expiresAtMs: NOW_MS, by: "ann" };
  const seen = { m1: at(2, 60, 1, { isReplayingOwnWal: true }), m3: at(2, 90) };
  const of = { m3: { stopped: { by: "ann", atMs: 0 } } };
  expect(succession(seen, { acceptedLoss: { ...consent, warnedOf: [] }, of }).choice.kind).toBe("waiting");
});
