/** A standby has received WAL that it has not replayed, part of it is damaged there, and the primary's host dies. */

import { expect } from "bun:test";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ClusterDocument } from "../../../src/api/status/cluster-documents.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { leaveOpen } from "../../support/open-transaction.ts";
import { processOf, tearAtSegmentEnd } from "../../support/postgres/torn-records.ts";

const ROWS = 20_000;

async function bringUp(life: ClusterLife): Promise<[LocalMember, LocalMember, LocalMember]> {
  await life.bringUp();
  await life.command("config", "set", "max_standby_streaming_delay=-1");
  const primary = await life.primary();
  const standbys = (await life.standbys()) as [LocalMember, LocalMember];
  await life.sql(primary, "CREATE TABLE kept (n int); CREATE TABLE reported (n int)");
  for (const standby of standbys)
    await life.until("the tables are there", async () => (await life.sql(standby, "TABLE reported")) === "");
  return [primary, ...standbys];
}

/** A report holds up the standbys' replay from here on. */
async function holdUpReplay(life: ClusterLife, primary: LocalMember, ...standbys: LocalMember[]) {
  for (const standby of standbys) await leaveOpen(life, standby, "LOCK TABLE reported IN ACCESS SHARE MODE");
  await life.sql(primary, "TRUNCATE reported");
}

/** Commits rows in three segments. @returns the name of the one in the middle. */
async function commitRows(life: ClusterLife, primary: LocalMember): Promise<string> {
  const insert = `INSERT INTO kept SELECT generate_series(1, ${ROWS / 2})`;
  await life.sql(primary, "SELECT FROM pg_switch_wal()");
  await life.sql(primary, insert);
  const name = await life.sql(primary, "SELECT pg_walfile_name(pg_switch_wal())");
  await life.sql(primary, insert);
  return name;
}

/** Stops the primary's WAL sender for this standby. */
async function stopSending(life: ClusterLife, primary: LocalMember, { name }: LocalMember): Promise<void> {
  const sender = `SELECT pid FROM pg_stat_replication WHERE application_name LIKE '%${name}'`;
  process.kill(Number(await life.sql(primary, sender)), "SIGSTOP");
}

const fileOf = ({ dataDirectory }: LocalMember, name: string) => join(dataDirectory, "pg_wal", name);

function flipBit(path: string): void {
  const segment = readFileSync(path);
  segment.writeUInt8((segment[300_000] ?? 0) ^ 4, 300_000);
  writeFileSync(path, segment, { flag: "r+" });
}

async function expectAllRows(life: ClusterLife): Promise<void> {
  await life.seen("writes go on", ({ isWritable }) => isWritable);
  expect(await life.sql(await life.primary(), "SELECT count(*) FROM kept")).toBe(`${ROWS}`);
  const failovers = JSON.parse(await life.command("history", "list", "--output", "json"));
  expect(failovers.filter(({ loss }: { loss: unknown }) => loss !== null)).toEqual([]);
}

async function expectWaitForOldPrimary(life: ClusterLife, primary: LocalMember): Promise<void> {
  await life.seen("the failover waits", (seen) => seen.decision?.reason === "confirmed-wal-damaged");
  await life.cluster.start(primary);
  await expectAllRows(life);
}

const threeMembers = () => makeCluster(3);

describeLife("the preferred standby lacks a segment, and the other has as much WAL", threeMembers, (part) => {
  part("the other is promoted, without the old primary", async (life) => {
    const [primary, damaged, sound] = await bringUp(life);
    await life.command("member", "set", damaged.name, "--failover-priority", "10");
    await holdUpReplay(life, primary, damaged, sound);
    const segment = await commitRows(life, primary);
    const isLevel = "SELECT bool_and(flush_lsn = pg_current_wal_flush_lsn()) FROM pg_stat_replication";
    await life.until("both have all WAL", async () => (await life.sql(primary, isLevel)) === "t");
    life.cluster.freezeEverything(primary);
    rmSync(fileOf(damaged, segment));
    await life.cluster.killEverything(primary);
    expect(await life.successorOf(primary)).toBe(sound);
    await expectAllRows(life);
  });
});

