/** Restores that cannot give what was asked for say so, and change nothing (`roadmap/0020-restores.md`). */
import { expect } from "bun:test";
import { existsSync, readdirSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { RestoreDocument } from "../../../src/api/backup/restore-documents.ts";
import type { OperationDocument } from "../../../src/api/http/operation-document.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { archiveOf, OWN_BACKUPS } from "../../support/backup/backup-tools.ts";
import { type ClusterLife, describeLife } from "../../support/cluster-life.ts";
import { wording } from "../../support/wording/wording.ts";

const ROWS = "select string_agg(entry::text, ',' order by entry) from ledger";

describeLife("restores", OWN_BACKUPS.makeCluster, (part) => {
  part("take the primary's last WAL, and are in the audit trail with the backup (R2, R6)", async (life) => {
    await life.bringUp();
    await OWN_BACKUPS.setUp(life);
    await life.sql(await life.primary(), "create table ledger as select 1 as entry");
    await life.command("backup", "create");
    await life.sql(await life.primary(), "insert into ledger values (2)");
    await life.command("restore", "begin", "--latest", "--yes");
    const primary = await life.primary();
    expect(await life.sql(primary, ROWS)).toBe("1,2");
    await life.untilWhole();
    await life.command("restore", "forget", primary.name, "--yes");
    expect(await untilEnded(life)).toEqual(
      ["backup", "restore", "restore-adopt", "restore-forget"].map((kind) => `${kind} succeeded`),
    );
    const trail = JSON.stringify(await life.trail(primary));
    for (const request of [
      "POST /v1/backups",
      'POST /v1/restore"',
      "POST /v1/restore/adopt",
      "DELETE /v1/restore",
    ])
      expect(trail).toContain(request);
  });

  part("keep a dropped role that they bring back, lock it, and say so", async (life) => {
    const former = await life.primary();
    await life.sql(former, "create role leaver login");
    await life.command("backup", "create");
    await life.sql(former, "select pg_create_restore_point('with_leaver')");
    await life.command("role", "drop", "leaver", "--yes");
    const restored = await life.ask(former, "restore", "begin", "--to-name", "with_leaver", "--yes");
    expect(restored).toMatchObject({
      exitCode: 0,
      stderr: expect.stringMatching(/role disconnect ROLE.*kept but locked: leaver/s),
    });
    const primary = await life.primary();
    const status = async () => (await life.ask(primary, "status")).stdout;
    await life.until("status names the role", async () => (await status()).includes("leaver (locked)"));
    expect(await life.sql(primary, "select rolcanlogin from pg_roles where rolname = 'leaver'")).toBe("f");
    await life.untilWhole();
    await life.command("role", "drop", "leaver", "--yes");
    await life.until("the warning has ended", async () => !(await status()).includes("leaver"));
    await life.command("restore", "forget", primary.name, "--yes");
  });

  part("say what restore_command printed, and what a shorter one misses (R2, R7)", async (life) => {
    const primary = await life.primary();
    const right = `restore_command=cp ${archiveOf(life)}/%f %p`;
    await life.command("config", "set", "restore_command=echo the key hunter2 is refused >&2; false");
    const time = await life.sql(primary, "select now()");
    for (const target of [["--latest"], ["--to", time]]) {
      const { exitCode, stderr } = await life.ask(primary, "restore", "begin", ...target, "--yes");
      expect(stderr).toContain(wording("restore-command-returned-no-wal"));
      expect(stderr).toContain(wording("restore-commands-command-said", "the key hunter2 is refused"));
      expect(exitCode).toBe(5);
      const shorter = await life.ask(
        primary,
        "restore",
        "begin",
        ...target,
        "--accept-shorter",
        "--only-recover",
      );
      expect(shorter.stderr).toContain(
        wording("restore-commands-data-may-be-missing", wording("restore-command-returned-no-wal")),
      );
      expect(shorter.exitCode).toBe(0);
    }
    expect((await life.primary()).name).toBe(primary.name);
    await untilEnded(life);
    expect(await life.command("operation", "list", "-o", "json")).not.toContain("hunter2");
    await life.command("config", "set", right);
  });

  part(
    "do not take an archive that cannot be read for its end, unless that is accepted (R2)",
    async (life) => {
      const primary = await life.primary();
      await life.command("config", "set", "restore_command=guacamole wal fetch /not-mounted %f %p");
      const { exitCode, stderr } = await life.ask(primary, "restore", "begin", "--latest", "--yes");
      expect({ exitCode, stderr }).toEqual({
        exitCode: 5,
        stderr: expect.stringContaining("could not restore file"),
      });
      const shorter = await life.ask(
        primary,
        "restore",
        "begin",
        "--latest",
        "--accept-shorter",
        "--only-recover",
      );
      expect(shorter).toMatchObject({
        exitCode: 0,
        stderr: expect.stringContaining(wording("data-may-be-missing")),
      });
      await untilEnded(life);
      await life.command("backup", "set", "--archive-dir", archiveOf(life));
    },
  );

  part("do not take the archive's end for the latest while the primary has more (R2)", async (life) => {
    const primary = await life.primary();
    const archive = archiveOf(life);
    renameSync(archive, `${archive}.away`);
    const { exitCode, stderr } = await life.ask(primary, "restore", "begin", "--latest", "--yes");
    renameSync(`${archive}.away`, archive);
    expect(stderr).toContain(wording("latest-wal-is-not-known"));
    expect(exitCode).toBe(3);
    await life.sql(primary, "select pg_reload_conf()");
    await life.seen("the archive has caught up", (seen) => seen.archive?.waitingFiles === 0);
  });

  part("are not adopted once the cluster has taken their timeline (R4)", async (life) => {
    const [restoring, other] = (await life.standbys()) as [LocalMember, LocalMember];
    await life.command("restore", "begin", "--latest", "--member", restoring.name, "--only-recover");
    await life.command("switchover", "--to", other.name);
    await life.untilWhole();
    const { exitCode, stderr } = await life.ask(other, "restore", "adopt", restoring.name, "--yes");
    expect(stderr).toContain(wording("begin-restore-again"));
    expect(exitCode).toBe(3);
    expect(existsSync(`${restoring.dataDirectory}.before-restore`)).toBe(false);
    expect((await life.untilWhole()).reign?.primary).toBe(other.name);
  });

  part("say what they wait for, and fail when their supervisor is killed (R6)", async (life) => {
    const [member] = (await life.standbys()) as [LocalMember];
    const gate = join(life.cluster.root, "gate");
    const command = `until test -e ${gate}; do sleep 0.1; done`;
    const begun = life.ask(
      member,
      "restore",
      "begin",
      "--latest",
      "--member",
      member.name,
      "--command",
      command,
    );
    await life.until(
      "it says how far it is",
      async () => (await restoreOf(life, member))?.progress === wording("mb-copied", "0"),
    );
    process.kill(life.cluster.supervisorPid(member) ?? Number.NaN, "SIGKILL");
    const { exitCode, stderr } = await begun;
    writeFileSync(gate, "");
    expect(stderr).toContain(wording("it-was-interrupted-begin"));
    expect(exitCode).toBe(5);
    expect((await untilEnded(life)).at(-1)).toBe("restore failed");
    await life.untilWhole();
  });

  part("by hand, without a recovery, take a timeline that the cluster never had (R4)", async (life) => {
    const member = await life.primary();
    for (const { name } of life.cluster.members) await life.command("restore", "forget", name, "--yes");
    const backups = join(life.cluster.root, "backups");
    const [backup = ""] = readdirSync(backups).sort();
    await life.cluster.killEverything(member);
    await life.successorOf(member);
    rmSync(member.dataDirectory, { recursive: true });
    expect(Bun.spawnSync(["cp", "-a", join(backups, backup), member.dataDirectory]).success).toBe(true);
    await life.cluster.start(member);
    const { reign } = await life.seen("it is unknown data", ({ warnings }) =>
      warnings.some(({ code }) => code === "restored-by-hand"),
    );
    await life.command("restore", "adopt", member.name, "--yes");
    expect((await life.untilWhole()).reign?.timeline).toBe((reign?.timeline ?? 0) + 1);

    // The archive goes on, through the next failover too.
    await life.sql(member, "insert into ledger values (4)");
    await life.cluster.killEverything(member);
    await life.successorOf(member);
    await life.cluster.start(member);
    await life.untilWhole();
    await life.command("restore", "begin", "--latest", "--yes");
    expect(await life.sql(await life.primary(), ROWS)).toBe("1,4");
    await life.untilWhole();
    await life.untilNoWarning();
    const archive = archiveOf(life);
    expect(readdirSync(archive).filter((name) => statSync(join(archive, name)).size === 0)).toEqual([]);
  });
});

async function restoreOf(life: ClusterLife, { name }: LocalMember): Promise<RestoreDocument | undefined> {
  const all = JSON.parse(await life.command("restore", "status", "-o", "json")) as RestoreDocument[];
  return all.find(({ member }) => member === name);
}

/** @returns kind and result of each backup and restore, oldest first. */
async function untilEnded(life: ClusterLife): Promise<readonly string[]> {
  await life.seen("no operation runs", ({ runningOperations }) => runningOperations.length === 0);
  const all = JSON.parse(await life.command("operation", "list", "-o", "json")) as OperationDocument[];
  return all
    .filter(({ kind }) => /backup|restore/.test(kind))
    .toSorted((one, other) => one.startedAt.localeCompare(other.startedAt))
    .map(({ kind, status }) => `${kind} ${status}`);
}
