/** Servers that replay WAL and admit no session until a primary ends a transaction: the way to that primary needs no SQL. */

import { expect } from "bun:test";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { leaveOpen, MANY_SAVEPOINTS } from "../../support/open-transaction.ts";

/** @returns the backend of an import that is open over a checkpoint of every server. */
async function beginImport(life: ClusterLife): Promise<number> {
  const primary = await life.primary();
  await life.sql(primary, "CREATE TABLE IF NOT EXISTS imported (a int)");
  const backend = await leaveOpen(life, primary, MANY_SAVEPOINTS);
  await life.sql(primary, "CHECKPOINT");
  const lsn = await life.sql(primary, "SELECT pg_current_wal_flush_lsn()");
  for (const standby of await life.standbys()) {
    await life.until(
      `${standby.name} has replayed the checkpoint`,
      async () => (await life.sql(standby, `SELECT pg_last_wal_replay_lsn() >= '${lsn}'`)) === "t",
    );
    await life.sql(standby, "CHECKPOINT");
  }
  return backend;
}

async function expectBack(life: ClusterLife, epochBefore: number): Promise<void> {
  await life.seen(
    "a later primary takes writes",
    (seen) => (seen.reign?.epoch ?? 0) > epochBefore && seen.isWritable,
  );
  await life.untilWhole();
  await life.untilWritesGoOn();
  await life.expectNothingLost();
  expect(await life.sql(await life.primary(), "SELECT count(*) FROM imported")).toBe("0");
}

const epochOf = async (life: ClusterLife) => (await life.now()).reign?.epoch ?? 0;

async function reboot(life: ClusterLife, members: readonly LocalMember[]): Promise<void> {
  await Promise.all(members.map((member) => life.cluster.killEverything(member)));
  await Promise.all(members.map((member) => life.cluster.start(member)));
}

describeLife(
  "three servers with an import of many savepoints",
  () => makeCluster(3),
  (part) => {
    part("come back after a power cut", async (life) => {
      await life.bringUp();
      await life.startWriting();
      await beginImport(life);
      const epoch = await epochOf(life);
      await reboot(life, life.cluster.members);
      await expectBack(life, epoch);
    });

    part("a standby that has rebooted acknowledges commits, gets no readers, and pledges", async (life) => {
      const backend = await beginImport(life);
      const [standby] = (await life.standbys()) as [LocalMember];
      await reboot(life, [standby]);
      const primary = await life.primary();
      await life.until("it streams again", async () => {
        const streams = await life.sql(
          primary,
          "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'quorum'",
        );
        return streams === "2" && (await life.now()).members.some(({ state }) => state === "starting");
      });
      expect(await life.sql(standby, "SELECT 1")).toContain("not yet accepting connections");
      const check = await fetch(`https://127.0.0.1:${standby.apiPort}/replica`, {
        tls: { rejectUnauthorized: false },
      });
      expect(check.status).toBe(503);
      const epoch = await epochOf(life);
      process.kill(backend, "SIGKILL");
      await expectBack(life, epoch);
    });

    part("fail over while a shared catalog is locked, also without titles of processes", async (life) => {
      await life.command("config", "set", "update_process_title=off");
      const [primary, epoch] = [await life.primary(), await epochOf(life)];
      await leaveOpen(life, primary, "LOCK TABLE pg_authid");
      // The writer's commits carry the lock to the standbys.
      await life.untilWritesGoOn();
      life.cluster.killPostmaster(primary);
      await expectBack(life, epoch);
    });
  },
);

describeLife(
  "one server with an import of many savepoints",
  () => makeCluster(1),
  (part) => {
    part("comes back after its backend is killed", async (life) => {
      await life.bringUp();
      await life.startWriting();
      const backend = await beginImport(life);
      const epoch = await epochOf(life);
      process.kill(backend, "SIGKILL");
      await expectBack(life, epoch);
    });
  },
);
