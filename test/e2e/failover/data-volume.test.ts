/** The primary's data volume is frozen or full, while its WAL is elsewhere: what PostgreSQL's clients meet decides, and not the disk's test. */
import { afterAll, expect } from "bun:test";
import { chmodSync, mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { FailoverDocument } from "../../../src/api/failover/failover-documents.ts";
import { failoverOf, NEW_CLUSTER_SPEC } from "../../../src/cluster/spec/spec.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { mountInstead, placeOf } from "../../faults/setups.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { FreezableDisk, fillDisk, freeDisk, freezeRefusal } from "../../support/hosts/small-disk.ts";

const disks = new Map<LocalMember, FreezableDisk>();
/** The volumes are mounted outside the cluster's directory, which is removed while they are in use. */
const mounts = mkdtempSync(join(tmpdir(), "guacamole-volumes-"));
chmodSync(mounts, 0o755);
afterAll(() => {
  for (const disk of disks.values()) disk.unmount();
  rmSync(mounts, { recursive: true });
});

function giveVolume(member: LocalMember): void {
  const disk = FreezableDisk.mount(join(mounts, member.name), 200);
  disks.set(member, disk);
  mountInstead(placeOf(member), (place) => symlinkSync(disk.directory, place));
}

/** It needs new pages, which a frozen or full volume does not give. */
const GROW = "insert into grown select generate_series(1, 2000)";

async function whileFrozen(member: LocalMember, body: () => Promise<unknown>): Promise<void> {
  disks.get(member)?.freeze();
  try {
    await body();
  } finally {
    disks.get(member)?.thaw();
  }
}

/** Commits that change a cached page, for twice the time after which a disk counts as stalled. */
async function expectToCommit(life: ClusterLife, primary: LocalMember): Promise<void> {
  const { reign } = await life.now();
  const pauseSeconds = (2 * failoverOf(NEW_CLUSTER_SPEC).diskStallMs) / 40 / 1_000;
  const loop = `for i in 1..40 loop update counter set n = i; commit; perform pg_sleep(${pauseSeconds}); end loop`;
  await life.sql(primary, `do $$ begin ${loop}; end $$`);
  expect(await life.sql(primary, "select n from counter")).toBe("40");
  expect((await life.now()).reign?.epoch).toBe(reign?.epoch ?? 0);
}

async function lastReason(life: ClusterLife): Promise<string | undefined> {
  return (await (await life.primary()).api.get<FailoverDocument[]>("/v1/history"))[0]?.reason;
}

describeLife(
  "a primary whose WAL is not on its data volume",
  () => makeCluster(3),
  (part) => {
    part("stays while its commits advance on a frozen volume, and status says so", async (life) => {
      const { members } = life.cluster;
      for (const member of members) giveVolume(member);
      await life.bringUp();
      // Its worker is a child of the postmaster that `pg_stat_activity` lacks, like a login that hangs.
      await life.command("config", "set", "shared_preload_libraries=pg_prewarm");
      for (const member of members) {
        await life.cluster.killEverything(member);
        const [inside, outside] = [join(member.dataDirectory, "pg_wal"), join(member.directory, "wal")];
        expect(Bun.spawnSync(["mv", inside, outside]).success).toBe(true);
        symlinkSync(outside, inside);
        await life.cluster.start(member);
        await life.untilWhole();
      }
      const primary = await life.primary();
      // A WAL sender logs that its standby has become synchronous, under a lock that every commit needs. The log
      // is on the volume, so that must be over before it freezes.
      const synchronous = "select count(*) from pg_stat_replication where sync_state = 'quorum'";
      await life.until(
        "both standbys are synchronous",
        async () => (await life.sql(primary, synchronous)) === "2",
      );
      await life.sql(primary, "create table counter as select 0 as n; create table grown (n int)");
      await life.sql(primary, "update counter set n = 0; checkpoint");
      await whileFrozen(primary, async () => {
        await expectToCommit(life, primary);
        await life.seen("status names the disk", ({ decision }) => decision?.reason === "disk-stalled");
      });
    });

    part("is replaced once a client waits for that volume", async (life) => {
      await life.untilWhole();
      const primary = await life.primary();
      let growing: Promise<unknown> = Promise.resolve();
      await whileFrozen(primary, async () => {
        growing = Promise.allSettled([life.sql(primary, GROW)]);
        await life.successorOf(primary);
      });
      await growing;
      await life.untilWhole();
      expect(await lastReason(life)).toBe("disk-stalled");
    });

    part("is replaced once logins to one database hang there, while the member's own work", async (life) => {
      const primary = await life.primary();
      // The first login to a new database writes its cache of catalogs.
      await life.sql(primary, "create database fresh template template0");
      let login: Promise<unknown> = Promise.resolve();
      await whileFrozen(primary, async () => {
        login = Promise.allSettled([life.sql(primary, "select", "fresh")]);
        await life.successorOf(primary);
      });
      await login;
      await life.untilWhole();
    });

    part("stays on a full volume while it needs no room, and is replaced once inserts fail", async (life) => {
      const primary = await life.primary();
      await life.sql(primary, "vacuum full counter");
      await life.sql(primary, "update counter set n = 0; checkpoint");
      const volume = { dataDirectory: placeOf(primary) };
      fillDisk(volume);
      await expectToCommit(life, primary);
      await life.until("another member has taken over", async () => {
        await Promise.allSettled([life.sql(primary, GROW)]);
        const name = (await life.seenByAny())?.reign?.primary;
        return name !== undefined && name !== primary.name;
      });
      freeDisk(volume);
      await life.untilWhole();
      expect(await lastReason(life)).toBe("disk-full");
    });
  },
  freezeRefusal(),
);
