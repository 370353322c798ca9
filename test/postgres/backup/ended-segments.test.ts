/** What counts as a whole segment of WAL is compared with what PostgreSQL wrote. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { copyFileSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TimelineId } from "../../../src/base/ids.ts";
import { type Lsn, parseLsn } from "../../../src/base/lsn.ts";
import { completeWalUntil } from "../../../src/postgres/wal/wal-range.ts";
import { segmentName } from "../../../src/postgres/wal/wal-segments.ts";
import { PostgresFarm, type TestServer } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";

describe.each(postgresMajors().map((installation) => [installation.major, installation] as const))(
  "PostgreSQL %d",
  (_major, installation) => {
    let farm: PostgresFarm;
    let m1: TestServer;

    beforeAll(async () => {
      farm = await PostgresFarm.create(installation);
      m1 = await farm.addPrimary("m1", { parameters: { wal_keep_size: "1GB" } });
    });

    afterAll(() => farm.remove());

    const lsnOf = (sql: string): Lsn => {
      const said = m1.sql(sql);
      const lsn = parseLsn(said);
      if (!lsn.ok) throw new Error(said);
      return lsn.value;
    };

    const formOf = () => ({
      pageBytes: Number(m1.sql("SHOW wal_block_size")),
      segmentBytes: Number(m1.sql("SELECT setting FROM pg_settings WHERE name = 'wal_segment_size'")),
    });

    test.each([8, 16, 24])(
      "a segment is whole whose last record begins %d bytes before the end of a page",
      async (left) => {
        const form = formOf();
        m1.sql("SELECT pg_switch_wal()");
        const from = lsnOf("SELECT pg_current_wal_insert_lsn()");
        m1.sql(`DO $$ BEGIN
        WHILE (pg_current_wal_insert_lsn() - '0/0') % ${form.pageBytes} <> ${form.pageBytes - left} LOOP
          PERFORM pg_logical_emit_message(false, 'filler', repeat('x', (random() * 40)::int));
        END LOOP;
        PERFORM pg_switch_wal();
      END $$`);
        const now = lsnOf("SELECT pg_current_wal_insert_lsn()");
        const walDirectory = join(m1.paths.dataDirectory, "pg_wal");
        expect(await completeWalUntil(walDirectory, from, form)).toBe(
          (now - (now % form.segmentBytes)) as Lsn,
        );
      },
    );

    test("a segment that was ended early is whole from its last record on, and not before", async () => {
      const form = formOf();
      const { segmentBytes } = form;
      const walDirectory = join(m1.paths.dataDirectory, "pg_wal");
      const timeline = Number.parseInt(m1.sql("SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8)"), 16);
      const copies = mkdtempSync(join(tmpdir(), "gcm-segments-"));
      try {
        m1.sql("CREATE TABLE t (a text)");
        m1.sql("SELECT pg_switch_wal()");
        const from = lsnOf("SELECT pg_current_wal_lsn()");
        // The last record ends at many places of a page, and on many pages.
        for (let size = 1; size <= 40; size += 1) {
          const name = segmentName(
            timeline as TimelineId,
            lsnOf("SELECT pg_current_wal_lsn()"),
            segmentBytes,
          );
          m1.sql(`INSERT INTO t SELECT repeat('x', ${size * 97}) FROM generate_series(1, ${size})`);
          if (size % 8 === 0) {
            const begunAt = lsnOf("SELECT pg_current_wal_flush_lsn()");
            copyFileSync(join(walDirectory, name), join(copies, name));
            const startLsn = (begunAt - (begunAt % segmentBytes)) as Lsn;
            expect(await completeWalUntil(copies, startLsn, form)).toBe(startLsn);
          }
          m1.sql("SELECT pg_switch_wal()");
        }
        const now = lsnOf("SELECT pg_current_wal_lsn()");
        const begun = now - (now % segmentBytes);
        expect(begun - (from - (from % segmentBytes))).toBe(40 * segmentBytes);
        expect(await completeWalUntil(walDirectory, from, form)).toBe(begun as Lsn);
      } finally {
        rmSync(copies, { recursive: true });
      }
    });
  },
);
