/** What a standby receives, replays and reports, and when. `roadmap/0002-failover.md` lists the beliefs by their numbers. */

import { expect } from "bun:test";
import { lsnOf, type PlainServer, testOnPlainServers } from "../../support/postgres/plain-servers.ts";

const RECEIVERS = "SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'walreceiver'";
/** With it, a consistent standby stops before the next commit. */
const HELD_REPLAY = { recovery_min_apply_delay: "1d" };
const RECOVERY_POINT = "Minimum recovery ending location";

const untilReplayIsHeld = (server: PlainServer) => server.untilProcess("wait_event = 'RecoveryApplyDelay'");

testOnPlainServers("P1: a primary sends no WAL that it has not flushed", async (servers) => {
  const primary = await servers.primary();
  await primary.freeze("backend_type = 'walwriter'");
  primary.sql("SET synchronous_commit = off; INSERT INTO kept VALUES (1)");

  // The state `streaming` says that the sender has sent all that it may.
  const standby = await servers.standby("a", primary);
  expect(lsnOf(primary.sender(standby, "sent_lsn"))).toBe(primary.walEnd());
  expect(primary.lsn("pg_current_wal_insert_lsn()")).toBeGreaterThan(primary.walEnd());
  expect([primary.rows(), standby.rows()]).toEqual([[1], []]);
});

testOnPlainServers("P1: flushed WAL survives SIGKILL, and is replayed by a standby", async (servers) => {
  const primary = await servers.primary({ synchronous_standby_names: "ANY 1 (a)" });
  const standby = await servers.standby("a", primary);
  await standby.pauseReplay();
  primary.sql("INSERT INTO kept SELECT 1 FROM generate_series(1, 30000)");
  primary.sql("INSERT INTO kept VALUES (2)");
  const end = primary.lsn("flush_lsn FROM pg_stat_replication");

  for (const server of [standby, primary]) {
    await server.kill();
    await server.start("standby");
    await server.untilLogged("waiting for WAL to become available");
    expect(server.walEnd()).toBeGreaterThanOrEqual(end);
    expect(server.rows()).toEqual([1, 2]);
  }
});

testOnPlainServers(
  "P2, P3: a standby opens before its own WAL is replayed, and connects only afterwards",
  async (servers) => {
    const primary = await servers.primary();
    const standby = await servers.standby("a", primary);
    primary.sql("INSERT INTO kept VALUES (1)");
    const end = primary.walEnd();
    await standby.untilReplayed(end);
    await standby.stop("immediate");
    expect(lsnOf(standby.control(RECOVERY_POINT))).toBeLessThan(end);

    await standby.start("standby", { primary_conninfo: primary.conninfo, ...HELD_REPLAY });
    await untilReplayIsHeld(standby);
    expect(standby.walEnd()).toBeLessThan(end);
    expect(standby.sql("SELECT pg_last_wal_receive_lsn() IS NULL")).toBe("t");
    expect(standby.sql(RECEIVERS)).toBe("0");

    await standby.reload({ recovery_min_apply_delay: "0" });
    await primary.untilConfirmedBy(standby);
    expect(standby.rows()).toEqual([1]);
  },
);

testOnPlainServers("P2: a receiver runs ahead of replay, but the next one waits for it", async (servers) => {
  const primary = await servers.primary();
  const standby = await servers.standby("a", primary, HELD_REPLAY);
  primary.sql("INSERT INTO kept VALUES (1)");
  await untilReplayIsHeld(standby);
  primary.sql("INSERT INTO kept VALUES (2)");
  await primary.untilConfirmedBy(standby);

  process.kill(standby.pidOf("backend_type = 'walreceiver'"), "SIGTERM");
  await standby.until(`(${RECEIVERS}) = 0`);
  primary.sql("INSERT INTO kept VALUES (3)");
  await untilReplayIsHeld(standby);
  expect(standby.sql(RECEIVERS)).toBe("0");
  expect(standby.lsn("pg_last_wal_receive_lsn()")).toBeLessThan(primary.walEnd());

  await standby.reload({ recovery_min_apply_delay: "0" });
  await standby.untilReplayed(primary.walEnd());
});

