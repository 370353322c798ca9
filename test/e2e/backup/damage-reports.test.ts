/** What a whole cluster says and does about damaged backups. */
import { expect } from "bun:test";
import { rmSync } from "node:fs";
import { join } from "node:path";
import type { BackupsDocument } from "../../../src/api/backup/backup-documents.ts";
import { BACKUP_TOOLS, OWN_BACKUPS } from "../../support/backup/backup-tools.ts";
import { flipBit } from "../../support/backup/rehearsed-server.ts";
import { type ClusterLife, describeLife } from "../../support/cluster-life.ts";
import { regex, wording } from "../../support/wording/wording.ts";

async function refusal(life: ClusterLife): Promise<string> {
  const { exitCode, stderr } = await life.ask(await life.primary(), "backup", "rehearse");
  expect(exitCode).not.toBe(0);
  return stderr;
}

const newest = async (life: ClusterLife) =>
  (JSON.parse(await life.command("backup", "list", "-o", "json")) as BackupsDocument).backups.at(-1);

for (const tool of BACKUP_TOOLS)
  describeLife(
    `damage to ${tool.name}`,
    tool.makeCluster,
    (part) => {
      part("the first backup is sound", async (life) => {
        await life.bringUp();
        await tool.setUp(life);
        await tool.backUp(life);
        expect((await newest(life))?.isVerified).toBe(true);
      });

      if (tool === OWN_BACKUPS)
        part("a rehearsal does not pass over the last one, unless that is removed", async (life) => {
          await tool.backUp(life);
          const { name, path = "" } = (await newest(life)) ?? {};
          flipBit(`${path}/global/pg_control`, 2);
          expect(await refusal(life)).toContain(wording("backup-is-damaged", name));
          expect(await life.command("backup", "list")).toContain(
            wording("backup-routes-backup-is-damaged", name),
          );
          rmSync(path, { recursive: true });
          await life.command("backup", "rehearse");
        });
      else
        part("after a failed rehearsal the next is full, and damaged pages are a warning", async (life) => {
          const stored = `pgbackrest-repo1-path/backup/orders/${(await newest(life))?.name}`;
          rmSync(join(life.cluster.root, stored, "pg_data/global/1262.lz4"));
          expect(await refusal(life)).toMatch(
            new RegExp(regex`${wording("restore-failed")}.*pgbackrest verify`, "s"),
          );
          const primary = await life.primary();
          for (const sql of ["CREATE TABLE torn AS SELECT 1 AS n", "VACUUM FREEZE torn", "CHECKPOINT"])
            await life.sql(primary, sql);
          const file = await life.sql(primary, "SELECT pg_relation_filepath('torn')");
          flipBit(join(primary.dataDirectory, file), 8_185);
          const { stdout, stderr } = await life.ask(primary, "backup", "create", "--type", "incremental");
          expect(`${stdout}${stderr}`).toMatch(
            regex`${wording("it-is-full-one")} .* ${wording("wrong-checksums-in", file)}`,
          );
          const isWarned = async () =>
            (await life.command("status", "-o", "json")).includes("backup-pages-damaged");
          await life.until("status warns", isWarned);
          await life.sql(primary, "DROP TABLE torn");
          await life.sql(primary, "CHECKPOINT");
          await life.command("backup", "create", "--type", "incremental");
          await life.until("the warning has ended", async () => !(await isWarned()));
        });
    },
    tool.refusal,
  );
