/** `guacamole backup rehearse` in a whole cluster, and what the cluster says and does about a damaged backup. */
import { expect } from "bun:test";
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { BackupsDocument } from "../../../src/api/backup/backup-documents.ts";
import type { OperationDocument } from "../../../src/api/http/operation-document.ts";
import { OWN_BACKUPS, PGBACKREST } from "../../support/backup/backup-tools.ts";
import { flipBit } from "../../support/backup/rehearsed-server.ts";
import { type ClusterLife, describeLife } from "../../support/cluster-life.ts";
import { regex, wording } from "../../support/wording/wording.ts";

async function rehearse(life: ClusterLife, ...args: readonly string[]): Promise<OperationDocument> {
  return JSON.parse(await life.command("backup", "rehearse", ...args, "--output", "json"));
}

async function refusal(life: ClusterLife, ...args: readonly string[]): Promise<string> {
  const { exitCode, stderr } = await life.ask(await life.primary(), "backup", "rehearse", ...args);
  expect(exitCode).not.toBe(0);
  return stderr;
}

const show = async (life: ClusterLife, id: string): Promise<OperationDocument> =>
  JSON.parse(await life.command("operation", "show", id, "--output", "json"));

async function lastLine(life: ClusterLife, { id }: OperationDocument): Promise<string> {
  await life.until("the rehearsal has ended", async () => (await show(life, id)).status !== "running");
  for (const { dataDirectory } of life.cluster.members)
    expect(existsSync(`${dataDirectory}.guacamole-rehearsal`)).toBe(false);
  const { status, log } = await show(life, id);
  return `${status}: ${log.at(-1)?.message}`;
}

const newest = async (life: ClusterLife) =>
  (JSON.parse(await life.command("backup", "list", "-o", "json")) as BackupsDocument).backups.at(-1);

describeLife("rehearsals", OWN_BACKUPS.makeCluster, (part) => {
  part("are refused without an archive, and without a backup", async (life) => {
    await life.bringUp();
    expect(await refusal(life)).toContain("restore_command");
    await OWN_BACKUPS.setUp(life);
    expect(await refusal(life)).toContain(wording("no-of-this-cluster-is-seen-by", "backup"));
    await OWN_BACKUPS.backUp(life);
    expect((await newest(life))?.isVerified).toBe(true);
    expect(await refusal(life, "--backup", "other")).toContain(
      wording("no-of-this-cluster", wording("wanted-backup", "other")),
    );
  });

  part("succeed on a standby's host, and name what they have checked", async (life) => {
    await life.startWriting();
    const operation = await rehearse(life);
    expect(operation.member).not.toBe((await life.primary()).name);
    expect(await lastLine(life, operation)).toMatch(
      regex`^succeeded: .* ${wording("restore-point")} .* ${wording("by-pg-amcheck")}$`,
    );
  });

  part("are cancelled", async (life) => {
    const operation = await rehearse(life, "--no-wait");
    await life.command("operation", "cancel", operation.id);
    // The leader ends the operation itself if the host has not begun it yet.
    expect(await lastLine(life, operation)).toMatch(
      regex`^failed: (?:${wording("it-was-cancelled")}|${wording("follow-host-operation-it-was-cancelled")})$`,
    );
  });

  part("end through a failover, and the next one follows the new timeline", async (life) => {
    const former = await life.primary();
    const operation = await rehearse(life, "--no-wait");
    life.cluster.killPostmaster(former);
    await life.successorOf(former);
    await life.untilWhole();
    expect(await lastLine(life, operation)).toMatch(
      regex`^succeeded|${wording("left-its-restore-point-behind")}`,
    );
    const wal = await life.sql(await life.primary(), "SELECT pg_walfile_name(pg_current_wal_lsn())");
    expect(await lastLine(life, await rehearse(life))).toContain(
      wording("supervisor-was-recovered-to-restore-point", Number.parseInt(wal.slice(0, 8), 16)),
    );
    await life.expectNothingLost();
    await life.ledger.stop();
  });

  part("do not pass over a damaged last backup, unless that is removed", async (life) => {
    await OWN_BACKUPS.backUp(life);
    const { name, path = "" } = (await newest(life)) ?? {};
    flipBit(`${path}/global/pg_control`, 2);
    expect(await refusal(life)).toContain(wording("backup-is-damaged", name));
    expect(await life.command("backup", "list")).toContain(wording("backup-routes-backup-is-damaged", name));
    rmSync(path, { recursive: true });
    await life.command("backup", "rehearse");
  });
});

describeLife(
  "damage to a backup of pgBackRest",
  PGBACKREST.makeCluster,
  (part) => {
    part("the first backup is sound", async (life) => {
      await life.bringUp();
      await PGBACKREST.setUp(life);
      await PGBACKREST.backUp(life);
      expect((await newest(life))?.isVerified).toBe(true);
    });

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
  PGBACKREST.refusal,
);
