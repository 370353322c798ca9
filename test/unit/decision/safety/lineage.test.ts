import { expect, test } from "bun:test";
import type { EpochState } from "../../../../src/cluster/safety/epoch-state.ts";
import {
  beganWithRestoredData,
  type MemberWal,
  mayHaveFollowedUnrecorded,
  relateRecoveringServer,
  relateToHistory,
  switchPointOf,
  wasPromotedInEpoch,
} from "../../../../src/decision/safety/lineage.ts";
import { epoch, lsn, reign, timeline } from "../../../support/situation.ts";

/** Epoch 5 writes timeline 4, which grew out of 1 (left at 50), 2 (left at 100) and 3 (left at 150). */
const present: EpochState = reign({
  epoch: epoch(5),
  appointedAt: { timeline: timeline(3), lsn: lsn(150) },
  timelines: [
    { timeline: timeline(1), epoch: epoch(1) },
    { timeline: timeline(2), epoch: epoch(2) },
    { timeline: timeline(3), epoch: epoch(4) },
  ],
  lineage: {
    timeline: timeline(4),
    ancestors: [
      { timeline: timeline(1), endLsn: lsn(50) },
      { timeline: timeline(2), endLsn: lsn(100) },
      { timeline: timeline(3), endLsn: lsn(150) },
    ],
  },
});
/** PostgreSQL skips a number that it has seen in somebody's history file. */
const skipping: EpochState = {
  ...present,
  timelines: present.timelines.filter((each) => each.timeline !== timeline(2)),
  lineage: {
    timeline: timeline(4),
    ancestors: [
      { timeline: timeline(1), endLsn: lsn(50) },
      { timeline: timeline(3), endLsn: lsn(150) },
    ],
  },
};
/** Timeline 3 was left at 90, before it began: its server had lost WAL of timeline 2. */
const shortened: EpochState = {
  ...present,
  lineage: {
    timeline: timeline(4),
    ancestors: [
      { timeline: timeline(1), endLsn: lsn(50) },
      { timeline: timeline(2), endLsn: lsn(100) },
      { timeline: timeline(3), endLsn: lsn(90) },
    ],
  },
};
const promoting: EpochState = { ...present, lineage: null };

function own(number: number, position: number, walEpoch: number, timelines = present.timelines): MemberWal {
  return {
    timeline: timeline(number),
    replayedLsn: lsn(position),
    promises: { walEpoch: epoch(walEpoch), timelines },
  };
}
const early = present.timelines.slice(0, 1);

test.each([
  ["on the primary's timeline", own(4, 200, 5), present, "behind"],
  ["before the end of an ancestor", own(2, 90, 2), present, "behind"],
  ["at the very end of an ancestor", own(3, 150, 4), present, "behind"],
  ["beyond the end of an ancestor", own(3, 151, 4), present, "forked at 3:150"],
  ["beyond a timeline of the primary's number", own(5, 160, 4), present, "alien"],
  ["on a number that the primary's history leaves out", own(2, 90, 2, early), skipping, "forked at 1:50"],
  ["beyond what a later timeline kept of an ancestor", own(2, 95, 2), shortened, "alien"],
  ["within what a later timeline kept of an ancestor", own(2, 90, 2), shortened, "behind"],
  ["on another timeline of the primary's number", own(4, 160, 4), present, "alien"],
  ["on another timeline of an ancestor's number", own(2, 60, 3, early), present, "alien"],
  ["newer than another timeline of an ancestor's number", own(6, 200, 3, early), present, "alien"],
  [
    "no further than the appointed member, before its promotion is known",
    own(3, 150, 4),
    promoting,
    "behind",
  ],
  ["further than the appointed member, before its promotion is known", own(3, 151, 4), promoting, "unknown"],
  ["on an older timeline, before the promotion is known", own(2, 90, 2), promoting, "unknown"],
  ["on the new timeline already, before the promotion is known", own(4, 160, 5), promoting, "behind"],
  ["on another timeline of the appointed member's number", own(3, 120, 3, early), promoting, "alien"],
  [
    "on such a timeline, which the epoch does not list",
    own(3, 120, 3, early),
    { ...promoting, timelines: early },
    "alien",
  ],
  [
    "on another timeline of a listed number, before the promotion is known",
    own(2, 60, 3, early),
    promoting,
    "alien",
  ],
  [
    "in the first epoch, before its promotion is known",
    own(3, 150, 4),
    { ...promoting, appointedAt: null },
    "unknown",
  ],
  [
    "on a timeline that is older than the primary's history",
    own(1, 10, 1),
    { ...present, lineage: { timeline: timeline(4), ancestors: [] } },
    "alien",
  ],
] as const)("relate() %s", (_name, wal, to, expected) => {
  const relation = relateToHistory(wal, to);
  expect(
    relation.kind === "forked" ? `forked at ${relation.timeline}:${relation.atLsn}` : relation.kind,
  ).toBe(expected);
});

