/** When a primary acknowledges a commit, also while its rule changes. `roadmap/0002-failover.md` lists the beliefs by their numbers. */

import { expect } from "bun:test";
import { renderSynchronousStandbyNames } from "../../../src/cluster/safety/synchronous-standby-names.ts";
import { isSynchronousFromStart } from "../../../src/postgres/failover/synchronous-from-start.ts";
import { type PlainServer, testOnPlainServers } from "../../support/postgres/plain-servers.ts";

const CHECKPOINTER = "backend_type = 'checkpointer'";
const RECEIVER = "backend_type = 'walreceiver'";

const rule = (k: number, ...names: readonly string[]) => ({
  synchronous_standby_names: renderSynchronousStandbyNames(k, names),
});
const senderOf = ({ name }: PlainServer) => `application_name = '${name}'`;

/** Waits until the standby's WAL sender has handled a report that was made after this call. */
async function untilNextReport(primary: PlainServer, standby: PlainServer): Promise<void> {
  await primary.untilSender(standby, `reply_time > '${primary.sql("SELECT now()")}'`);
  await primary.untilConfirmedBy(standby);
}

testOnPlainServers("P4: a commit waits until k named standbys have flushed it", async (servers) => {
  const primary = await servers.primary(rule(2, "a", "b", "c"));
  const a = await servers.standby("a", primary);
  const b = await servers.standby("b", primary);
  const unnamed = await servers.standby("d", primary);
  const thaw = await b.freeze(RECEIVER);

  const commit = await primary.commit(1);
  for (const standby of [a, unnamed]) await primary.untilConfirmedBy(standby);
  expect(commit.isWaiting()).toBe(true);
  thaw();
  expect(await commit.isAcknowledged()).toBe(true);
});

testOnPlainServers("P4: too few names, and the placeholder, block commits", async (servers) => {
  const primary = await servers.primary(rule(2, "a"));
  const standby = await servers.standby("a", primary);
  const commit = await primary.commit(1);
  await primary.untilConfirmedBy(standby);
  expect(commit.isWaiting()).toBe(true);

  await primary.reload(rule(1));
  await untilNextReport(primary, standby);
  expect(commit.isWaiting()).toBe(true);
  await primary.reload(rule(1, "a"));
  expect(await commit.isAcknowledged()).toBe(true);
});

testOnPlainServers("P4: a standby reports on connecting what it had before", async (servers) => {
  const primary = await servers.primary(rule(1, "renamed"));
  const standby = await servers.standby("a", primary);
  const commit = await primary.commit(1);
  await primary.untilConfirmedBy(standby);
  expect(commit.isWaiting()).toBe(true);

  // With such an interval, a standby that gets no new WAL makes no further report.
  const end = primary.walEnd();
  const primary_conninfo = `${primary.conninfo} application_name=renamed`;
  await standby.reload({ primary_conninfo, wal_receiver_status_interval: "1d" });
  await primary.untilSender({ name: "renamed" }, `flush_lsn - '0/0' >= ${end}`);

  // A report releases commits only after the sender has caught up, so the first one may not suffice.
  await standby.reload({ wal_receiver_status_interval: "1s" });
  expect(await commit.isAcknowledged()).toBe(true);
});

testOnPlainServers(
  "P4: a silent standby's position counts towards k until its sender exits",
  async (servers) => {
    const primary = await servers.primary(rule(2, "a", "b"));
    const a = await servers.standby("a", primary);
    const b = await servers.standby("b", primary);
    const commitOnAAlone = async (n: number) => {
      const thaw = await b.freeze(RECEIVER);
      const commit = await primary.commit(n);
      await primary.untilConfirmedBy(a);
      return { commit, thaw };
    };

    const first = await commitOnAAlone(1);
    const thawA = await a.freeze(RECEIVER);
    first.thaw();
    expect(await first.commit.isAcknowledged()).toBe(true);
    thawA();

    const second = await commitOnAAlone(2);
    await a.stop("immediate");
    await primary.until("(SELECT count(*) FROM pg_stat_replication) = 1");
    second.thaw();
    await primary.untilConfirmedBy(b);
    expect(second.commit.isWaiting()).toBe(true);
  },
);

