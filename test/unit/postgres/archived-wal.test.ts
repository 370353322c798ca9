/** WAL files from the archive: their names, and what tells another file from the wanted one. */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import {
  hasAllRecordsOf,
  segmentsBetween,
  whyFetchedSegmentIsInvalid,
} from "../../../src/postgres/backup/archived-wal.ts";
import { lsn, SYSTEM, timeline } from "../../support/situation.ts";
import { WalStream } from "../../support/wal-stream.ts";
import { wording } from "../../support/wording/wording.ts";

const FORM = { segmentBytes: 4 * 8192, pageBytes: 8192 };
const SEGMENT = FORM.segmentBytes;

describe("the files between two positions", () => {
  const names = (from: number, to: number, ...left: readonly (readonly [number, number])[]) =>
    segmentsBetween(
      {
        timeline: timeline(5),
        ancestors: left.map(([id, end]) => ({ timeline: timeline(id), endLsn: lsn(end) })),
      },
      lsn(from),
      lsn(to),
      SEGMENT,
    ).map(({ name }) => name.replace(/^0+(\d)0*(\d)$/, "$1/$2"));

  test("are whole segments, without the one that the primary has", () => {
    expect(names(SEGMENT + 100, 3 * SEGMENT)).toEqual(["5/1", "5/2"]);
    expect(names(3 * SEGMENT, 3 * SEGMENT)).toEqual([]);
  });

  test("have the name of the newest timeline that began in them", () => {
    expect(names(0, 4 * SEGMENT, [3, SEGMENT + 10], [4, SEGMENT + 20])).toEqual(["3/0", "5/1", "5/2", "5/3"]);
    expect(names(0, 3 * SEGMENT, [4, 2 * SEGMENT])).toEqual(["4/0", "4/1", "5/2"]);
  });
});

describe("a file from the archive", () => {
  let directory: string;
  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), "archived-"));
  });
  afterEach(() => rmSync(directory, { recursive: true }));

  const segment = { name: "", timeline: timeline(3), startLsn: lsn(2 * SEGMENT) };
  interface Contents {
    readonly pages?: number;
    readonly system?: string;
    readonly at?: number;
    readonly writtenOn?: number;
    readonly fill?: number;
  }
  const write = (name: string, contents: Contents): string => {
    const { pages = 4, system = SYSTEM, at = segment.startLsn, writtenOn = 3, fill = 7 } = contents;
    const bytes = Buffer.alloc(SEGMENT, fill);
    for (let page = 0; page < 4; page += 1) {
      const start = page * FORM.pageBytes;
      bytes.writeUInt32LE(writtenOn, start + 4);
      bytes.writeBigUInt64LE(page < pages ? BigInt(at + start) : 0n, start + 8);
    }
    bytes.writeBigUInt64LE(BigInt(system), 24);
    const file = join(directory, name);
    writeFileSync(file, bytes);
    return file;
  };
  const why = (fetched: Contents, own: Contents | null = null) =>
    whyFetchedSegmentIsInvalid(
      write("fetched", fetched),
      segment,
      SYSTEM,
      own === null ? null : write("own", own),
      FORM,
    );

  test("is taken if it is complete, and goes on where this member's WAL ends", async () => {
    expect(await why({})).toBeNull();
    expect(await why({ writtenOn: 2 })).toBeNull();
    expect(await why({}, { pages: 3 })).toBeNull();
    // The last page here may have been written further.
    expect(await why({}, { pages: 1, fill: 8 })).toBeNull();
  });

  test("may differ from this member's WAL from the page on which its timeline was left", async () => {
    const [fetched, own] = [write("fetched", {}), write("own", { pages: 3, fill: 8 })];
    const whyWithSwitchAt = (offset: number) =>
      whyFetchedSegmentIsInvalid(fetched, segment, SYSTEM, own, FORM, segment.startLsn + offset);
    expect(await whyWithSwitchAt(1_000)).toBeNull();
    expect(await whyWithSwitchAt(FORM.pageBytes)).toContain(wording("other-wal-than-this-member"));
  });

  test("is refused if it is another one", async () => {
    expect(await why({ system: "1" })).toContain(wording("another-system"));
    expect(await why({ at: 3 * SEGMENT })).toContain(wording("other-wal-than-its-name"));
    expect(await why({ writtenOn: 4 })).toContain(wording("other-wal-than-its-name"));
    expect(await why({}, { pages: 3, fill: 8 })).toContain(wording("other-wal-than-this-member"));
    writeFileSync(join(directory, "short"), "");
    expect(await whyFetchedSegmentIsInvalid(join(directory, "short"), segment, SYSTEM, null, FORM)).toContain(
      wording("it-has-not-bytes"),
    );
  });

  test("replaces this member's file only if it has all of its records, also those of the last page", async () => {
    const [ours, theirs] = [new WalStream(FORM, 2), new WalStream(FORM, 2)];
    const sharedLsn = ours.growTo(10_000);
    const ownLsn = ours.growTo(10_500);
    theirs.growTo(sharedLsn);
    theirs.growTo(SEGMENT, 104, 0xbb);
    const fetched = join(directory, "fetched");
    mkdirSync(fetched);
    const name = basename(theirs.writeSegment(fetched, 1, 0, SEGMENT));
    const mayReplace = () =>
      hasAllRecordsOf(fetched, directory, { name, timeline: timeline(1), startLsn: lsn(0) }, FORM);
    expect(await mayReplace()).toBe(true);
    ours.writeSegment(directory, 1, 0, sharedLsn);
    expect(await mayReplace()).toBe(true);
    ours.writeSegment(directory, 1, 0, ownLsn);
    expect(await mayReplace()).toBe(false);
  });
});
