/** No backup passes for sound that lacks something or is damaged: not when it is made, listed or restored. */
import { describe, expect, test } from "bun:test";
import { appendFileSync, readFileSync, renameSync, symlinkSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import type { RestoreRequest } from "../../../src/cluster/backup/restore.ts";
import { DEBIANS, PGBACKREST } from "../../support/backup/backup-tools.ts";
import { flipBit, RehearsedServer } from "../../support/backup/rehearsed-server.ts";
import { newestPostgres } from "../../support/cluster-life.ts";
import { until } from "../../support/until.ts";
import { wording } from "../../support/wording/wording.ts";

/** Among the rows at the end of the second page. */
const IN_A_ROW = 2 * 8192 - 30;

/** Of the newest backup. @returns `ready`, or the problem. */
async function restore(m1: RehearsedServer, changes: Partial<RestoreRequest> = {}): Promise<string> {
  const { source, restoreCommand, point } = await m1.request();
  const target = { kind: "name", value: point.name } as const;
  await m1.server.restore({ kind: "begin-restore", restore: { target, source, restoreCommand, ...changes } });
  const {
    phase,
    problem,
    output = "",
  } = await until("the recovery has ended", async () => {
    const now = await m1.server.restore({ kind: "describe-restore", withOutput: true });
    return now?.phase === "ready" || now?.phase === "failed" ? now : null;
  });
  await m1.server.restore({ kind: "forget-restore" });
  return `${problem ?? phase}${output}`;
}

describe("a backup of pg_basebackup", () => {
  const m1 = new RehearsedServer(newestPostgres(), "pg_basebackup");
  const directory = async () => (await m1.request()).source.value;

  test("with a damaged table is restored only on request", async () => {
    const file = m1.sql("SELECT pg_relation_filepath('account')");
    const backup = await directory();
    flipBit(join(backup, file), IN_A_ROW);
    expect(await restore(m1)).toContain(
      wording("name-another-backup", `checksum mismatch for file "${file}"`),
    );
    const copy = { kind: "command", value: `cp -a ${backup} %p` } as const;
    expect(await restore(m1, { source: copy })).toContain("checksum mismatch");
    expect(await restore(m1, { skipsVerify: true })).toBe("ready");
    flipBit(join(backup, file), IN_A_ROW);
  });

  test("is refused if its manifest is gone, or cannot be parsed", async () => {
    const manifest = join(await directory(), "backup_manifest");
    const whole = readFileSync(manifest, "utf8");
    writeFileSync(manifest, whole.replace('"CRC32C"', '"CRC32B"'));
    expect(await restore(m1)).toContain(wording("backup-is"));
    renameSync(manifest, m1.place("manifest"));
    expect(await restore(m1)).toContain("backup_manifest");
    renameSync(m1.place("manifest"), manifest);
    writeFileSync(manifest, whole);
  });

  test("is restored with an operator's files, and without a manifest of its own", async () => {
    const backup = await directory();
    for (const edit of [
      "echo >> postgresql.conf && touch recovery.signal base/note && rm pg_ident.conf && ln -s /missing log",
      "rm backup_manifest",
      `sed -i 's,"Start-LSN": "0/,"Start-LSN": "1/,' backup_manifest`,
    ]) {
      const source = { kind: "command", value: `cp -a ${backup} %p && cd %p && ${edit}` } as const;
      expect(await restore(m1, { source })).toBe("ready");
    }
  });

  test("is named as damaged if it cannot be told whose it is", async () => {
    const backup = await directory();
    for (const file of [join(backup, "global/pg_control"), `${backup}.json`]) {
      flipBit(file, 0);
      const report = await m1.list();
      flipBit(file, 0);
      expect(report).toMatchObject({ backups: [], damaged: [{ name: basename(backup) }] });
    }
    expect((await m1.list()).damaged).toBeUndefined();
  });

  test("fails if a link leads to a database, and not for other links", async () => {
    const data = m1.server.paths.dataDirectory;
    symlinkSync(m1.place("archive"), join(data, "pg_logs"));
    m1.sql("ALTER ROLE postgres SET client_min_messages = error");
    await m1.backUp();
    renameSync(join(data, "base/1"), m1.place("moved"));
    symlinkSync(m1.place("moved"), join(data, "base/1"));
    expect((await m1.tryBackup()).problem).toStartWith(wording("pg-basebackup-leaves-out", "./base/1"));
    expect((await m1.list()).backups).toHaveLength(2);
  });
});

describe.skipIf(PGBACKREST.refusal !== null)("a backup of pgBackRest (needs pgbackrest)", () => {
  const m1 = new RehearsedServer(DEBIANS ?? newestPostgres(), "pgbackrest");
  const config = () => m1.place("pgbackrest.conf");

  test("builds on no set on whose files a rehearsal has failed", async () => {
    const unsound = (await m1.list()).backups.map(({ name }) => name);
    const { begun } = await m1.tryBackup({ type: "incremental", unsound });
    expect(begun?.remarks).toEqual([expect.stringContaining(wording("failed-on-files-of", unsound[0]))]);
    const { backups } = await m1.tryBackup({ type: "incremental", unsound });
    expect(backups.map(({ type }) => type)).toEqual(["full", "full", "incremental"]);
  });

  test("names damaged pages for as long as it has them, whatever pgBackRest's file says", async () => {
    appendFileSync(config(), "checksum-page=n\narchive-check=n\n");
    const file = m1.sql("CHECKPOINT", "SELECT pg_relation_filepath('account')");
    flipBit(join(m1.server.paths.dataDirectory, file), IN_A_ROW);
    for (const type of ["full", "incremental"] as const) {
      const { begun, backups } = await m1.tryBackup({ type });
      expect(begun?.remarks).toEqual([expect.stringContaining(`${file}:`)]);
      expect(backups.at(-1)?.hasDamagedPages).toBe(true);
    }
    flipBit(join(m1.server.paths.dataDirectory, file), IN_A_ROW);
    const { begun, backups } = await m1.tryBackup({ type: "incremental" });
    expect([begun?.remarks, backups.at(-1)?.hasDamagedPages]).toEqual([[], undefined]);
  });

  test("is restored after its tablespace is dropped, also one that was made by hand", async () => {
    const { source } = await m1.request();
    m1.server.runAsOwner([
      "pgbackrest",
      `--config=${config()}`,
      "--stanza=orders",
      "--archive-check",
      "--start-fast",
      "backup",
    ]);
    m1.sql("DROP TABLE account", "DROP TABLESPACE fast");
    expect(await restore(m1)).toBe("ready");
    expect(await restore(m1, { source })).toBe("ready");
  });
});