testOnPlainServers(
  "P4: a position that k have confirmed counts after they have gone, and under the next rule",
  async (servers) => {
    const old = await servers.primary();
    const ahead = await servers.standby("a", old);
    old.sql("INSERT INTO kept SELECT 0 FROM generate_series(1, 5000)");
    await ahead.untilReplayed(old.walEnd());
    const primary = await servers.primary(rule(1, "a"), "other");
    await ahead.reload({ primary_conninfo: primary.conninfo });
    await primary.untilConfirmedBy(ahead);
    await ahead.stop("immediate");
    await primary.until("NOT EXISTS (SELECT FROM pg_stat_replication)");

    await primary.reload(rule(2, "b", "c"));
    expect(await (await primary.commit(1)).isAcknowledged()).toBe(true);
    primary.sql("SET synchronous_commit = local; INSERT INTO kept SELECT 0 FROM generate_series(1, 10000)");
    expect((await primary.commit(2)).isWaiting()).toBe(true);
  },
);

testOnPlainServers("P6: a sender shows and uses the old rule until it reloads itself", async (servers) => {
  const primary = await servers.primary(rule(1, "a"));
  const standby = await servers.standby("a", primary);
  const session = await primary.session("reloaded");

  // The postmaster signals its children one by one. Here it has got as far as the session.
  primary.configure(rule(1, "b"));
  process.kill(primary.pidOf("application_name = 'reloaded'"), "SIGHUP");
  expect(await session.ask("SHOW synchronous_standby_names")).toBe('ANY 1 ("b")');
  expect(await session.ask("SELECT sync_state FROM pg_stat_replication")).toBe("quorum");
  await session.ask("INSERT INTO kept VALUES (1)");

  process.kill(primary.pidOf(senderOf(standby)), "SIGHUP");
  await primary.untilSender(standby, "sync_state = 'async'");
  const commit = await primary.commit(2);
  await primary.untilConfirmedBy(standby);
  expect(commit.isWaiting()).toBe(true);
});

testOnPlainServers("P6: no column shows that a sender still uses the old k", async (servers) => {
  const primary = await servers.primary(rule(1, "a", "b"));
  const standby = await servers.standby("a", primary);
  const session = await primary.session("reloaded");
  const shown = "SELECT sync_state, sync_priority FROM pg_stat_replication";

  primary.configure(rule(2, "a", "b"));
  process.kill(primary.pidOf("application_name = 'reloaded'"), "SIGHUP");
  const shownBefore = await session.ask(shown);
  await session.ask("INSERT INTO kept VALUES (1)");

  await primary.reload(rule(2, "a", "b"));
  const commit = await primary.commit(2);
  await primary.untilConfirmedBy(standby);
  expect(commit.isWaiting()).toBe(true);
  expect(await session.ask(shown)).toBe(shownBefore);
});

testOnPlainServers(
  "P6: a late sender and a reloaded one acknowledge what neither rule would",
  async (servers) => {
    const primary = await servers.primary(rule(2, "a", "absent"));
    const leaving = await servers.standby("a", primary);
    const joining = await servers.standby("b", primary);
    const commit = await primary.commit(1);
    for (const standby of [leaving, joining]) await primary.untilConfirmedBy(standby);
    expect(commit.isWaiting()).toBe(true);

    await primary.freeze(senderOf(leaving));
    await primary.reload(rule(2, "b", "absent"));
    expect(await commit.isAcknowledged()).toBe(true);
  },
);