describeLife("only a standby with a changed bit has the last commits", threeMembers, (part) => {
  part("the failover waits for the old primary", async (life) => {
    const [primary, damaged, behind] = await bringUp(life);
    await life.sql(damaged, "SELECT pg_wal_replay_pause()");
    await stopSending(life, primary, behind);
    flipBit(fileOf(damaged, await commitRows(life, primary)));
    await life.cluster.killEverything(primary);
    await expectWaitForOldPrimary(life, primary);
  });
});

describeLife("that standby restarts before anybody has seen the damage", threeMembers, (part) => {
  part("the failover waits all the same", async (life) => {
    const [primary, damaged, behind] = await bringUp(life);
    await life.sql(damaged, "SELECT pg_wal_replay_pause()");
    await stopSending(life, primary, behind);
    const segment = await commitRows(life, primary);
    await Promise.all([primary, damaged].map((member) => life.cluster.killEverything(member)));
    flipBit(fileOf(damaged, segment));
    await life.cluster.start(damaged);
    await expectWaitForOldPrimary(life, primary);
  });
});

describeLife("it restarts, and the damage is in its last segment", threeMembers, (part) => {
  part("the failover waits, because complete records follow the damage", async (life) => {
    const [primary, damaged, behind] = await bringUp(life);
    await life.sql(damaged, "SELECT pg_wal_replay_pause()");
    await stopSending(life, primary, behind);
    await commitRows(life, primary);
    const segment = await life.sql(primary, "SELECT pg_walfile_name(pg_current_wal_lsn())");
    await Promise.all([primary, damaged].map((member) => life.cluster.killEverything(member)));
    flipBit(fileOf(damaged, segment));
    await life.cluster.start(damaged);
    await expectWaitForOldPrimary(life, primary);
  });
});

for (const place of ["after its redo point", "at its redo point"])
  describeLife(
    `a standby with a gap ${place}, and a commit that the new primary lacks, returns`,
    threeMembers,
    (part) => {
      part("it is cloned, and does not replay that commit", async (life) => {
        const [primary, damaged, sound] = await bringUp(life);
        await life.command("topology", "set", "--durability", "async", "--yes");
        const isAsync = "SELECT current_setting('synchronous_standby_names') = ''";
        await life.until("commits wait for nobody", async () => (await life.sql(primary, isAsync)) === "t");
        await life.sql(damaged, "SELECT pg_wal_replay_pause()");
        const segment = await commitRows(life, primary);
        const count = (member: LocalMember) => life.sql(member, "SELECT count(*) FROM kept");
        await life.until("the other has the rows", async () => (await count(sound)) === `${ROWS}`);
        await stopSending(life, primary, sound);
        await life.sql(primary, "INSERT INTO reported VALUES (1)");
        const hasAll = "SELECT bool_or(flush_lsn = pg_current_wal_flush_lsn()) FROM pg_stat_replication";
        await life.until("one has that commit", async () => (await life.sql(primary, hasAll)) === "t");
        const redoSegment = await life.sql(damaged, "SELECT redo_wal_file FROM pg_control_checkpoint()");
        await life.cluster.killEverything(damaged);
        rmSync(fileOf(damaged, place === "at its redo point" ? redoSegment : segment));
        // The old primary's member returns without its data, so that a majority can promote the other standby.
        await life.cluster.killEverything(primary);
        rmSync(primary.dataDirectory, { recursive: true });
        await life.cluster.start(primary);
        expect(await life.successorOf(primary)).toBe(sound);
        await life.cluster.start(damaged);
        const streams = ({ members }: ClusterDocument) =>
          members.some(({ name, state }) => name === damaged.name && state === "streaming");
        const isUnknown = ({ members }: ClusterDocument) =>
          members.some(({ name, reason }) => name === damaged.name && reason === "restored");
        // If the cluster has happened to note a position beyond the gap, the data is unknown, and waits for an operator.
        if (isUnknown(await life.seen("it streams or waits", (seen) => streams(seen) || isUnknown(seen))))
          await life.command("member", "reinit", damaged.name, "--yes");
        await life.seen("it streams", streams);
        await life.sql(sound, "INSERT INTO reported VALUES (2)");
        const rows = () => life.sql(damaged, "TABLE reported");
        await life.until("it has the new commit", async () => (await rows()).includes("2"));
        expect(await rows()).toBe("2");
      });
    },
  );

