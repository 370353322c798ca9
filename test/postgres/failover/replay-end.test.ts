/** The end of the WAL is read from damaged files, and a real recovery of the same files says whether that is right. */
import { expect, test } from "bun:test";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { crc32c } from "../../../src/base/crc32c.ts";
import type { TimelineId } from "../../../src/base/ids.ts";
import { formatLsn, LSN_ZERO, type Lsn, parseLsn } from "../../../src/base/lsn.ts";
import { segmentName } from "../../../src/base/wal-names.ts";
import { historyFileName } from "../../../src/cluster/backup/archive.ts";
import { readControlData, walSizesOf } from "../../../src/postgres/control-data.ts";
import { endOfPagesAcrossGaps, findWalBeyondGap } from "../../../src/postgres/wal/beyond-gap.ts";
import { RecoveryPages } from "../../../src/postgres/wal/recovery-pages.ts";
import { endOfReplay } from "../../../src/postgres/wal/replay-end.ts";
import { readAncestors } from "../../../src/postgres/wal/timeline-history.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { PostgresFarm, type TestServer } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";

const SEGMENT = 16 * 2 ** 20;
const PAGE = 8_192;

function flushed(server: TestServer): Lsn {
  const parsed = parseLsn(server.sql("SELECT pg_current_wal_flush_lsn()"));
  if (!parsed.ok) throw new Error(parsed.error);
  return parsed.value;
}

function write(server: TestServer, count: number, bytes: string): Lsn {
  server.sql(
    `SELECT count(pg_logical_emit_message(true, 'test', repeat('x', ${bytes}))) FROM generate_series(1, ${count}) n`,
  );
  return flushed(server);
}

/** Changes the segment with this position; `at` is its place there. */
type Damage = (segment: Buffer, at: number) => void;

const NONE: Damage = () => {};
const ENDS: Damage = (segment, at) => void segment.fill(0, at);
const LOSES_A_SECTOR: Damage = (segment, at) => void segment.fill(0, at - (at % 512), at - (at % 512) + 512);
const FLIPS_A_BIT: Damage = (segment, at) => void segment.writeUInt8((segment[at] ?? 0) ^ 4, at);
/** As in a recycled segment: older pages follow, with sound records. */
const HAS_OLD_PAGES: Damage = (segment, at) => void segment.copy(segment, at, at - 4 * PAGE, at);
/** A sound record of another place begins exactly there. */
const hasStaleRecord =
  (linkLsn: number): Damage =>
  (segment, at) => {
    const record = Buffer.alloc(32);
    record.writeUInt32LE(record.length, 0);
    record.writeBigUInt64LE(BigInt(linkLsn), 8);
    const view = new DataView(record.buffer, record.byteOffset, record.length);
    record.writeUInt32LE(crc32c(view, 0, 20, crc32c(view, 24, record.length, 0)), 20);
    record.copy(segment, at);
  };
const LOSES_A_BLOCK: Damage = (segment, at) => void segment.fill(0, at, at + 4_096);