testOnPlainServers(
  "P7: commits wait only once the checkpointer has reloaded, which a checkpoint proves",
  async (servers) => {
    const primary = await servers.primary();
    const session = await primary.session("checkpointing");
    const thaw = await primary.freeze(CHECKPOINTER);
    await primary.reload(rule(1, "a"));
    const checkpoint = session.ask("CHECKPOINT");
    await primary.untilProcess("wait_event = 'CheckpointStart'");
    expect(await (await primary.commit(1)).isAcknowledged()).toBe(true);

    thaw();
    await checkpoint;
    const thawAgain = await primary.freeze(CHECKPOINTER);
    const commit = await primary.commit(2);
    await primary.reload(rule(0));
    expect(commit.isWaiting()).toBe(true);
    thawAgain();
    expect(await commit.isAcknowledged()).toBe(true);
  },
);

testOnPlainServers(
  "P7: only a checkpoint in a new session is sure to come after the reload",
  async (servers) => {
    const primary = await servers.primary();
    const session = await primary.session("earlier");
    const thaw = await primary.freezePostmaster();
    primary.configure(rule(1, "a"));
    process.kill(primary.postmasterPid, "SIGHUP");
    await session.ask("CHECKPOINT");
    await session.ask("INSERT INTO kept VALUES (1)");

    const later = primary.spawn("psql", "-Xqc", "CHECKPOINT", primary.conninfo);
    thaw();
    expect(await later.exited).toBe(0);
    expect((await primary.commit(2)).isWaiting()).toBe(true);
  },
);

testOnPlainServers(
  "P7: a standby's checkpoint proves the rule too, and it holds through the promotion",
  async (servers) => {
    const primary = await servers.primary();
    const late = await servers.standby("a", primary);
    const checkpointed = await servers.standby("b", primary);
    await late.freeze(CHECKPOINTER);
    for (const standby of [late, checkpointed]) await standby.reload(rule(1, "c"));
    checkpointed.sql("CHECKPOINT");

    for (const standby of [late, checkpointed]) await standby.promoteWithoutCheckpointer();
    // From 19 on, no promotion ends before the checkpointer has run once more.
    if (servers.installation.major < 19) expect(await (await late.commit(1)).isAcknowledged()).toBe(true);
    expect((await checkpointed.commit(1)).isWaiting()).toBe(true);
  },
);

testOnPlainServers("P7: a server that starts with a rule has it from its first commit", async (servers) => {
  const standby = await servers.copy("a");
  await standby.start("standby", rule(1, "c"));
  await standby.promoteWithoutCheckpointer();
  expect((await standby.commit(1)).isWaiting()).toBe(true);

  const primary = await servers.primary(rule(1, "c"));
  if (!isSynchronousFromStart(servers.installation.version)) primary.sql("CHECKPOINT");
  expect((await primary.commit(1)).isWaiting()).toBe(true);
});

testOnPlainServers(
  "P13: a waiting commit is invisible on the primary until its wait is cancelled",
  async (servers) => {
    const primary = await servers.primary(rule(1, "absent"));
    const standby = await servers.standby("a", primary);
    const commit = await primary.commit(1);
    await standby.untilReplayed(primary.walEnd());
    expect([primary.rows(), standby.rows()]).toEqual([[], [1]]);

    primary.sql("SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'");
    expect(await commit.output).toMatch(/^INSERT 0 1\nWARNING: +canceling wait for synchronous replication/);
    expect(primary.rows()).toEqual([1]);
  },
);

testOnPlainServers(
  "P14: each connection with a rule's name counts, in any case, but no cascading standby",
  async (servers) => {
    const primary = await servers.primary(rule(2, "a", "b"));
    const standby = await servers.standby("a", primary);
    const cascading = await servers.standby("b", standby);
    const commit = await primary.commit(1);
    await cascading.untilReplayed(primary.walEnd());
    await untilNextReport(primary, standby);
    expect(commit.isWaiting()).toBe(true);

    await cascading.reload({ primary_conninfo: `${primary.conninfo} application_name=A` });
    expect(await commit.isAcknowledged()).toBe(true);
  },
);
