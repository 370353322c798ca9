/** Who may stream from whom, and where a promotion ends. `roadmap/0002-failover.md` lists the beliefs by their numbers. */

import { expect } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import {
  type PlainServer,
  type PlainServers,
  testOnPlainServers,
} from "../../support/postgres/plain-servers.ts";
import { untilTrue } from "../../support/until.ts";

const WAITS_FOR_A = { synchronous_standby_names: "ANY 1 (a)" };
const TIMELINE = "SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8)::int";

/** Returns a successor that waits for `a`, which has received the rows 1 beyond the fork, has not replayed them, and is disconnected. */
async function standbyBeyondFork(servers: PlainServers, { isInNextSegment = false } = {}) {
  const old = await servers.primary();
  const ahead = await servers.standby("a", old);
  const successor = await servers.standby("b", old, WAITS_FOR_A);
  await successor.promote();
  await ahead.pauseReplay();
  if (isInNextSegment) old.sql("SELECT pg_switch_wal()");
  old.sql("INSERT INTO kept SELECT 1 FROM generate_series(1, 5000)");
  await ahead.untilReceived(old.walEnd());
  await ahead.disconnect();
  return { successor, ahead };
}

async function resumeAndFollow(standby: PlainServer, source: PlainServer): Promise<void> {
  await standby.reload({ primary_conninfo: source.conninfo });
  standby.sql("SELECT pg_wal_replay_resume()");
}

/** Writes the rows `n` into a new segment, and returns its name. */
function fillSegment(primary: PlainServer, n: number): string {
  primary.sql("SELECT pg_switch_wal()");
  primary.sql(`INSERT INTO kept SELECT ${n} FROM generate_series(1, 10000)`);
  return primary.sql("SELECT pg_walfile_name(pg_current_wal_lsn())");
}

/** Overwrites the second half of the rows that `fillSegment` wrote, and their commit, with zeros. */
function zeroOut(server: PlainServer, segment: string): void {
  const path = join(server.directory, "pg_wal", segment);
  writeFileSync(path, readFileSync(path).fill(0, 300_000), { flag: "r+" });
}

testOnPlainServers(
  "P8, P9: a standby beyond the fork stays on its timeline, and confirms commits that it lacks",
  async (servers) => {
    const { successor, ahead } = await standbyBeyondFork(servers);
    await resumeAndFollow(ahead, successor);

    expect(await (await successor.commit(2)).isAcknowledged()).toBe(true);
    await ahead.untilLogged(
      "new timeline 2 forked off current database system timeline 1 before current recovery point",
    );
    expect(ahead.rows()).toEqual([1]);

    // It has fetched the history file, which does not fit its data.
    await ahead.stop("fast");
    ahead.launch("standby");
    await ahead.exited();
    expect(ahead.log).toMatch(/FATAL: +requested timeline 2 (does not contain|is not a child)/);
  },
);

testOnPlainServers("P8: a standby whose last segment begins beyond the fork is refused", async (servers) => {
  const { successor, ahead } = await standbyBeyondFork(servers, { isInNextSegment: true });
  const commit = await successor.commit(2);
  await resumeAndFollow(ahead, successor);

  await ahead.untilLogged("on timeline 1 is not in this server's history");
  expect(commit.isWaiting()).toBe(true);
});

testOnPlainServers(
  "P8: a standby with other WAL under the same number confirms, even ahead of its source",
  async (servers) => {
    const primary = await servers.primary();
    const standby = await servers.standby("a", primary);
    const twin = await servers.standby("b", primary, WAITS_FOR_A);
    for (const server of [standby, twin]) await server.disconnect();
    await twin.promote();
    const other = await servers.standby("c", primary);
    await other.promote();
    await standby.reload({ primary_conninfo: other.conninfo });
    other.sql("INSERT INTO kept SELECT 1 FROM generate_series(1, 5000)");
    await standby.untilReplayed(other.walEnd());
    expect([twin.sql(TIMELINE), other.sql(TIMELINE)]).toEqual(["2", "2"]);

    await standby.reload({ primary_conninfo: twin.conninfo });
    expect(await (await twin.commit(2)).isAcknowledged()).toBe(true);
    expect(standby.walEnd()).toBeGreaterThan(twin.walEnd());
    expect(standby.rows()).toEqual([1]);
  },
);