test.each([
  ["its books end with the reign before", own(4, 200, 4), present, true],
  [
    "they end with an earlier one: it may have visited a timeline that was given up",
    own(4, 200, 2),
    present,
    false,
  ],
  ["it is on another timeline than the reign", own(5, 200, 4), present, false],
  [
    "an ancestor of its is another one",
    own(4, 200, 4, [{ timeline: timeline(2), epoch: epoch(3) }]),
    present,
    false,
  ],
  [
    "the reign before wrote nothing that this one grew out of",
    own(4, 200, 5),
    { ...present, epoch: epoch(6) },
    false,
  ],
  [
    "another epoch lies in between, although it wrote nothing",
    own(4, 200, 4),
    { ...present, epoch: epoch(6) },
    false,
  ],
  [
    "the timeline has no parent",
    own(4, 200, 4),
    { ...present, lineage: { timeline: timeline(4), ancestors: [] } },
    false,
  ],
  ["the promotion is not recorded", own(4, 200, 4), promoting, false],
] as const)("a server may have followed into the epoch without its member: %s", (_name, wal, to, expected) =>
  expect(mayHaveFollowedUnrecorded(wal, to)).toBe(expected),
);

test("an epoch that was renumbered by a recovery is the same writer, but only up to its timeline", () => {
  // The member attributes timeline 4 to epoch 4, and the primary to epoch 5.
  const renumbering = (from: number, upTo: number) => {
    const renumbered = [{ from: epoch(from), to: epoch(5), timeline: timeline(upTo) }];
    return relateToHistory(own(4, 160, 4), { ...present, renumbered }).kind;
  };
  expect([renumbering(4, 4), renumbering(4, 3), renumbering(3, 4)]).toEqual(["behind", "alien", "alien"]);
});

test("a recovering server can follow only if its files and the timeline that it replays towards are of the history", () => {
  const recovering = (consistentLsn: number, newest: number) => {
    const recovery = {
      consistentAt: { timeline: timeline(3), lsn: lsn(consistentLsn) },
      newestTimeline: timeline(newest),
    };
    return relateRecoveringServer(recovery, own(3, 0, 5).promises, present).kind;
  };
  expect([recovering(150, 4), recovering(151, 4), recovering(150, 5)]).toEqual([
    "behind",
    "forked",
    "forked",
  ]);
});

test("the history leaves a timeline where it ended, or where the appointed member will be promoted", () => {
  const pointsIn = (of: EpochState) => [2, 3, 4].map((number) => switchPointOf(of, timeline(number)));
  expect(pointsIn(present)).toEqual([{ timeline: timeline(2), lsn: lsn(100) }, present.appointedAt, null]);
  expect(pointsIn(promoting)).toEqual([null, present.appointedAt, null]);
  expect(pointsIn({ ...promoting, appointedAt: null })).toEqual([null, null, null]);
});

test("F2: a standby on a newer timeline of this epoch was promoted before, unless it is being promoted now", () => {
  const was = (number: number, walEpoch: number, more = {}) =>
    wasPromotedInEpoch({ timeline: timeline(number), ...more }, { walEpoch: epoch(walEpoch) }, present);
  expect([was(4, 5), was(3, 5), was(4, 4), was(4, 5, { isPromoting: true })]).toEqual([
    true,
    false,
    false,
    false,
  ]);
});

test("an epoch began with restored data if it is itself the writer of the timeline of its appointment", () => {
  const epochs = [{ ...present, epoch: epoch(4) }, present, { ...present, appointedAt: null }];
  expect(epochs.map(beganWithRestoredData)).toEqual([true, false, false]);
});
