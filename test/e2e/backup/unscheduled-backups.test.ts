/** With a schedule, a backup follows whatever leaves the present data without one that restores (M2). */
import { expect } from "bun:test";
import { rmSync } from "node:fs";
import { join } from "node:path";
import type { BackupsDocument } from "../../../src/api/backup/backup-documents.ts";
import { PGBACKREST } from "../../support/backup/backup-tools.ts";
import { type ClusterLife, describeLife } from "../../support/cluster-life.ts";
import { wording } from "../../support/wording/wording.ts";

async function untilBackups(life: ClusterLife, count: number): Promise<void> {
  let names: readonly string[] = [];
  await life.until(`there are ${count} backups`, async () => {
    await Bun.sleep(500);
    const { backups } = JSON.parse(await life.command("backup", "list", "-o", "json")) as BackupsDocument;
    names = backups.map(({ name }) => name);
    return names.length >= count;
  });
  await life.seen("the backup has ended", ({ runningOperations }) => runningOperations.length === 0);
  await life.command("backup", "rehearse");
  expect((await life.now()).rehearsal?.succeeded?.text).toContain(
    wording("rehearse-was-recovered-to-restore-point", names.at(-1)),
  );
  expect(names).toHaveLength(count);
}

/** A file that a member still has would be archived again. */
async function loseEverywhere(life: ClusterLife, file: string): Promise<void> {
  const primary = await life.primary();
  await life.sql(primary, "checkpoint");
  for (const member of [primary, ...(await life.standbys())]) {
    const isPast = `select redo_wal_file > '${file}' from pg_control_checkpoint()`;
    await life.until(`${member.name} needs ${file} no more`, async () => {
      await life.sql(member, "checkpoint");
      return (await life.sql(member, isPast)) === "t";
    });
    rmSync(join(member.dataDirectory, "pg_wal", file), { force: true });
  }
}

// The leader decides this alike for both tools, and only with pgBackRest could the next backup be less than a full one.
describeLife(
  "backups beside the schedule",
  PGBACKREST.makeCluster,
  (part) => {
    part("the first one comes at once", async (life) => {
      await life.bringUp();
      await PGBACKREST.setUp(life);
      await life.command("config", "set", "archive_timeout=2s");
      await life.command("backup", "set", "--full", "0 0 29 2 *");
      await life.seen("it is rehearsed by itself", ({ rehearsal }) => rehearsal?.succeeded != null);
      await untilBackups(life, 1);
    });

    part("status warns until the newest one has the cluster state", async (life) => {
      const untilWarned = (text?: string) =>
        life.seen(`the warning is: ${text}`, ({ warnings }) => {
          const warning = warnings.find(({ code }) => code === "backup-key-missing");
          return text === undefined ? warning === undefined : warning?.text.includes(text) === true;
        });
      await untilWarned(wording("there-is-no-key"));
      await life.command("backup", "key", "create", join(life.cluster.root, "orders.key"));
      await untilWarned(wording("newest-backup-has-no-cluster"));
      await life.command("backup", "create");
      await untilBackups(life, 2);
      await untilWarned();
    });

    part("one follows a restore", async (life) => {
      await life.command("restore", "begin", "--latest", "--yes");
      await life.untilWhole();
      await untilBackups(life, 3);
    });

    part("one follows a gap in the archive", async (life) => {
      const primary = await life.primary();
      const working = await life.sql(primary, "show archive_command");
      for (const command of ["true", working]) {
        await life.command("config", "set", `archive_command=${command}`);
        await life.sql(primary, "select pg_logical_emit_message(true, 'test', '')");
        const file = await life.sql(primary, "select pg_walfile_name(pg_switch_wal() - 1)");
        const isArchived = `select last_archived_wal >= '${file}' from pg_stat_archiver`;
        await life.until(
          `${file} counts as archived`,
          async () => (await life.sql(primary, isArchived)) === "t",
        );
        if (command !== working) await loseEverywhere(life, file);
      }
      await untilBackups(life, 4);
      // The older backups still need the lost file, so that warning stays.
      await life.seen(
        "the new backup is restorable, and only the gap is warned of",
        ({ archive, warnings }) => {
          const codes = warnings.map(({ code }) => code).filter((code) => /archive|backup-failed/.test(code));
          return archive?.restorable != null && codes.join() === "archive-unreadable";
        },
      );
    });
  },
  PGBACKREST.refusal,
);
