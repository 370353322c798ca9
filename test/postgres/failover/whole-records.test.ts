/** Where the last whole record ends is read from the WAL's pages, and `pg_waldump` says whether that is right. */
import { expect, test } from "bun:test";
import { readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TimelineId } from "../../../src/base/ids.ts";
import { formatLsn, type Lsn, type Position, parseLsn } from "../../../src/base/lsn.ts";
import { segmentName } from "../../../src/base/wal-names.ts";
import { historyFileName } from "../../../src/cluster/backup/archive.ts";
import { whyFetchedSegmentIsInvalid } from "../../../src/postgres/backup/archived-wal.ts";
import { readCheckpointLsn, requireControlData } from "../../../src/postgres/control-data.ts";
import { endOfCompleteRecords } from "../../../src/postgres/wal/complete-records.ts";
import { RecoveryPages } from "../../../src/postgres/wal/recovery-pages.ts";
import { readRecordChain } from "../../../src/postgres/wal/replay-end.ts";
import { endOfWal } from "../../../src/postgres/wal/wal-end.ts";
import { endOfWalPages, newestWalPage } from "../../../src/postgres/wal/wal-pages.ts";
import { completeWalUntil } from "../../../src/postgres/wal/wal-range.ts";
import { recordLengthOf } from "../../../src/postgres/wal/wal-records.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { PostgresFarm } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";

const FORM = { segmentBytes: 16 * 2 ** 20, pageBytes: 8_192 };

function lsnOf(text: string): Lsn {
  const parsed = parseLsn(text);
  if (!parsed.ok) throw new Error(parsed.error);
  return parsed.value;
}

/** A record that begins a page stands behind its header, and the one before it ends with the page before. */
function endBefore(start: number): number {
  const header = start % FORM.segmentBytes < FORM.pageBytes ? 40 : 24;
  return start % FORM.pageBytes === header ? start - header : start;
}

test.each(postgresMajors().map((installation) => [installation.major, installation] as const))(
  "PostgreSQL %d: at the end of each page, with small records and with some that span pages and segments",
  async (_major, installation) => {
    const farm = await PostgresFarm.create(installation);
    try {
      const server = await farm.addPrimary("m1");
      server.sql("SELECT pg_create_physical_replication_slot('keeps_wal', true)");
      const from = lsnOf(server.sql("SELECT pg_current_wal_insert_lsn()"));
      const timeline = Number.parseInt(
        server.sql("SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8)"),
        16,
      ) as TimelineId;
      server.sql(`SELECT count(pg_logical_emit_message(true, 'test',
        repeat('x', CASE WHEN n = 19500 THEN 40000000 WHEN n % 1000 = 0 THEN 500000 ELSE n * 37 % 700 END))) FROM generate_series(1, 20000) n`);
      const to = lsnOf(server.sql("SELECT pg_current_wal_flush_lsn()"));
      await server.ask({ kind: "stop", mode: "immediate", deadlineMs: WAIT_MS_MAX });

      const wal = join(server.paths.dataDirectory, "pg_wal");
      const range = ["-p", wal, "-t", String(timeline), "-s", formatLsn(from), "-e", formatLsn(to)];
      const dump = Bun.spawnSync([join(installation.binDirectory, "pg_waldump"), ...range]).stdout.toString();
      const ends = [...dump.matchAll(/ lsn: (\S+),/g)].map(([, start = ""]) => endBefore(lsnOf(start)));
      const [first = 0, last = 0] = [ends[0], ends.at(-1)];
      expect(Math.floor(last / FORM.segmentBytes)).toBeGreaterThan(Math.floor(first / FORM.segmentBytes));
      const pageEnds = [];
      for (
        let lsn = (Math.floor(first / FORM.pageBytes) + 1) * FORM.pageBytes;
        lsn < last;
        lsn += FORM.pageBytes
      )
        pageEnds.push(lsn as Lsn);
      const expected = pageEnds.map((lsn) => ends.findLast((end) => end <= lsn) as Lsn);
      expect(pageEnds.map((lsn) => endOfCompleteRecords(wal, { timeline, lsn }, FORM))).toEqual(expected);
      // Some records end with their page.
      expect(expected.some((end) => end % FORM.pageBytes === 0)).toBe(true);
      const { checkpointLsn } = await requireControlData(installation, server.paths.dataDirectory);
      expect(readCheckpointLsn(server.paths.dataDirectory)).toBe(checkpointLsn);
      expect(await endOfWalPages(wal, FORM, checkpointLsn)).toBeGreaterThanOrEqual(to);
    } finally {
      await farm.remove();
    }
  },
);

