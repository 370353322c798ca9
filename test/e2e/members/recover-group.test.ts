/** Recoveries from a state that is older than what the supervisors remember: each ends in a cluster that writes, and former hosts join it. */

import { expect } from "bun:test";
import { mkdirSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster, stateDirectoryOf } from "../../support/cluster-life.ts";
import { guacamole } from "../../support/tested-binary.ts";
import { regex, wording } from "../../support/wording/wording.ts";

const dataDirOf = ({ directory }: LocalMember) => join(directory, "member");
const backupOf = ({ directory }: LocalMember) => join(directory, "state.backup");

/** PostgreSQL's data and the supervisor's files stay. */
function loseState(member: LocalMember): void {
  rmSync(dataDirOf(member), { recursive: true });
  mkdirSync(dataDirOf(member), { mode: 0o700 });
}

function forkedWal(member: LocalMember): readonly Buffer[] {
  const files = readdirSync(join(stateDirectoryOf(member), "forked"), {
    recursive: true,
    withFileTypes: true,
  });
  return files.filter((file) => file.isFile()).map((file) => readFileSync(join(file.parentPath, file.name)));
}

async function recover(...args: readonly string[]): Promise<string> {
  const { exitCode, stdout, stderr } = await guacamole("recover", ...args);
  expect([exitCode, stderr]).toEqual([0, ""]);
  return stdout;
}

/** @returns its epoch. */
async function untilItWrites(life: ClusterLife, survivor: LocalMember): Promise<number> {
  await life.cluster.start(survivor);
  const { reign } = await life.seen("the survivor takes writes", ({ isWritable }) => isWritable);
  expect(await life.sql(survivor, "insert into kept values ('recovered')")).toBe("");
  return reign?.epoch ?? 0;
}

async function joinAgain(life: ClusterLife, survivor: LocalMember): Promise<void> {
  const { members } = life.cluster;
  for (const former of members.filter((each) => each !== survivor)) {
    loseState(former);
    await life.cluster.start(former);
    await life.cluster.join(former, survivor);
  }
  await life.seen("all are members", (seen) => seen.members.length === members.length);
  await life.untilWhole();
  const rows = "select string_agg(word, ' ' order by word) from kept";
  const wanted = await life.sql(survivor, rows);
  for (const each of members)
    await life.until(`${each.name} has the same rows`, async () => (await life.sql(each, rows)) === wanted);
}