testOnPlainServers(
  "P8: a higher timeline, and one that the source's history lacks, are refused",
  async (servers) => {
    const primary = await servers.primary(WAITS_FOR_A);
    const second = await servers.standby("b", primary);
    const third = await servers.standby("c", primary, WAITS_FOR_A);
    const standby = await servers.standby("a", second);
    await second.promote();
    second.sql("INSERT INTO kept SELECT 1 FROM generate_series(1, 5000)");
    await standby.untilReplayed(second.walEnd());
    third.append("pg_wal/00000002.history");
    await third.promote();

    for (const [source, refusal] of [
      [primary, "highest timeline 1 of the primary is behind recovery timeline 2"],
      [third, "requested timeline 2 is not in this server's history"],
    ] as const) {
      const commit = await source.commit(2);
      await standby.reload({ primary_conninfo: source.conninfo });
      await standby.untilLogged(refusal);
      expect(commit.isWaiting()).toBe(true);
    }
  },
);

testOnPlainServers("P8: a standby passes on WAL that it has not replayed", async (servers) => {
  const primary = await servers.primary();
  const source = await servers.standby("a", primary);
  await source.pauseReplay();
  primary.sql("INSERT INTO kept VALUES (1)");
  const standby = await servers.standby("b", source);

  await standby.untilReplayed(primary.walEnd());
  expect([source.rows(), standby.rows()]).toEqual([[], [1]]);
});

testOnPlainServers(
  "P9: a standby chooses the next timeline before it has a record of it",
  async (servers) => {
    const old = await servers.primary();
    const standby = await servers.standby("a", old);
    const successor = await servers.standby("b", old);
    await standby.disconnect();
    old.sql("INSERT INTO kept VALUES (1)");
    await successor.untilReplayed(old.walEnd());
    await successor.promote();
    successor.sql("INSERT INTO kept VALUES (2)");

    // Without its slot, the standby gets the history file and no WAL.
    await standby.reload({ primary_conninfo: successor.conninfo, primary_slot_name: "missing" });
    await standby.untilLogged("new target timeline is 2");
    expect(standby.log).toContain('replication slot "missing" does not exist');
    expect(standby.rows()).toEqual([]);

    await standby.reload({ primary_slot_name: "" });
    await standby.untilReplayed(successor.walEnd());
    expect(standby.rows()).toEqual([1, 2]);
  },
);

testOnPlainServers(
  "P9: after crashes, a standby with the history file drops its WAL beyond the fork",
  async (servers) => {
    const { successor, ahead } = await standbyBeyondFork(servers);
    await resumeAndFollow(ahead, successor);
    await ahead.untilLogged("new timeline 2 forked off");
    successor.sql("INSERT INTO kept VALUES (2)");

    // The first start still reads the old timeline's segment, and fetches that of the new one.
    await ahead.stop("immediate");
    await ahead.start("standby", { primary_conninfo: successor.conninfo });
    await ahead.until("EXISTS (SELECT FROM pg_stat_wal_receiver WHERE receive_start_tli = 2)");
    await successor.untilSender(ahead, "write_lsn = pg_current_wal_flush_lsn()");
    expect(ahead.rows()).toEqual([1]);

    await ahead.stop("immediate");
    await ahead.start("standby");
    await ahead.untilLogged("waiting for WAL to become available");
    expect(ahead.rows()).toEqual([2]);
  },
);

