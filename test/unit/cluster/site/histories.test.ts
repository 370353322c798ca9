import { expect, test } from "bun:test";
import { withReport } from "../../../../src/cluster/site/link.ts";
import {
  FINGERPRINTS_MAX,
  historyWithFingerprints,
  isSameHistory,
  newestSharedTimeline,
} from "../../../../src/cluster/site/standby-cluster.ts";
import { history, OFFER, report } from "../../../support/site/site-situation.ts";
import { timeline } from "../../../support/situation.ts";

const marked = (number: number, mark: string) => ({ timeline: timeline(number), mark });

test.each([
  ["a failover of the source", history([50], "x"), history([50, 90], "y"), 2],
  ["a timeline that began elsewhere", history([50], "x"), history([60], "x"), 1],
  ["the same place, and another first record", history([50], "x"), history([50], "y"), 1],
  [
    "the same, seen one failover later",
    history([50], "x"),
    { ...history([50, 90]), earlierMarks: [marked(2, "y")] },
    1,
  ],
  ["an unknown mark", history([50], "x"), history([50]), 2],
  ["a source that is behind", history([50, 90]), history([50]), 2],
])("the newest shared timeline, with %s", (_, ours, theirs, shared) => {
  expect(newestSharedTimeline(ours, theirs)).toBe(timeline(shared));
});

test("histories are the same only with the same timelines, beginnings and known marks", () => {
  const others = [history([50]), history([50], "y"), history([60], "x"), history([50, 90], "x")];
  expect(others.map((other) => isSameHistory(history([50], "x"), other))).toEqual([
    true,
    false,
    false,
    false,
  ]);
});

test("marks that cannot be read any more are kept, of the last timelines only", () => {
  const ends = Array.from({ length: FINGERPRINTS_MAX + 3 }, (_, at) => at * 10);
  const known = ends.map((_, at) => marked(at + 2, `mark ${at + 2}`));
  const { mark, earlierMarks } = historyWithFingerprints(history(ends), known);
  expect(mark).toBe(`mark ${ends.length + 1}`);
  expect(earlierMarks).toEqual(known.slice(-FINGERPRINTS_MAX - 1, -1));
});

test("reports add up to the same in any order", () => {
  const reports = [
    report({ tookAt: 1, servedAt: 1, offer: OFFER }),
    report({ tookAt: 3 }),
    report({ tookAt: 3, tookFrom: timeline(4) }),
    report({ tookAt: 3, tookFrom: timeline(2), servedAt: 3 }),
    report({ tookAt: 3, tookFrom: timeline(2), refused: 5 }),
  ];
  const all = report({ tookAt: 3, tookFrom: timeline(2), refused: 5, servedAt: 3, offer: OFFER });
  expect(reports.reduce(withReport)).toEqual(all);
  expect([...reports.toReversed(), ...reports.slice(0, 2)].reduce(withReport)).toEqual(all);
});
