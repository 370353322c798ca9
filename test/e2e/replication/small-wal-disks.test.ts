/** U10 on WAL disks of 320 MB: the WAL that members keep for each other never takes the room that PostgreSQL needs. */
import { afterAll, expect } from "bun:test";
import {
  chmodSync,
  chownSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statfsSync,
  statSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { defined } from "../../../src/base/assert.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster, stateDirectoryOf } from "../../support/cluster-life.ts";
import { mountRefusal, TinyDisk } from "../../support/hosts/small-disk.ts";

const DISK_MB = 320;
const root = mkdtempSync(join(tmpdir(), "guacamole-wal-disks-"));
chmodSync(root, 0o755);
const disks = new Map<LocalMember, TinyDisk>();
afterAll(() => {
  for (const disk of disks.values()) disk.unmount();
  rmSync(root, { recursive: true });
});

function usedMegabytes({ dataDirectory }: LocalMember): number {
  const { blocks, bfree, bsize } = statfsSync(join(dataDirectory, "pg_wal"));
  return ((blocks - bfree) * bsize) / 2 ** 20;
}

function moveWalToSmallDisk(member: LocalMember): void {
  const disk = TinyDisk.mount(join(root, member.name), DISK_MB);
  disks.set(member, disk);
  const { uid, gid } = statSync(member.dataDirectory);
  chownSync(disk.directory, uid, gid);
  const [inside, outside] = [join(member.dataDirectory, "pg_wal"), join(disk.directory, "wal")];
  expect(Bun.spawnSync(["cp", "-a", inside, outside]).success).toBe(true);
  rmSync(inside, { recursive: true });
  symlinkSync(outside, inside);
}

/** Writes 4 MB at a time, and lets the primary's member see each piece. A commit waits for a standby unless `isLocal`. */
async function write(
  life: ClusterLife,
  primary: LocalMember,
  megabytes: number,
  isLocal = false,
): Promise<void> {
  const commit = `set synchronous_commit = ${isLocal ? "local" : "on"}`;
  const message = "select pg_logical_emit_message(true, 'test', repeat('w', 4190000)) is null, pg_sleep(0.1)";
  for (let written = 0; written < megabytes; written += 4)
    expect(await life.sql(primary, `${commit}; ${message}`)).toBe("f|");
}

/** Runs `work` while these processes of a server are stopped. They may have ended by then. */
async function whileStopped(life: ClusterLife, member: LocalMember, type: string, work: () => Promise<void>) {
  const found = await life.sql(member, `select pid from pg_stat_activity where backend_type = '${type}'`);
  const pids = found.split("\n");
  for (const pid of pids) process.kill(Number(pid), "SIGSTOP");
  try {
    await work();
  } finally {
    Bun.spawnSync(["kill", "-CONT", ...pids]);
  }
}

function keptBy(life: ClusterLife, member: LocalMember): Promise<string> {
  return life.sql(member, "show wal_keep_size");
}

function clonesOf(life: ClusterLife): number {
  return life.cluster.members.reduce(
    (sum, each) => sum + life.countEvents(each, "supervisor.clone.started"),
    0,
  );
}

function expectNoDiskWasFull(life: ClusterLife): void {
  for (const member of life.cluster.members)
    expect(readFileSync(join(stateDirectoryOf(member), "postgresql.log"), "utf8")).not.toContain(
      "No space left",
    );
}

describeLife(
  "members with small WAL disks",
  () => makeCluster(3),
  (part) => {
    part("keep nothing for each other while they are level", async (life) => {
      const { members } = life.cluster;
      await life.bringUp();
      await life.command("config", "set", "wal_keep_size=64MB", "max_wal_size=32MB", "min_wal_size=16MB");
      await Promise.all(members.map((member) => life.cluster.killEverything(member)));
      for (const member of members) moveWalToSmallDisk(member);
      await Promise.all(members.map((member) => life.cluster.start(member)));
      await life.untilWhole();
      await life.startWriting();
      const primary = await life.primary();
      await life.until("all have their own value under load", async () => {
        await write(life, primary, 40);
        const values = await Promise.all(members.map((member) => keptBy(life, member)));
        return values.every((value) => value === "64MB");
      });
    });

    part("give kept WAL back while a checkpoint stalls", async (life) => {
      const primary = await life.primary();
      const [away, other] = await life.standbys();
      if (away === undefined || other === undefined) throw new Error("there are no two standbys");
      await life.command("member", "stop", away.name);
      await life.until("the value is raised", async () => (await keptBy(life, primary)) !== "64MB");
      await write(life, primary, 160);
      for (const member of [primary, other]) expect(usedMegabytes(member)).toBeWithin(110, 0.6 * DISK_MB);
      await life.sql(primary, "checkpoint");
      await whileStopped(life, primary, "checkpointer", () => write(life, primary, 220));
      expectNoDiskWasFull(life);
      await life.sql(primary, "checkpoint");
      await life.command("member", "start", away.name);
      await life.untilWhole();
    });

    part("keep more than half for the last synchronous standby", async (life) => {
      const primary = await life.primary();
      const clones = clonesOf(life);
      await whileStopped(life, primary, "walsender", async () => {
        await write(life, primary, 190, true);
        await life.sql(primary, "checkpoint");
      });
      await life.untilWhole();
      await life.untilWritesGoOn();
      expect(clonesOf(life)).toBe(clones);
    });

    part("rewind a former primary that holds WAL for two thirds of its disk", async (life) => {
      const former = await life.primary();
      const clones = clonesOf(life);
      await life.command("config", "set", "--member", former.name, "wal_keep_size=220MB");
      await write(life, former, 240);
      await life.sql(former, "checkpoint");
      await whileStopped(life, former, "walsender", async () => {
        await write(life, former, 4, true);
        await life.cluster.killEverything(former);
      });
      await write(life, await life.successorOf(former), 88);
      await life.cluster.start(former);
      await life.untilWhole();
      expect(life.countEvents(former, "supervisor.rewind.started")).toBe(1);
      expect(clonesOf(life)).toBe(clones);
      await life.command("config", "reset", "--member", former.name, "wal_keep_size");
      expectNoDiskWasFull(life);
    });

    part("rewind a former primary only when its disk has space for the new primary's WAL", async (life) => {
      const former = await life.primary();
      const clones = clonesOf(life);
      const rewinds = life.countEvents(former, "supervisor.rewind.started");
      await life.until("the primary keeps little WAL", async () => {
        await write(life, former, 4);
        await life.sql(former, "checkpoint");
        return usedMegabytes(former) < 120;
      });
      await whileStopped(life, former, "walsender", async () => {
        await write(life, former, 4, true);
        await life.cluster.killEverything(former);
      });
      // The new primary gets more WAL than the former one can free by removing its own old WAL.
      const successor = await life.successorOf(former);
      await life.command("config", "set", "--member", successor.name, "wal_keep_size=160MB");
      while (usedMegabytes(successor) < 160) await write(life, successor, 8);
      const disk = defined(disks.get(former), "each member has a small disk");
      disk.fill();
      const filler = join(disk.directory, "filler");
      truncateSync(filler, statSync(filler).size - 16 * 2 ** 20);
      await life.cluster.start(former);
      await life.until("the rewind is refused, or a clone has begun", async () => {
        const warnings = (await life.seenByAny())?.warnings ?? [];
        return warnings.some(({ code }) => code === "clone-failing") || clonesOf(life) > clones;
      });
      expect(life.countEvents(former, "supervisor.rewind.started")).toBe(rewinds);
      disk.free();
      await life.untilWhole();
      expect(life.countEvents(former, "supervisor.rewind.started")).toBe(rewinds + 1);
      expect(clonesOf(life)).toBe(clones);
      await life.command("config", "reset", "--member", successor.name, "wal_keep_size");
    });

    part(
      "come back from disks that are full of WAL, with a raised value left in their files",
      async (life) => {
        const { members } = life.cluster;
        const primary = await life.primary();
        // Without their members the servers keep what the file says.
        for (const member of members) {
          await life.cluster.killMemberProcess(member);
          writeFileSync(join(stateDirectoryOf(member), "kept-wal.conf"), "wal_keep_size = '200MB'\n");
          await life.sql(member, "select pg_reload_conf()");
        }
        await write(life, primary, 200);
        await Promise.all(members.map((member) => life.cluster.killEverything(member)));
        for (const disk of disks.values()) disk.fill();
        await Promise.all(members.map((member) => life.cluster.start(member)));
        await life.untilWhole();
        await write(life, await life.primary(), 60);
        await life.expectNothingLost();
      },
    );
  },
  mountRefusal(),
);
