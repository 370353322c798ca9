/** The supervisor removes old WAL on request, and never a segment that PostgreSQL still needs (U11). */
import { expect, test } from "bun:test";
import { readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { Lsn } from "../../../src/base/lsn.ts";
import { epoch, PostgresFarm } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { until } from "../../support/until.ts";

const ALL = { kind: "trim-wal", beforeLsn: (2 ** 50) as Lsn, mostBytes: 2 ** 50 } as const;

test.each(postgresMajors().map((installation) => [installation.major, installation] as const))(
  "PostgreSQL %d: the archive, a slot, wal_keep_size and crash recovery each keep their segments",
  async (_major, installation) => {
    const farm = await PostgresFarm.create(installation);
    try {
      const m1 = await farm.addPrimary("m1", { parameters: { archive_mode: "on", wal_keep_size: "1GB" } });
      const oldest = () =>
        readdirSync(join(m1.paths.dataDirectory, "pg_wal"))
          .filter((name) => name.length === 24)
          .sort()[0];
      const nameAt = (lsn: string) => m1.sql(`SELECT pg_walfile_name((${lsn}) + 1)`);
      const write = (segments: number) => {
        for (let at = 0; at < segments; at += 1)
          m1.sql("INSERT INTO told VALUES (1); SELECT pg_switch_wal()");
        m1.sql("CHECKPOINT");
      };
      m1.sql("CREATE TABLE told (x int)");
      write(3);
      m1.sql("SELECT pg_create_physical_replication_slot('tool', true)");
      write(3);

      const first = oldest();
      await m1.ask(ALL);
      expect(oldest()).toBe(first);

      m1.sql("ALTER SYSTEM SET archive_command = 'true'");
      m1.sql("SELECT pg_reload_conf()");
      const waiting = "SELECT count(*) FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready'";
      await until("all is archived", async () => m1.sql(waiting) === "0" || null);
      await m1.ask({ ...ALL, beforeLsn: null });
      expect(oldest()).toBe(first);

      // A primary has a segment without a mark archived first, as a checkpoint does.
      const unmark = () =>
        rmSync(join(m1.paths.dataDirectory, "pg_wal", "archive_status", `${oldest()}.done`));
      unmark();
      await m1.ask(ALL);
      expect(oldest()).toBe(first);
      write(1);
      await until("all is archived", async () => m1.sql(waiting) === "0" || null);
      await m1.ask(ALL);
      expect(oldest()).toBe(nameAt("SELECT restart_lsn FROM pg_replication_slots"));

      m1.sql("SELECT pg_drop_replication_slot('tool')");
      const redo = nameAt("SELECT redo_lsn FROM pg_control_checkpoint()");
      m1.sql("INSERT INTO told VALUES (1); SELECT pg_switch_wal()");
      await until("all is archived", async () => m1.sql(waiting) === "0" || null);
      await m1.ask({ kind: "stop", mode: "immediate", deadlineMs: 10_000 });
      unmark();
      await m1.ask(ALL);
      expect(oldest()).not.toBe(redo);
      // A standby waits for no archiver.
      m1.runAsOwner(["touch", join(m1.paths.dataDirectory, "standby.signal")]);
      await m1.ask(ALL);
      expect(oldest()).toBe(redo);
      await m1.ask({ kind: "start", epoch: epoch(1) });
      await m1.probed("standby");
      await until("all is replayed", async () => m1.sql("SELECT count(*) FROM told") === "8" || null);
    } finally {
      await farm.remove();
    }
  },
);
