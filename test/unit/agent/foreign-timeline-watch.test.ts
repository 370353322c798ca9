import { expect, test } from "bun:test";
import { ForeignTimelineWatch } from "../../../src/agent/backup/foreign-timeline-watch.ts";
import type { ArchiveComparison } from "../../../src/cluster/backup/archive.ts";
import { timeline } from "../../support/situation.ts";

const OWN = "00000003.history";
const NEXT = "00000004.history";
const SEGMENT = "000000030000000000000007";

/** A primary on timeline 3, and an archive with these answers. */
function watching(archive: Map<string, ArchiveComparison>) {
  let nowMs = 0;
  const asked: string[] = [];
  const counted: string[] = [];
  const quiet = () => {};
  const watch = new ForeignTimelineWatch({
    compareWithArchive: async (wal) => {
      asked.push(wal);
      return archive.get(wal) ?? "absent";
    },
    markAsArchived: async (wal) => counted.push(wal),
    clock: { nowMs: () => nowMs },
    log: { error: quiet, warn: quiet, info: quiet, debug: quiet },
  });
  /** One look a second. @returns what the last one found. */
  const after = async (seconds: number, failedWal: string | null = null, waiting = failedWal ? 1 : 0) => {
    let found: string | null = null;
    for (let second = 0; second < seconds; second += 1) {
      found = watch.check(timeline(3), { failedWal, waiting }, "cp");
      await new Promise(setImmediate);
      nowMs += 1_000;
    }
    return found;
  };
  return { after, asked, counted };
}

test("the next timeline is looked for once a minute, and named while the archive has it", async () => {
  const archive = new Map<string, ArchiveComparison>();
  const { after, asked } = watching(archive);
  expect(await after(59)).toBeNull();
  expect(asked).toEqual([NEXT]);
  archive.set(NEXT, "other");
  expect(await after(3)).toBe(NEXT);
  archive.clear();
  expect(await after(11)).toBeNull();
});

test("a refused file with other contents is named, and no longer once the archive has taken it", async () => {
  const { after, counted } = watching(new Map([[OWN, "other"]]));
  expect(await after(2, OWN)).toBe(OWN);
  expect(await after(1)).toBeNull();
  expect(counted).toEqual([]);
});

test("a refused history that is the same counts as archived, and a segment after it may still differ", async () => {
  const archive = new Map<string, ArchiveComparison>([
    [OWN, "same"],
    [SEGMENT, "other"],
  ]);
  const { after, counted } = watching(archive);
  expect(await after(1, OWN)).toBeNull();
  expect(await after(30, OWN, 0)).toBeNull();
  expect(counted).toEqual([OWN]);
  expect(await after(2, SEGMENT)).toBe(SEGMENT);
});

test("an archive that is away, and files of earlier timelines, are others' to report", async () => {
  const earlier = "000000020000000000000006";
  const { after, counted } = watching(new Map([[earlier, "other"]]));
  expect([await after(2, SEGMENT), await after(2, earlier), counted]).toEqual([null, null, []]);
});