testOnPlainServers(
  "P3: a crashed primary opens at the end of its WAL, but not before its first checkpoint",
  async (servers) => {
    const primary = await servers.primary();
    const successor = await servers.standby("a", primary);
    await successor.promoteWithoutCheckpointer();
    for (const server of [primary, successor]) {
      server.sql("INSERT INTO kept VALUES (1)");
      await server.stop("immediate");
    }

    expect(lsnOf(primary.control(RECOVERY_POINT))).toBe(0);
    await primary.start("standby", HELD_REPLAY);
    expect(primary.rows()).toEqual([1]);

    expect(lsnOf(successor.control(RECOVERY_POINT))).toBeGreaterThan(0);
    await successor.start("standby", HELD_REPLAY);
    await untilReplayIsHeld(successor);
    expect(successor.rows()).toEqual([]);
  },
);

testOnPlainServers(
  "P5: a receiver outlives its `primary_conninfo`, and confirms, until replay needs WAL",
  async (servers) => {
    const primary = await servers.primary({ synchronous_standby_names: "ANY 1 (a)" });
    const standby = await servers.standby("a", primary, HELD_REPLAY);
    primary.sql("INSERT INTO kept VALUES (1)");
    await untilReplayIsHeld(standby);

    await standby.reload({ primary_conninfo: "" });
    await standby.untilLogged("WAL receiver process shutdown requested");
    expect(await (await primary.commit(2)).isAcknowledged()).toBe(true);
    expect(standby.sql("SELECT status FROM pg_stat_wal_receiver")).toBe("streaming");

    await standby.reload({ recovery_min_apply_delay: "0" });
    await standby.until(`(${RECEIVERS}) = 0`);
    await primary.until("NOT EXISTS (SELECT FROM pg_stat_replication)");
    expect((await primary.commit(3)).isWaiting()).toBe(true);
  },
);

testOnPlainServers(
  "P5: `pg_stat_activity` shows a receiver that still connects, and may confirm later",
  async (servers) => {
    const primary = await servers.primary({ synchronous_standby_names: "ANY 1 (a)" });
    const commit = await primary.commit(1);
    const thaw = await primary.freezePostmaster();
    const standby = await servers.copy("a");
    await standby.start("standby", { primary_conninfo: primary.conninfo });
    await standby.untilProcess("wait_event ILIKE 'LibpqWalReceiverConnect'");
    await standby.pauseReplay();

    await standby.reload({ primary_conninfo: "" });
    expect(standby.sql("SELECT status, sender_host IS NULL FROM pg_stat_wal_receiver")).toBe(
      servers.installation.major < 19 ? "" : "connecting|t",
    );
    expect(standby.sql(RECEIVERS)).toBe("1");
    thaw();
    expect(await commit.isAcknowledged()).toBe(true);
  },
);

testOnPlainServers(
  "P15: a standby with too low a limit pauses its replay, and goes on confirming",
  async (servers) => {
    const primary = await servers.primary();
    const standby = await servers.standby("a", primary);
    await primary.stop("fast");
    await primary.start("primary", { max_connections: "21", synchronous_standby_names: "ANY 1 (a)" });

    await standby.until("pg_get_wal_replay_pause_state() = 'paused'");
    expect(await (await primary.commit(1)).isAcknowledged()).toBe(true);
    expect(standby.rows()).toEqual([]);
  },
);

testOnPlainServers(
  "P16: a standby that admits no session confirms commits, and can be promoted",
  async (servers) => {
    const primary = await servers.primary({ synchronous_standby_names: "ANY 1 (a)" });
    const session = await primary.session("batch");
    await session.ask(`BEGIN; ${"SAVEPOINT s; INSERT INTO kept VALUES (0);".repeat(70)}`);
    const standby = servers.add("a");
    standby.run("pg_basebackup", "--no-sync", "-cfast", "-d", primary.conninfo, "-D", standby.directory);
    standby.launch("standby", { primary_conninfo: primary.conninfo });

    primary.sql("INSERT INTO kept VALUES (1)");
    await primary.untilSender(standby, `replay_lsn - '0/0' >= ${primary.walEnd()}`);
    expect(standby.log).toContain("consistent recovery state reached");
    expect(() => standby.rows()).toThrow("the database system is not yet accepting connections");
    await standby.promote();
    expect(standby.rows()).toEqual([1]);
  },
);