test.each(postgresMajors().map((installation) => [installation.major, installation] as const))(
  "PostgreSQL %d ends its recovery where the files were read to end",
  async (_major, { binDirectory, ...installation }) => {
    const farm = await PostgresFarm.create({ binDirectory, ...installation });
    try {
      // Its promotion has begun a timeline, in the segment that its parent has, too.
      const server = await farm.addPrimary("m1");
      const { timeline } = await server.probed("primary");
      const small = write(server, 3_000, "n * 37 % 700");
      server.sql("SELECT pg_switch_wal()");
      const switched = flushed(server);
      const long = write(server, 1, String(SEGMENT + 100_000));
      const lastButOne = write(server, 250, "100");
      const last = write(server, 250, "100");
      await server.ask({ kind: "stop", mode: "immediate", deadlineMs: WAIT_MS_MAX });

      // A promotion fills the rest of the timeline's first segment with copies of a page, and `pg_rewind` passes them on.
      const hasCopiedRecord: Damage = (segment, at) =>
        void segment.copy(segment, at, lastButOne % SEGMENT, (lastButOne % SEGMENT) + 256);
      const cases: readonly (readonly [string, number, Damage])[] = [
        ["whole", last, NONE],
        ["ends with a page", small - (small % PAGE) - PAGE, ENDS],
        ["ends inside a record", small - 3_001, ENDS],
        ["a sector is lost", small - 50_000, LOSES_A_SECTOR],
        ["a bit is flipped", last - 20_001, FLIPS_A_BIT],
        ["a bit is flipped just before the last record", last - 100, FLIPS_A_BIT],
        ["ends with a switch", switched, ENDS],
        ["a record lacks its second segment", long - (long % SEGMENT), ENDS],
        ["old pages follow a page", small - (small % PAGE), HAS_OLD_PAGES],
        ["old records follow a record", last, HAS_OLD_PAGES],
        ["a copy of a recent record begins at the end", last, hasCopiedRecord],
        ["a record of a recycled segment begins at the end", last, hasStaleRecord(last - 2 * SEGMENT)],
        [
          "a record with a near link that cannot be read begins at the end",
          last,
          hasStaleRecord(lastButOne + 8),
        ],
        ["the last segment loses its first block", last - (last % SEGMENT), LOSES_A_BLOCK],
        ["a page that a bisection tries is lost", last - (last % SEGMENT) + 16 * PAGE, LOSES_A_BLOCK],
      ];
      const copy = `${server.paths.dataDirectory}.copy`;
      const ends = new Set<number>();
      for (const [title, lsn, damage] of cases) {
        server.runAsOwner([
          "sh",
          "-c",
          'rm -rf "$2"; cp -a "$1" "$2"',
          "sh",
          server.paths.dataDirectory,
          copy,
        ]);
        const file = join(copy, "pg_wal", segmentName(timeline, lsn as Lsn, SEGMENT));
        const segment = readFileSync(file);
        damage(segment, lsn % SEGMENT);
        writeFileSync(file, segment);

        const control = await readControlData(binDirectory, copy);
        if (!control.ok) throw new Error(control.error);
        const history = { timeline, ancestors: readAncestors(copy, timeline) };
        await using pages = new RecoveryPages(join(copy, "pg_wal"), history, walSizesOf(control.value));
        const read = (knownLsn: Lsn) => endOfReplay(pages, control.value.redoLsn, knownLsn);
        const fromStart = await read(LSN_ZERO);
        const fromItsEnd = await read(fromStart ?? LSN_ZERO);
        const isReceived = damage === ENDS || damage === HAS_OLD_PAGES;
        const fromReceived = isReceived ? await read(lsn as Lsn) : fromStart;

        const end = { timeline, lsn: fromStart ?? LSN_ZERO };
        const pagesEnd = await endOfPagesAcrossGaps(pages, timeline, end.lsn);
        const beyond = await findWalBeyondGap(join(copy, "pg_wal"), end, pages.form, pagesEnd);
        const isInLastSegment = damage === FLIPS_A_BIT || damage === LOSES_A_BLOCK;
        const earlier = lsn < long - SEGMENT ? { endLsn: last } : null;
        expect([title, beyond]).toEqual([
          title,
          isInLastSegment ? { endLsn: last, mayBeUnflushed: true } : earlier,
        ]);

        server.runAsOwner(["rm", "-f", join(copy, "postmaster.pid")]);
        server.runAsOwner(["touch", join(copy, "recovery.signal")]);
        const single = [
          "--single",
          "-F",
          "-D",
          copy,
          "-c",
          "restore_command=false",
          "-c",
          "hot_standby=off",
          "postgres",
        ];
        server.runAsOwner([join(binDirectory, "postgres"), ...single]);
        const reached = readAncestors(copy, (timeline + 1) as TimelineId).at(-1)?.endLsn ?? LSN_ZERO;
        expect([title, fromStart, fromItsEnd, fromReceived]).toEqual([title, reached, reached, reached]);
        ends.add(reached);
      }
      expect(ends.size).toBeGreaterThan(5);

      // A timeline switch can recycle the parent's abandoned segment under the new timeline's name, for the same LSN.
      const wal = join(server.paths.dataDirectory, "pg_wal");
      const next = (timeline + 1) as TimelineId;
      const recycled = readFileSync(join(wal, segmentName(timeline, small, SEGMENT)));
      const pageLsn = small - (small % PAGE) - 2 * PAGE;
      for (let at = 0; at <= pageLsn % SEGMENT; at += PAGE) recycled.writeUInt32LE(next, at + 4);
      const abandoned = join(copy, "abandoned");
      mkdirSync(abandoned);
      writeFileSync(join(abandoned, segmentName(next, small, SEGMENT)), recycled);
      writeFileSync(
        join(abandoned, historyFileName(next)),
        `${timeline}\t${formatLsn((pageLsn - PAGE) as Lsn)}\t\n`,
      );
      const end = { timeline: next, lsn: (pageLsn + 64) as Lsn };
      expect(
        await findWalBeyondGap(abandoned, end, { segmentBytes: SEGMENT, pageBytes: PAGE }, LSN_ZERO),
      ).toBeNull();
    } finally {
      await farm.remove();
    }
  },
);
