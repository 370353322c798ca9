import { expect, test } from "bun:test";
import { type Backlog, judgeBacklog } from "../../../../src/decision/backup/archive-backlog.ts";

type Report = readonly [lastTakenAt: number | null, waiting: number, oldestWaitSeconds: number];

function verdicts(reports: readonly Report[]): string {
  let backlog: Backlog | null = null;
  const marks = reports.map(([lastTakenAt, waiting, oldestWaitSeconds]) => {
    backlog = judgeBacklog(backlog, { lastTakenAt, waiting, oldestWaitSeconds });
    return backlog?.isBehind ? "!" : "-";
  });
  return marks.join("");
}

test.each<[string, string, ...Report[]]>([
  ["a burst is archived within minutes", "---", [0, 900, 10], [100, 2000, 110], [280, 10, 290]],
  ["the backlog grows", "--!", [0, 100, 300], [59, 110, 330], [60, 110, 330]],
  ["the backlog needs an hour", "-!", [0, 400, 3600], [63, 393, 3663]],
  ["old files drain after a promotion", "---", [0, 900, 3600], [60, 600, 3000], [120, 300, 2000]],
  ["a backlog stops draining", "--!", [0, 900, 3600], [60, 600, 3000], [120, 600, 3000]],
  ["the archiver hangs, which has its own warning", "--", [0, 100, 300], [0, 900, 3600]],
  ["old files drain after an outage", "---", [0, 100, 300], [3600, 900, 3600], [3660, 600, 3000]],
  ["nothing was ever archived", "--", [null, 100, 300], [null, 900, 3600]],
  ["a warning lasts until no file is old", "-!!-", [0, 90, 300], [60, 99, 330], [120, 9, 300], [130, 5, 299]],
])("%s: %s", (_what, expected, ...reports) => expect(verdicts(reports)).toBe(expected));
