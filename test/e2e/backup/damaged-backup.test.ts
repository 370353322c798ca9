/** A backup whose rehearsal has failed takes the place of no good one, neither for the retention nor for a restore. With both tools. */
import { expect } from "bun:test";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import type { BackupsDocument } from "../../../src/api/backup/backup-documents.ts";
import type { ExpiryDocument } from "../../../src/api/backup/expiry-routes.ts";
import { BACKUP_TOOLS, OWN_BACKUPS } from "../../support/backup/backup-tools.ts";
import { flipBit } from "../../support/backup/rehearsed-server.ts";
import { type ClusterLife, describeLife } from "../../support/cluster-life.ts";
import { regex, wording } from "../../support/wording/wording.ts";

async function listed(life: ClusterLife): Promise<BackupsDocument["backups"]> {
  return (JSON.parse(await life.command("backup", "list", "-o", "json")) as BackupsDocument).backups;
}

async function plan(life: ClusterLife): Promise<ExpiryDocument> {
  return JSON.parse(await life.command("backup", "expire", "--dry-run", "-o", "json"));
}

for (const tool of BACKUP_TOOLS) {
  let [good, damaged, table, between] = ["", "", "", ""];

  /** Of the primary, where each backup begins in a new WAL file. @returns its name. */
  async function backUp(life: ClusterLife): Promise<string> {
    await life.command("backup", "create", "--member", (await life.primary()).name);
    return (await listed(life)).at(-1)?.name ?? "";
  }

  function storedTable({ cluster: { root } }: ClusterLife): string {
    const storage = join(root, tool === OWN_BACKUPS ? "backups" : "pgbackrest-repo1-path");
    const files = readdirSync(storage, { recursive: true, encoding: "utf8" });
    const wanted = new RegExp(`${damaged}/(pg_data/)?${table}(\\.lz4)?$`);
    return join(storage, files.find((file) => wanted.test(file)) ?? expect.unreachable());
  }

  describeLife(
    `a damaged backup, with ${tool.name}`,
    tool.makeCluster,
    (part) => {
      part("fails its rehearsal, and is marked", async (life) => {
        await life.bringUp();
        await tool.setUp(life);
        await life.command("config", "set", "archive_timeout=3s");
        const primary = await life.primary();
        expect(await life.sql(primary, "create table orders as select generate_series(1, 1000) as n")).toBe(
          "",
        );
        table = await life.sql(primary, "select pg_relation_filepath('orders')");
        good = await backUp(life);
        between = await life.sql(primary, "select pg_current_wal_lsn()");
        damaged = await backUp(life);
        flipBit(storedTable(life), 0.5);

        const { stderr } = await life.ask(primary, "backup", "rehearse");
        expect(stderr).toContain(table);
        await life.seen("the failure is recorded", ({ rehearsal }) => rehearsal?.failed != null);
        expect((await listed(life)).map(({ name, failedRehearsal }) => [name, failedRehearsal])).toEqual([
          [good, null],
          [damaged, expect.any(String)],
        ]);
        expect(await life.command("backup", "list")).toMatch(
          regex`${damaged} .* ${wording("rehearsal-failed")}`,
        );
      });

      part("leaves the older one in place", async (life) => {
        await life.command("backup", "set", "--keep-full", "1");
        const { stdout } = await life.ask(await life.primary(), "backup", "expire");
        expect(stdout).toContain(wording("held-back", wording("rehearsal-of-has-failed", damaged)));
        expect((await listed(life)).map(({ name }) => name)).toEqual([good, damaged]);
      });

      part("is passed over by a restore", async (life) => {
        const said = await life.command("restore", "begin", "--latest", "--only-recover");
        const { name, dataDirectory } =
          life.cluster.members.find((each) => said.includes(`${each.dataDirectory}.restored`)) ??
          expect.unreachable(said);
        const label = await Bun.file(`${dataDirectory}.restored/backup_label.old`).text();
        const [, start] = /^START WAL LOCATION: (\S+)/.exec(label) ?? [];
        expect(await life.sql(await life.primary(), `select '${start}'::pg_lsn < '${between}'`)).toBe("t");
        await life.command("restore", "forget", name);
      });

      part("is not cloned from", async (life) => {
        const [standby] = await life.standbys();
        const args = ["member", "reinit", standby?.name ?? "", "--from-backup", "--yes"];
        const { stdout, stderr } = await life.ask(await life.primary(), ...args);
        expect(stdout + stderr).toContain(wording("rehearsal-of-has-failed", damaged));
        await life.untilWhole();
      });

      part("goes with the older one when a new backup has taken their place", async (life) => {
        const fresh = await backUp(life);
        await life.command("backup", "rehearse");
        await life.until("only the new backup is left", async () => {
          const { backups } = await plan(life);
          return backups.map(({ name }) => name).join() === fresh;
        });
      });
    },
    tool.refusal,
  );
}
