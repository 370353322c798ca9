/** The archive gets a file for each skipped timeline number, and loses none for it. */
import { expect, test } from "bun:test";
import { skippedHistories, TimelineGaps } from "../../../../src/agent/backup/timeline-gaps.ts";
import { lsn, timeline } from "../../../support/situation.ts";

const [SKIPPED, OWN] = ["00000002.history", "00000003.history"];

function gapsOf(has: (wal: string) => boolean) {
  const marks: string[] = [];
  const time = { ms: 0 };
  const gaps = new TimelineGaps({
    isInArchive: async (wal) => has(wal),
    mark: async (wal, as) => marks.push(`${wal} ${as}`),
    clock: { nowMs: () => time.ms },
    log: { info: () => undefined, warn: () => undefined },
  });
  return { gaps, marks, time, close: () => gaps.close(timeline(3), [SKIPPED], "fetch") };
}

test("numbers that are no ancestors are skipped, from where the archive begins", () => {
  const ancestors = [1, 3].map((each) => ({ timeline: timeline(each), endLsn: lsn(each) }));
  const lineage = { timeline: timeline(5), ancestors };
  expect(skippedHistories(lineage, null)).toEqual([SKIPPED, "00000004.history"]);
  expect(skippedHistories(lineage, "000000030000000000000001")).toEqual(["00000004.history"]);
});

test.each([
  ["lacks the number", [OWN], [`${SKIPPED} offered`]],
  ["has the real history", [OWN, SKIPPED], []],
  ["lacks the primary's own history, or is away", [], []],
])("an archive that %s", async (_what, files: string[], expected: string[]) => {
  const { marks, close } = gapsOf((wal) => files.includes(wal));
  await close();
  expect(marks).toEqual(expected);
});

test("nothing is offered to an archive that went away between two questions", async () => {
  const answers = [true];
  const { marks, close } = gapsOf(() => answers.pop() ?? false);
  await close();
  expect(marks).toEqual([]);
});

test("a refused file is taken back, and offered again later", async () => {
  const { gaps, marks, time, close } = gapsOf((wal) => wal === OWN);
  const refused = () => gaps.skipRefusedPlaceholder([SKIPPED], { failedWal: SKIPPED, failedCount: 1 });
  await refused();
  await close();
  expect(marks).toEqual([`${SKIPPED} archived`]);
  time.ms += 60_000;
  await close();
  await refused();
  expect(marks).toEqual([`${SKIPPED} archived`, `${SKIPPED} offered`]);
});
