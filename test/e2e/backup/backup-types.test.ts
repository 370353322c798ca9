/** pgBackRest's differential and incremental backups through changes of the primary, and cancelling as an operator does it. */
import { expect } from "bun:test";
import {
  appendFileSync,
  chownSync,
  existsSync,
  readFileSync,
  rmSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import type { BackupsDocument } from "../../../src/api/backup/backup-documents.ts";
import type { RestoreDocument } from "../../../src/api/backup/restore-documents.ts";
import type { OperationDocument } from "../../../src/api/http/operation-document.ts";
import { postgresUser } from "../../../src/demo/postgres-user.ts";
import { PGBACKREST } from "../../support/backup/backup-tools.ts";
import { type ClusterLife, describeLife } from "../../support/cluster-life.ts";
import { guacamole } from "../../support/tested-binary.ts";
import { regex, wording } from "../../support/wording/wording.ts";

const json = async <T>(life: ClusterLife, ...args: readonly string[]) =>
  JSON.parse(await life.command(...args, "-o", "json")) as T;

/** Gives the primary a file whose size and time never change, and backs it up. Only its checksum shows that it is another. */
async function backUpWith(life: ClusterLife, type: string, digit: number) {
  const file = join((await life.primary()).dataDirectory, "disguised");
  writeFileSync(file, `${digit}`);
  chownSync(file, postgresUser().uid, postgresUser().gid);
  utimesSync(file, 1_000_000_000, 1_000_000_000);
  return (await json<BackupsDocument>(life, "backup", "create", "--type", type)).backups;
}

async function expectRestored(life: ClusterLife, digit: number): Promise<void> {
  const told = await json<RestoreDocument[]>(life, "restore", "begin", "--latest", "--only-recover");
  const { member = "", copyIn = "" } = told.find(({ phase }) => phase === "ready") ?? {};
  expect(readFileSync(join(copyIn, "disguised"), "utf8")).toBe(`${digit}`);
  await life.command("restore", "forget", member, "--yes");
}

async function running(life: ClusterLife, kind: string): Promise<OperationDocument> {
  let found: OperationDocument | undefined;
  await life.until(`a ${kind} runs`, async () => {
    const operations = await json<OperationDocument[]>(life, "operation", "list");
    found = operations.find(
      (each) => each.kind === kind && each.status === "running" && each.phase !== "starting",
    );
    return found !== undefined;
  });
  return found as OperationDocument;
}

describeLife(
  "backups by pgBackRest",
  PGBACKREST.makeCluster,
  (part) => {
    part("the first is full whatever was asked, and the archive is checked for it", async (life) => {
      await life.bringUp();
      await PGBACKREST.setUp(life);
      const member = (await life.primary()).name;
      expect(await backUpWith(life, "incremental", 1)).toMatchObject([
        { type: "full", member, isVerified: true },
      ]);
      await life.sql(await life.primary(), "select pg_create_restore_point('after'), pg_switch_wal()");
      await life.until("the archive is checked", async () => {
        return (await json<BackupsDocument>(life, "backup", "list")).restorable !== null;
      });
    });

    part("an incremental one after a failover has the new primary's files", async (life) => {
      const former = await life.primary();
      // It writes what no standby gets, so it has to be rewound.
      const senders = await life.sql(former, "select string_agg(pid::text, ' ') from pg_stat_replication");
      for (const pid of senders.split(" ")) process.kill(Number(pid), "SIGSTOP");
      await life.sql(former, "select pg_create_restore_point('lost'), pg_switch_wal()");
      await life.cluster.killEverything(former);
      await life.successorOf(former);
      await life.cluster.start(former);
      await life.untilWhole();
      expect(life.countEvents(former, "supervisor.rewind.started")).toBe(1);
      const [full, last] = await backUpWith(life, "incremental", 2);
      expect(last).toMatchObject({ type: "incremental", prior: full?.name });
      await expectRestored(life, 2);
      await life.command("switchover", "--to", former.name);
      await life.untilWhole();
    });

    part("so has one of the former primary, which was rewound", async (life) => {
      await backUpWith(life, "incremental", 3);
      await expectRestored(life, 3);
    });

    part("so has one after a restore, which builds on a backup of the replaced history", async (life) => {
      const time = await life.sql(await life.primary(), "select now()");
      const replaced = (await backUpWith(life, "differential", 4)).at(-1);
      await life.command("restore", "begin", "--to", time, "--yes");
      await life.untilWhole();
      await life.command("restore", "forget", (await life.primary()).name, "--yes");
      expect((await backUpWith(life, "incremental", 5)).at(-1)?.prior).toBe(replaced?.name ?? "");
      await expectRestored(life, 5);
      expect(await life.command("backup", "list")).toMatch(/ full .* incremental .* differential /s);
    });

    part("so has one of a clone", async (life) => {
      await life.command("switchover");
      await life.untilWhole();
      await backUpWith(life, "incremental", 6);
      await expectRestored(life, 6);
    });

    part("a backup is cancelled, and the next one works", async (life) => {
      const primary = await life.primary();
      const query = "select pid from pg_stat_activity where backend_type = 'checkpointer'";
      const checkpointer = Number(await life.sql(primary, query));
      process.kill(checkpointer, "SIGSTOP");
      try {
        const backup = life.ask(primary, "backup", "create");
        const { id } = await running(life, "backup");
        // The leader ends the operation itself if the host has not begun it yet.
        const cancelled = regex`${wording("it-was-cancelled")}|${wording("follow-host-operation-it-was-cancelled")}`;
        expect(await life.command("operation", "cancel", id)).toMatch(cancelled);
        expect(await backup).toMatchObject({
          exitCode: 5,
          stderr: expect.stringMatching(cancelled),
        });
      } finally {
        process.kill(checkpointer, "SIGCONT");
      }
      await life.command("backup", "create", "--type", "incremental");
    });

    part("a restore is cancelled, and its copy is gone", async (life) => {
      const mark = join(life.cluster.root, "pgbackrest-spool-path", "pid");
      const command = `mkdir %p && echo $$ > ${mark} && exec sleep 600`;
      const restore = life.ask(
        await life.primary(),
        "restore",
        "begin",
        "--latest",
        "--command",
        command,
        "--yes",
      );
      const { id, member } = await running(life, "restore");
      await life.until("the command runs", async () => existsSync(mark));
      await life.command("operation", "cancel", id);
      expect(await restore).toMatchObject({
        exitCode: 5,
        stderr: expect.stringContaining(wording("it-was-cancelled")),
      });
      expect(existsSync(`${life.cluster.member(member).dataDirectory}.restored`)).toBe(false);
      expect(existsSync(`/proc/${Number(readFileSync(mark, "utf8"))}`)).toBe(false);
      rmSync(mark);
    });

    part("doctor reads the repository", async (life) => {
      const { stdout } = await guacamole("doctor", "--config", (await life.primary()).configPath);
      expect(stdout).toContain(wording("pgbackrest-reads-its-stanza", "orders"));
    });

    part("doctor names what pgBackRest's own options would cost", async (life) => {
      const options =
        "[global:backup]\nexclude=log/\nexclude=base/5\n[global:expire]\nrepo1-retention-full=1\n[global:archive-push]\narchive-push-queue-max=1GB\n";
      appendFileSync(join(life.cluster.root, "pgbackrest.conf"), options);
      const { stdout } = await guacamole("doctor", "--config", (await life.primary()).configPath);
      expect(stdout).toContain("archive-push-queue-max");
      expect(stdout).toContain(wording("configuration-excludes", "base/5"));
      expect(stdout).toContain(
        wording("pgbackrest-configuration-has-pgbackrest-backup", "repo1-retention-full=1"),
      );
    });
  },
  PGBACKREST.refusal,
);
