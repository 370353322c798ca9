/** A cluster that has made 2,000 promotions works like a young one. Costs are counted as reads of the lists. */
import { expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { skippedHistories } from "../../../../src/agent/backup/timeline-gaps.ts";
import type { Command } from "../../../../src/cluster/command.ts";
import { epochOfTimeline, epochsOfTimelines } from "../../../../src/cluster/safety/timelines.ts";
import { ProposalQueue } from "../../../../src/consensus/proposals/proposal-queue.ts";
import { ANCESTOR_FILES_MAX, recreateHistoryFiles } from "../../../../src/postgres/backup/taken-timelines.ts";
import { clusterState, cohort, epoch, id, lsn, timeline } from "../../../support/situation.ts";

/** A history in which each epoch wrote one timeline. `reads` counts how often an entry's number was read. */
function historyOf(count: number) {
  const counter = { reads: 0 };
  const entries = Array.from({ length: count - 1 }, (_, index) => ({
    get timeline() {
      counter.reads += 1;
      return timeline(index + 1);
    },
    endLsn: lsn(index + 1),
    epoch: epoch(index + 1),
  }));
  return {
    counter,
    timeline: timeline(count),
    ancestors: entries,
    timelines: entries,
    walEpoch: epoch(count),
  };
}
type History = ReturnType<typeof historyOf>;

test.each([
  ["the search for skipped numbers", (history: History) => skippedHistories(history, null)],
  [
    "the epochs of all timelines",
    (history: History) => {
      const numbers = history.ancestors.map((each) => each.timeline);
      return numbers.map(epochsOfTimelines(history, numbers));
    },
  ],
])("ten times the timelines cost at most twelve times as much: %s", (_what, work) => {
  const [young, old] = [historyOf(200), historyOf(2_000)];
  work(young);
  work(old);
  expect(old.counter.reads).toBeLessThanOrEqual(12 * young.counter.reads);
});

test("many timelines get the same epochs as single ones, with gaps, repeats and in any order", () => {
  const timelines = [7, 2, 4, 4, 9].map((each, at) => ({ timeline: timeline(each), epoch: epoch(at + 1) }));
  const known = { timelines, walEpoch: epoch(8) };
  const numbers = [11, 1, 2, 3, 4, 5, 9, 7, 8, 10].map(timeline);
  expect(numbers.map(epochsOfTimelines(known, numbers))).toEqual(
    numbers.map((each) => epochOfTimeline(known, each)),
  );
});

test("only the latest ancestors get a history file", () => {
  const data = mkdtempSync(join(tmpdir(), "timelines-"));
  try {
    mkdirSync(join(data, "pg_wal"));
    recreateHistoryFiles(data, historyOf(2_000));
    const numbers = readdirSync(join(data, "pg_wal")).map((name) => Number.parseInt(name, 16));
    expect([numbers.length, Math.min(...numbers)]).toEqual([
      ANCESTOR_FILES_MAX + 1,
      2_000 - ANCESTOR_FILES_MAX,
    ]);
  } finally {
    rmSync(data, { recursive: true });
  }
});

test("a leader with a full disk accepts the entries of a failover, but no other large one", () => {
  const { ancestors, timelines, timeline: newest } = historyOf(2_000);
  const queue = new ProposalQueue({
    state: clusterState,
    isDiskFull: () => true,
    propose: () => ({ ok: true, ids: [{ term: 1, index: 1 }] }) as never,
  });
  const isAccepted = (change: Command["change"], by = "leader") =>
    queue.submit({ kind: "command", command: { id: "c", atMs: 1, by, change }, session: null }).ok;
  expect(isAccepted({ kind: "record-lineage", epoch: epoch(1), timeline: newest, ancestors })).toBe(true);
  const appointment = {
    memberId: id("m2"),
    previousEpoch: epoch(1),
    cohort: cohort(1, "m3"),
    passedOver: [],
  };
  const position = { timeline: newest, lsn: lsn(5_000) };
  expect(
    isAccepted({ kind: "appoint", ...appointment, position, timelines, reason: "most-advanced-appointed" }),
  ).toBe(true);
  const other = { kind: "set-member-tags", memberId: id("m2"), tags: {} } as Command["change"];
  expect([isAccepted(other), isAccepted(other, "x".repeat(9_000))]).toEqual([true, false]);
});