describeLife(
  "a power cut leaves a gap in the last segment of a sole member",
  () => makeCluster(1),
  (part) => {
    part("it starts with all commits before the gap, as PostgreSQL alone would", async (life) => {
      await life.bringUp();
      const primary = await life.primary();
      await life.sql(primary, "CREATE TABLE kept AS SELECT 1 AS n");
      await life.sql(primary, "SELECT pg_switch_wal()");
      await life.sql(primary, "CHECKPOINT");
      await life.sql(primary, "SELECT pg_logical_emit_message(true, 'a', repeat('x', 100000))");
      const segment = await life.sql(primary, "SELECT pg_walfile_name(pg_current_wal_lsn())");
      await life.cluster.killEverything(primary);
      writeFileSync(fileOf(primary, segment), readFileSync(fileOf(primary, segment)).fill(0, 49_152, 57_344));
      await life.cluster.start(primary);
      await life.untilWhole();
      expect(await life.sql(primary, "TABLE kept")).toBe("1");
    });
  },
);

describeLife("that standby admits no session", threeMembers, (part) => {
  part("its files show the damage, and the failover waits", async (life) => {
    const [primary, damaged, behind] = await bringUp(life);
    await holdUpReplay(life, primary, damaged);
    await stopSending(life, primary, behind);
    rmSync(fileOf(damaged, await commitRows(life, primary)));
    // Without its socket and its open sessions, the member cannot ask this server anything.
    const sessions =
      "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name LIKE 'guacamole%'";
    const socket = join(damaged.socketDirectory, `.s.PGSQL.${damaged.postgresPort}`);
    life.cluster.freezeEverything(primary);
    await life.sql(damaged, `COPY (SELECT) TO PROGRAM 'rm ${socket}'; ${sessions}`);
    await life.cluster.killEverything(primary);
    await expectWaitForOldPrimary(life, primary);
  });
});

describeLife("the standbys' WAL is sound, but their replay does not get on", threeMembers, (part) => {
  part("a pause before a torn record does not hang the failover", async (life) => {
    await bringUp(life);
    const standbys = await life.standbys();
    await commitRows(life, await life.primary());
    const lost = await tearAtSegmentEnd(life, 1, async () => {
      for (const standby of standbys) await life.sql(standby, "SELECT pg_wal_replay_pause()");
    });
    await life.successorOf(lost);
    await expectAllRows(life);
    await life.cluster.start(lost);
    await life.untilWhole();
  });

  part("a replay that stands still is proven by the files", async (life) => {
    const [primary, standbys] = [await life.primary(), await life.standbys()];
    const { reign } = await life.now();
    await life.sql(primary, "TRUNCATE kept");
    const replayers = await Promise.all(standbys.map((each) => processOf(life, each, "startup")));
    for (const pid of replayers) process.kill(pid, "SIGSTOP");
    await commitRows(life, primary);
    await life.cluster.killEverything(primary);
    await life.seen("a successor is appointed", (seen) => (seen.reign?.epoch ?? 0) > (reign?.epoch ?? 0));
    for (const pid of replayers) process.kill(pid, "SIGCONT");
    await expectAllRows(life);
  });
});