describeLife(
  "recoveries from an old state",
  () => makeCluster(3),
  (part) => {
    let survivor: LocalMember;

    part("a primary that the others had replaced goes on without a restart", async (life) => {
      const { cluster } = life;
      await life.bringUp();
      survivor = await life.primary();
      const others = await life.standbys();
      await life.command("backup-state", backupOf(survivor));
      await life.sql(survivor, "create table kept (word text); create unlogged table fleeting as select 1");
      const postmaster = cluster.postmasterPid(survivor);
      await cluster.killMemberProcess(survivor);
      cluster.freezeEverything(survivor);
      const successor = await life.successorOf(survivor);
      expect(await life.sql(successor, "insert into kept values ('given up')")).toBe("");
      for (const each of others) await cluster.killEverything(each);
      cluster.thawEverything(survivor);

      await recover("force-new-group", "--config", survivor.configPath, "--yes-i-lose-the-others", "e2e");
      await untilItWrites(life, survivor);
      expect(cluster.postmasterPid(survivor)).toBe(postmaster);
      expect(await life.sql(survivor, "select count(*) from fleeting")).toBe("1");
    });

    part("the hosts that knew a later epoch join, and are rewound instead of cloned", async (life) => {
      const others = life.cluster.members.filter((each) => each !== survivor);
      const count = (event: string) => others.map((each) => life.countEvents(each, event));
      const clones = count("supervisor.clone.started");
      await joinAgain(life, survivor);
      expect(count("supervisor.rewind.started")).not.toEqual([0, 0]);
      expect(count("supervisor.clone.started")).toEqual(clones);
      expect(others.some((each) => forkedWal(each).some((wal) => wal.includes("given up")))).toBe(true);
    });

    part("a backup that names a standby as primary promotes it only on request", async (life) => {
      const { cluster } = life;
      await life.command("switchover");
      await life.untilWhole();
      await life.sql(survivor, "checkpoint");
      for (const each of cluster.members) await cluster.killEverything(each);
      loseState(survivor);
      const restore = ["restore", backupOf(survivor), "--member", survivor.name];
      expect(await recover(...restore, "--config", survivor.configPath)).toContain(
        wording("postgresql-of-as-standby-because"),
      );
      await cluster.start(survivor);
      await life.seen("it holds", ({ decision }) => decision?.reason === "reign-abandoned");
      await life.until(
        "it is read",
        async () => (await life.sql(survivor, "select pg_is_in_recovery()")) === "t",
      );

      await cluster.killMemberProcess(survivor);
      const yes = ["--config", survivor.configPath, "--yes-i-lose-the-others", "e2e"];
      await recover("force-new-group", "--make-primary", ...yes);
      await untilItWrites(life, survivor);
    });

    part("the same backup works again, also where the command does not find the data", async (life) => {
      const before = (await life.now()).reign?.epoch ?? 0;
      await life.cluster.killEverything(survivor);
      loseState(survivor);
      const restore = ["restore", backupOf(survivor), "--member", survivor.name, "--make-primary"];
      expect(await recover(...restore, "--data-dir", dataDirOf(survivor))).toContain(wording("not-checked"));
      expect(await untilItWrites(life, survivor)).toBeGreaterThan(before);
      await joinAgain(life, survivor);
    });

    part("of two standbys, the one with the last commit is named, though its log is older", async (life) => {
      const { cluster } = life;
      const [ahead, behind] = (await life.standbys()) as [LocalMember, LocalMember];
      const primary = await life.primary();
      const received = (member: LocalMember) => life.sql(member, "select pg_last_wal_receive_lsn()");
      await cluster.killMemberProcess(ahead);
      await life.until(
        "the log grows",
        async () =>
          (await life.ask(primary, "token", "create", `t${Date.now()}`, "--scope=viewer")).exitCode === 0,
      );
      await cluster.killEverything(behind);
      // A standby whose member is silent may have left the synchronous ones by now.
      await life.sql(primary, "set synchronous_commit = local; insert into kept values ('last')");
      const last = "select count(*) from kept where word = 'last'";
      await life.until("it has the row", async () => (await life.sql(ahead, last)) === "1");
      await cluster.killEverything(primary);
      await life.until(
        "nothing more arrives",
        async () =>
          (await life.sql(ahead, "select count(*) from pg_stat_wal_receiver where status = 'streaming'")) ===
          "0",
      );
      const lsn = await received(ahead);

      const files = [ahead, behind].map(({ directory }) => join(directory, "inspection.json"));
      for (const [at, { configPath }] of [ahead, behind].entries())
        await Bun.write(files[at] ?? "", await recover("inspect", "--config", configPath, "--output=json"));
      const { ranked, best } = JSON.parse(await recover("compare", ...files, "--output=json"));
      expect([ranked[0].memberName, best]).toEqual([behind.name, ahead.name]);
      expect(await recover("inspect", "--config", ahead.configPath)).toMatch(
        new RegExp(regex`^${wording("end-of-wal")} +epoch \d+, \d+:${lsn}$`, "m"),
      );

      expect(await life.sql(ahead, "select pg_promote()")).toBe("t");
      await Bun.write(
        files[0] ?? "",
        await recover("inspect", "--config", ahead.configPath, "--output=json"),
      );
      expect(await guacamole("recover", "compare", files[0] ?? "")).toMatchObject({
        exitCode: 3,
        stderr: expect.stringContaining(wording("was-promoted-or-restored-without", ahead.name)),
      });
      await recover(
        "force-new-group",
        "--make-primary",
        "--config",
        ahead.configPath,
        "--yes-i-lose-the-others",
        "e2e",
      );
      await untilItWrites(life, ahead);
      expect(await life.sql(ahead, last)).toBe("1");
    });
  },
);