testOnPlainServers(
  "P10: after the promote signal a standby receives and confirms until its replay has caught up",
  async (servers) => {
    const primary = await servers.primary(WAITS_FOR_A);
    const standby = await servers.standby("a", primary);
    const reader = await standby.session("reader");
    await reader.ask("BEGIN; SELECT FROM kept");
    await standby.pauseReplay();
    primary.sql("BEGIN; LOCK kept; INSERT INTO kept VALUES (1); COMMIT");

    // The signal ends the pause, and replay then waits for the reader.
    standby.signalPromotion();
    await standby.untilProcess("backend_type = 'startup' AND wait_event_type = 'Lock'");
    expect(standby.has("promote")).toBe(false);
    expect(() => standby.sql("SELECT pg_wal_replay_pause()")).toThrow("standby promotion is ongoing");
    expect(await (await primary.commit(2)).isAcknowledged()).toBe(true);

    await reader.close();
    await standby.until("NOT pg_is_in_recovery()");
    expect(standby.rows()).toEqual([1, 2]);
    await primary.until("NOT EXISTS (SELECT FROM pg_stat_replication)");
    expect((await primary.commit(3)).isWaiting()).toBe(true);
  },
);

testOnPlainServers("P10: a start forgets the promote signal", async (servers) => {
  const primary = await servers.primary();
  const standby = await servers.standby("a", primary);
  await standby.freeze("backend_type = 'startup'");
  standby.signalPromotion();
  await standby.stop("immediate");
  expect(standby.has("promote")).toBe(true);

  await standby.start("standby", { primary_conninfo: primary.conninfo });
  primary.sql("INSERT INTO kept VALUES (1)");
  await standby.untilReplayed(primary.walEnd());
  expect([standby.has("promote"), standby.sql("SELECT pg_is_in_recovery()")]).toEqual([false, "t"]);
});

testOnPlainServers(
  "P10: a promotion takes the first number without a history file, even in a gap",
  async (servers) => {
    const standby = await servers.copy("a");
    await standby.start("standby", { recovery_target_timeline: "current" });
    for (const timeline of [2, 3, 5]) standby.append(`pg_wal/0000000${timeline}.history`);
    await standby.promote();
    expect(standby.sql(TIMELINE)).toBe("4");
  },
);

testOnPlainServers(
  "P10: a promotion ends at the first damage, but never short of what was replayed",
  async (servers) => {
    const primary = await servers.primary();
    const paused = await servers.standby("a", primary);
    const earlyDamage = await servers.standby("b", primary);
    const lateDamage = await servers.standby("c", primary);
    await paused.pauseReplay();
    const [, early, late] = [fillSegment(primary, 1), fillSegment(primary, 2), fillSegment(primary, 3)];
    const end = primary.walEnd();
    await paused.untilReceived(end);
    for (const standby of [earlyDamage, lateDamage]) await standby.untilReplayed(end);
    for (const standby of [paused, earlyDamage, lateDamage]) await standby.disconnect();

    for (const standby of [paused, earlyDamage]) {
      zeroOut(standby, early);
      await standby.promote();
    }
    expect([paused.rows(), earlyDamage.rows()]).toEqual([[1], [1, 2, 3]]);

    // PostgreSQL reads its last record again, unless it still has that page in memory, and exits if it cannot.
    zeroOut(lateDamage, late);
    lateDamage.signalPromotion();
    await untilTrue(
      "the promotion ends",
      () => !lateDamage.isRunning || lateDamage.log.includes("ready to accept connections"),
    );
    if (lateDamage.isRunning) expect(lateDamage.rows()).toEqual([1, 2, 3]);
  },
);

testOnPlainServers(
  "P17: a start takes damage for the end of the WAL, even if it was replayed before",
  async (servers) => {
    const primary = await servers.primary();
    const standby = await servers.standby("a", primary);
    const [, segment] = [fillSegment(primary, 1), fillSegment(primary, 2), fillSegment(primary, 3)];
    await standby.untilReplayed(primary.walEnd());
    await standby.stop("immediate");
    zeroOut(standby, segment);

    await standby.start("standby");
    await standby.promote();
    expect(standby.rows()).toEqual([1]);
  },
);