test.each(postgresMajors().map((installation) => [installation.major, installation] as const))(
  "PostgreSQL %d: the WAL ends where the server says, also in segments that are used again",
  async (_major, installation) => {
    const farm = await PostgresFarm.create(installation);
    try {
      const server = await farm.addPrimary("m1");
      const wal = join(server.paths.dataDirectory, "pg_wal");
      const inserted = () => lsnOf(server.sql("SELECT pg_current_wal_insert_lsn()"));
      for (let round = 1; round <= 40; round += 1) {
        server.sql(`SELECT count(pg_logical_emit_message(true, 'test', repeat('x', ${round * 211})))
          FROM generate_series(1, ${round % 8 === 1 ? 2_000 : 1})`);
        const flushed = lsnOf(server.sql("SELECT pg_current_wal_flush_lsn()"));
        const end = (await endOfWal(wal))?.lsn ?? 0;
        // The server may write more by itself. At rest the three are equal.
        expect([round, flushed <= end && end <= inserted()]).toEqual([round, true]);
        if (round % 8 === 0) for (const each of ["SELECT pg_switch_wal()", "CHECKPOINT"]) server.sql(each);
      }

      // The timeline after this one leaves it a segment earlier, and gets the abandoned segment under its own name.
      server.sql("SELECT pg_create_physical_replication_slot('keeps_wal', true)");
      server.sql("SELECT pg_logical_emit_message(true, 'test', 'x')");
      const left = lsnOf(server.sql("SELECT pg_current_wal_flush_lsn()"));
      server.sql("SELECT pg_switch_wal()");
      server.sql("SELECT pg_logical_emit_message(true, 'test', repeat('x', 100000))");
      await server.ask({ kind: "stop", mode: "immediate", deadlineMs: WAIT_MS_MAX });
      const { timeline, lsn } = (await endOfWal(wal)) as Position;
      const next = (timeline + 1) as TimelineId;
      const path = (on: TimelineId, at: Lsn) => join(wal, segmentName(on, at, FORM.segmentBytes));
      const shared = readFileSync(path(timeline, left)).fill(0, left % FORM.segmentBytes);
      writeFileSync(path(next, left), shared);
      writeFileSync(join(wal, historyFileName(next)), `${timeline}\t${formatLsn(left)}\ttest\n`);
      renameSync(path(timeline, lsn), path(next, lsn));
      expect(await endOfWal(wal)).toEqual({ timeline: next, lsn: left });
      expect(newestWalPage(wal, FORM, readCheckpointLsn(server.paths.dataDirectory))?.page.lsn).toBeLessThan(
        lsn - (lsn % FORM.segmentBytes),
      );
    } finally {
      await farm.remove();
    }
  },
);

test.each(postgresMajors().map((installation) => [installation.major, installation] as const))(
  "PostgreSQL %d: the same records are read as by pg_waldump, also longer ones than a segment, and past an overwritten one",
  async (_major, installation) => {
    const farm = await PostgresFarm.create(installation);
    try {
      const { segmentBytes } = FORM;
      const server = await farm.addPrimary("m1");
      const { dataDirectory } = server.paths;
      const wal = join(dataDirectory, "pg_wal");
      const { timeline } = await server.probed("primary");
      const segmentAt = (lsn: number) => {
        const startLsn = (lsn - (lsn % segmentBytes)) as Lsn;
        return { name: segmentName(timeline, startLsn, segmentBytes), timeline, startLsn };
      };
      const emit = (bytes: number, isTransactional: boolean) =>
        lsnOf(
          server.sql(`SELECT pg_logical_emit_message(${isTransactional}, 'test', repeat('x', ${bytes}))`),
        );
      server.sql("SELECT pg_create_physical_replication_slot('keeps_wal', true)");
      const from = lsnOf(server.sql("SELECT pg_current_wal_insert_lsn()"));
      const closed = segmentAt(emit(2.5 * segmentBytes, false));
      const switchEnd = lsnOf(server.sql("SELECT pg_switch_wal()"));
      const cutOff = segmentAt(emit(1.5 * segmentBytes, true));
      await server.ask({ kind: "stop", mode: "immediate", deadlineMs: WAIT_MS_MAX });

      // A crash recovery without a promotion overwrites the rest of a record whose last segment is missing.
      rmSync(join(wal, cutOff.name));
      server.runAsOwner([
        join(installation.binDirectory, "postgres"),
        "--single",
        "-F",
        "-D",
        dataDirectory,
        "postgres",
      ]);
      const range = ["-p", wal, "-t", String(timeline), "-s", formatLsn(from)];
      const dump = Bun.spawnSync([join(installation.binDirectory, "pg_waldump"), ...range]).stdout.toString();
      expect(dump).toMatch(/OVERWRITE_CONTRECORD.*CHECKPOINT_SHUTDOWN/s);
      const dumped = [...dump.matchAll(/\/ *(\d+), tx: +\d+, lsn: (\S+),/g)].map(
        ([, length, start = ""]) => [lsnOf(start), Number(length)] as const,
      );
      expect(dumped.some(([, length]) => length > 2 * segmentBytes)).toBe(true);

      await using pages = new RecoveryPages(wal, { timeline, ancestors: [] }, FORM);
      const read: (readonly [Lsn, number])[] = [];
      const end = await readRecordChain(pages, from, ({ start, header }) => {
        read.push([start, recordLengthOf(header)]);
        return true;
      });
      expect(read).toEqual(dumped);
      expect(await endOfWal(wal)).toEqual({ timeline, lsn: end as Lsn });
      expect(await completeWalUntil(wal, from, FORM)).toBe(cutOff.startLsn);

      const { systemIdentifier } = await requireControlData(installation, dataDirectory);
      const fetched = join(dataDirectory, "fetched");
      const whyInvalidUpTo = (lsn: number) => {
        writeFileSync(fetched, readFileSync(join(wal, closed.name)).fill(0, lsn - closed.startLsn));
        return whyFetchedSegmentIsInvalid(fetched, closed, systemIdentifier, null, FORM);
      };
      expect(await whyInvalidUpTo(switchEnd)).toBeNull();
      for (const missingBytes of [4, 24, 100_000])
        expect(await whyInvalidUpTo(switchEnd - missingBytes)).not.toBeNull();
    } finally {
      await farm.remove();
    }
  },
);
