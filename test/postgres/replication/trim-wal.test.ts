/** The supervisor removes old WAL on request, and never a segment that PostgreSQL still needs (U11). */
import { expect, test } from "bun:test";
import { readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { Lsn } from "../../../src/base/lsn.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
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

for (const installation of postgresMajors())
  test(`PostgreSQL ${installation.major}: a slot keeps the segments of a position that is not saved yet, and an invalid slot keeps none`, async () => {
    const farm = await PostgresFarm.create(installation);
    await using cleanup = new AsyncDisposableStack();
    cleanup.defer(() => farm.remove());
    const m1 = await farm.addPrimary("m1", { parameters: { wal_keep_size: "1GB" } });
    const oldest = () =>
      readdirSync(join(m1.paths.dataDirectory, "pg_wal"))
        .filter((name) => name.length === 24)
        .sort()[0];
    const setting = (name: string, value: string) => m1.sql(`ALTER SYSTEM SET ${name} = '${value}'`);
    const slotsFromLsn = async () => (await m1.probe.keepSettings(WAIT_MS_MAX)).slotsFromLsn;
    m1.sql("CREATE TABLE told (x int)");
    const write = () => {
      for (let at = 0; at < 3; at += 1) m1.sql("INSERT INTO told VALUES (1); SELECT pg_switch_wal()");
      m1.sql("CHECKPOINT");
    };
    write();
    const [first, currentLsn] = [oldest(), m1.sql("SELECT pg_current_wal_lsn()")];
    const held = m1.sql(`SELECT pg_walfile_name('${currentLsn}')`);
    write();
    write();
    m1.sql("SELECT pg_create_physical_replication_slot('tool')");
    expect(await slotsFromLsn()).toBeNull();

    // pg_receivewal continues after the last segment in its directory.
    const received = join(m1.paths.stateDirectory, "received");
    m1.runAsOwner(["install", "-D", "-t", received, join(m1.paths.dataDirectory, "pg_wal", held)]);
    const endLsn = m1.sql(
      `SELECT '${currentLsn}'::pg_lsn + 1.5 * setting::int FROM pg_settings WHERE name = 'wal_segment_size'`,
    );
    const [directory = "", port] = [m1.sql("SHOW unix_socket_directories"), m1.sql("SHOW port")];
    const receive = [
      "-h",
      directory,
      "-p",
      port,
      "-U",
      "postgres",
      "-S",
      "tool",
      "-D",
      received,
      "-n",
      "-E",
      endLsn,
    ];
    m1.runAsOwner([join(m1.binDirectory, "pg_receivewal"), ...receive]);
    const slotLsn = await slotsFromLsn();
    const slotSegment = m1.sql("SELECT pg_walfile_name(restart_lsn + 1) FROM pg_replication_slots");
    expect(slotSegment < m1.sql("SELECT redo_wal_file FROM pg_control_checkpoint()")).toBe(true);

    // The files say that wal_keep_size retains nothing, and the server is not reloaded.
    setting("wal_keep_size", "0");
    await m1.ask({ ...ALL, beforeLsn: null });
    expect(oldest()).toBe(first);
    await m1.ask({ ...ALL, beforeLsn: slotLsn as Lsn });
    expect(oldest()).toBe(slotSegment);

    setting("wal_keep_size", "1GB");
    // Only an idle slot is invalidated while wal_keep_size retains its WAL, and it keeps its position.
    if (installation.major < 18) return;
    setting("idle_replication_slot_timeout", "1s");
    m1.sql("SELECT pg_reload_conf()");
    await until("the slot is invalid", async () => {
      m1.sql("CHECKPOINT");
      return m1.sql("SELECT invalidation_reason FROM pg_replication_slots") === "idle_timeout" || null;
    });
    expect(await slotsFromLsn()).toBeNull();
    await m1.ask(ALL);
    expect(oldest()).toBe(m1.sql("SELECT redo_wal_file FROM pg_control_checkpoint()"));
  });

for (const installation of postgresMajors().slice(-1))
  test("a file that a checkpoint has left for the archiver does not hide the gap after it", async () => {
    const farm = await PostgresFarm.create(installation);
    await using cleanup = new AsyncDisposableStack();
    cleanup.defer(() => farm.remove());
    const parameters = { archive_mode: "on", archive_command: "false", wal_keep_size: "0" };
    const m1 = await farm.addPrimary("m1", { parameters });
    m1.sql("CREATE TABLE told (x int)");
    const finishSegment = () => {
      m1.sql("INSERT INTO told VALUES (1)");
      return m1.sql("SELECT pg_walfile_name(pg_switch_wal())");
    };
    const [unarchived, archived] = [finishSegment(), finishSegment()];
    await m1.ask({ kind: "mark-wal", wal: archived, as: "archived" });
    m1.sql("CHECKPOINT");
    expect(m1.sql(`SELECT name FROM pg_ls_waldir() WHERE name IN ('${unarchived}', '${archived}')`)).toBe(
      unarchived,
    );
    const redoSegmentLsn = m1.sql(
      "SELECT redo_lsn - '0/0' - (pg_walfile_name_offset(redo_lsn)).file_offset FROM pg_control_checkpoint()",
    );
    await until(
      "the WAL is reported from the gap on",
      async () => (await m1.look()).walFromLsn === Number(redoSegmentLsn) || null,
    );
  });
