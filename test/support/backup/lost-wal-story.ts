/** A new cluster from a backup whose last WAL is out of reach, unreadable or cut short, and has prepared transactions that the backup forbids. */
import { expect } from "bun:test";
import { appendFileSync, chmodSync, readdirSync, rmSync, statSync, truncateSync } from "node:fs";
import { basename, join } from "node:path";
import { timelineOfWal } from "../../../src/cluster/backup/archive.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife } from "../cluster-life.ts";
import { regex, wording } from "../wording/wording.ts";
import { archiveOf, type BackupTool, commandOf, OWN_BACKUPS } from "./backup-tools.ts";
import { keyFileOf, ROWS, recovered, refused, wipe, writeArchived } from "./lost-hosts.ts";

const hostOf = ({ cluster }: ClusterLife) => cluster.members[0] as LocalMember;

async function loseAll(life: ClusterLife): Promise<void> {
  await wipe(life, life.cluster.members);
  await life.cluster.start(hostOf(life));
}

export function describeLostWal(tool: BackupTool): void {
  const isOwn = tool === OWN_BACKUPS;
  const wals = { first: "", second: "", last: "" };
  const storageOf = (life: ClusterLife) =>
    isOwn ? archiveOf(life) : join(life.cluster.root, "pgbackrest-repo1-path", "archive");
  const filesIn = (life: ClusterLife) =>
    readdirSync(storageOf(life), { recursive: true, encoding: "utf8" }).map((name) =>
      join(storageOf(life), name),
    );
  const fileOf = (life: ClusterLife, wal: string) =>
    filesIn(life).find((file) => basename(file).startsWith(wal)) ?? "";
  const fetching = (life: ClusterLife, before = "", after = "") => [
    "--restore-command",
    `${before}${isOwn ? `cp ${archiveOf(life)}/%f %p` : `${commandOf(life)} archive-get %f "%p"`}${after}`,
  ];

  describeLife(
    `the last WAL of a lost cluster, with ${tool.name}`,
    tool.makeCluster,
    (part) => {
      part("has a prepared transaction, which was allowed after the backup", async (life) => {
        await life.bringUp("orders");
        await tool.setUp(life);
        await life.sql(await life.primary(), "create table ledger (entry int)");
        await life.command("backup", "key", "create", keyFileOf(life));
        await tool.backUp(life);
        await life.command(
          "config",
          "set",
          "max_prepared_transactions=5",
          "max_connections=150",
          "--restart",
        );
        await life.untilWhole();
        await life.sql(await life.primary(), "begin; create table open (); prepare transaction 'open'");
        for (const each of ["first", "second", "last"] as const) wals[each] = await writeArchived(life);
        if (isOwn) appendFileSync(hostOf(life).configPath, `\n[backup]\nwal-dir = "${archiveOf(life)}"\n`);
        await loseAll(life);
      });

      part("is not given up when the storage goes away during replay", async (life) => {
        const leaving = `[ %f = ${wals.second} ] && chmod 0 ${storageOf(life)}; `;
        const said = await refused(life, hostOf(life), ...fetching(life, leaving));
        chmodSync(storageOf(life), 0o700);
        expect(said).toContain(wording("cannot-be-read-any-more", wals.first));
      });

      part("is found in the listing if the command hides it", async (life) => {
        const hiding = fetching(life, `[ %f != ${wals.last} ] && `, " >/dev/null 2>&1");
        expect(await refused(life, hostOf(life), ...hiding)).toContain(
          wording("but-archive-listing-has", wals.last),
        );
      });

      part("is left out only on request if it is unreadable", async (life) => {
        const [host, files] = [hostOf(life), [wals.second, wals.last].map((wal) => fileOf(life, wal))];
        for (const file of files) chmodSync(file, 0);
        const said = await refused(life, host, ...fetching(life));
        expect(said).toContain(wording("archive-may-have", wals.second));
        expect(said).toMatch(regex`${wording("from-backup-command-command-said")}.*Permission denied`);
        const { missing } = await recovered(life, host, ...fetching(life), "--accept-shorter");
        expect(missing).toContain(wals.second);
        expect(await life.sql(host, ROWS)).toBe("1");
        expect(await life.sql(host, "select gid from pg_prepared_xacts")).toBe("open");
        for (const file of files) chmodSync(file, 0o600);
      });

      part("is behind --timeline after that, and is named if it is cut short", async (life) => {
        const [host, timeline] = [hostOf(life), timelineOfWal(wals.last)];
        const newest = await life.sql(host, "select left(pg_walfile_name(pg_current_wal_lsn()), 8)");
        await life.until("its history is archived", async () => fileOf(life, `${newest}.history`) !== "");
        await loseAll(life);
        for (const file of filesIn(life))
          if (/^[0-9A-F]{24}/.test(basename(file)) && timelineOfWal(basename(file)) > timeline) rmSync(file);
        expect(await refused(life, host, ...fetching(life))).toContain(
          wording("timeline-follows-it", timeline),
        );
        const file = fileOf(life, wals.last);
        truncateSync(file, Math.floor(statSync(file).size / 2));
        const options = [...fetching(life), "--timeline", `${timeline}`];
        expect(await refused(life, host, ...options)).toMatch(new RegExp(`${wals.last}.*--accept-shorter`));
        expect((await recovered(life, host, ...options, "--accept-shorter")).missing).toContain(wals.last);
        // The first half of a plain file has the last commit.
        expect(await life.sql(host, ROWS)).toBe(isOwn ? "1,2,3" : "1,2");
        expect(await life.sql(host, "commit prepared 'open'")).toBe("");
      });
    },
    tool.refusal,
  );
}
