/** Whatever is missing or damaged fails a rehearsal, and the reason names the file. With both tools. */
import { describe, expect, test } from "bun:test";
import { appendFileSync, chmodSync, renameSync, truncateSync } from "node:fs";
import { basename, join } from "node:path";
import { DEBIANS, PGBACKREST } from "../../support/backup/backup-tools.ts";
import { flipBit, RehearsedServer } from "../../support/backup/rehearsed-server.ts";
import { newestPostgres } from "../../support/cluster-life.ts";
import { regex, wording } from "../../support/wording/wording.ts";

const NEW_BACKUP = "guacamole backup create";
const RELATIONS = ["account", "account_pkey"];
/** Among the rows at the end of the second page. */
const IN_A_ROW = 2 * 8192 - 30;

function findsDamage(m1: RehearsedServer, walOffset: number): void {
  const storedAs = (name: string) =>
    m1.stored().findLast((file) => basename(file).replace(/(-\w{40})?\.lz4$/, "") === name) ?? "";

  test("a sound backup passes, with what was written after it, and the archive gets nothing", async () => {
    m1.sql("INSERT INTO account VALUES (0, 'late')");
    const checks = [{ database: "postgres", sql: "SELECT count(*) = 1001 FROM account;" }];
    const { backup } = await m1.begin({ checks });
    const stored = m1.stored();
    const result = await m1.result();
    expect(result).toStartWith(`succeeded: ${wording("was-recovered-to-restore-point", backup.name, "2")}`);
    expect(result).toMatch(
      regex`${wording("rehearsal-checked")}(?:${wording("files-by-pg-verifybackup")}|${wording("files-by-pgbackrest")}) \w+, ${wording("page-checksums")}, ${wording("of-databases-by-pg-amcheck", wording("tables-and-indexes"), "2")}, ${wording("one-query")}$`,
    );
    expect(m1.stored()).toEqual(stored);
    expect(m1.sql("SELECT count(*) FROM pg_extension WHERE extname = 'amcheck'")).toBe("0");
  });

  test("a missing WAL file", async () => {
    const wal = await m1.archive("UPDATE account SET owner = owner");
    const file = storedAs(wal);
    renameSync(file, m1.place("aside"));
    const result = await m1.rehearse();
    renameSync(m1.place("aside"), file);
    expect(result).toStartWith(`failed: ${wording("restore-command-does-not-return", wal)}`);
    expect(await m1.fault()).toBe("wal");
    expect(result).toContain(NEW_BACKUP);
  });

  test("a WAL file that is out of reach is no finding", async () => {
    const wal = await m1.archive("UPDATE account SET owner = owner");
    const busy = `if [ %f = ${wal} ]; then echo 503 Slow Down >&2; exit 1; fi; ${m1.restoreCommand}`;
    expect(await m1.rehearse({ restoreCommand: busy })).toStartWith(
      `failed: ${wording("restore-command-has-failed-for", wal)}`,
    );
    expect(await m1.fault()).toBeUndefined();
    expect(await m1.rehearse({ restoreCommand: "cp /not-mounted/%f %p" })).toStartWith(
      `failed: ${wording("restore-command-has-failed")}`,
    );
    expect(await m1.fault()).toBeUndefined();
  });

  test("a stored file that cannot be read is no finding, and one that is gone is", async () => {
    const file = storedAs(basename(m1.sql("SELECT pg_relation_filepath('account')")));
    chmodSync(file, 0);
    const result = await m1.rehearse();
    chmodSync(file, 0o600);
    expect(result).toMatch(/^failed: .*Permission denied/s);
    expect(await m1.fault()).toBeUndefined();
    renameSync(file, m1.place("aside"));
    await m1.rehearse();
    renameSync(m1.place("aside"), file);
    expect(await m1.fault()).toBe("files");
  });

  test("a flipped bit in a WAL file", async () => {
    const wal = await m1.archive("UPDATE account SET owner = md5(owner)");
    flipBit(storedAs(wal), walOffset);
    const result = await m1.rehearse();
    flipBit(storedAs(wal), walOffset);
    expect(result).toMatch(new RegExp(`^failed: [^.]*${wal}[^.]* damaged`));
    expect(await m1.fault()).toBe("wal");
    expect(result).toContain(NEW_BACKUP);
  });

  test.each(RELATIONS)("a flipped bit in the stored file of %s", async (relation) => {
    const name = basename(m1.sql(`SELECT pg_relation_filepath('${relation}')`));
    flipBit(storedAs(name), 0.5);
    const result = await m1.rehearse();
    flipBit(storedAs(name), 0.5);
    expect(result).toMatch(new RegExp(`^failed: .*/${name}\\b`, "s"));
    expect(await m1.fault()).toBe("files");
    expect(result).toContain(NEW_BACKUP);
  });
}

describe("a rehearsal of pg_basebackup's backup", () => {
  const m1 = new RehearsedServer(newestPostgres(), "pg_basebackup");
  findsDamage(m1, 20_000);

  test("an error of pg_amcheck is no finding", async () => {
    const dividing = (n: number) =>
      `CREATE OR REPLACE FUNCTION part(n int) RETURNS int IMMUTABLE LANGUAGE sql RETURN n / ${n}`;
    m1.sql(dividing(1), "CREATE INDEX failing ON account (part(n))", dividing(0));
    const result = await m1.rehearse();
    m1.sql("DROP INDEX failing");
    expect(result).toStartWith(`failed: ${wording("pg-amcheck-could-not-check")}`);
    expect(await m1.fault()).toBeUndefined();
  });

  test("an index that depends on the cluster's time zone and order of dates is no finding", async () => {
    const base = join(m1.server.paths.dataDirectory, "postgresql.conf");
    appendFileSync(base, "timezone = 'Asia/Tokyo'\ndatestyle = 'SQL, DMY'\n");
    m1.sql(
      "SELECT pg_reload_conf()",
      "CREATE FUNCTION shown(timestamptz) RETURNS text IMMUTABLE LANGUAGE sql RETURN $1::text",
      "CREATE TABLE visit AS SELECT now() AS at",
      "SET timezone = 'Asia/Tokyo'; SET datestyle = 'SQL, DMY'; CREATE INDEX ON visit (shown(at))",
    );
    const result = await m1.rehearse();
    m1.sql("DROP TABLE visit");
    expect(result).toStartWith("succeeded");
  });

  test("a flipped bit in the file with the major version", async () => {
    const file = m1.stored().find((each) => /Z-m1\/PG_VERSION$/.test(each)) ?? "";
    flipBit(file, 2);
    await m1.rehearse();
    flipBit(file, 2);
    expect(await m1.fault()).toBe("files");
  });

  test("a recovery that is killed is no finding", async () => {
    const restoreCommand = `case %f in *.history) exit 1;; esac; kill -KILL $PPID`;
    expect(await m1.rehearse({ restoreCommand })).toStartWith(`failed: ${wording("recovery-failed")}`);
    expect(await m1.fault()).toBeUndefined();
  });

  // An index scan counts the lost rows of the one, and fails to read those of the other.
  test.each(["VACUUM FREEZE", "ANALYZE"])(
    "a table that has lost its last pages after %s",
    async (command) => {
      m1.sql("CREATE TABLE cut (n int PRIMARY KEY)", "INSERT INTO cut SELECT generate_series(1, 2000)");
      const file = m1.sql(`${command} cut`, "CHECKPOINT", "SELECT pg_relation_filepath('cut')");
      truncateSync(join(m1.server.paths.dataDirectory, file), 2 * 8192);
      await m1.backUp();
      const result = await m1.rehearse();
      m1.sql("DROP TABLE cut");
      expect(result).toStartWith(
        `failed: ${wording("table-lacks-rows", "postgres", `public.cut in file ${file}`)}`,
      );
      expect(await m1.fault()).toBe("contents");
    },
  );

  test("an index that does not fit its table, in pages whose checksums are right", async () => {
    const adding = (n: number) =>
      `CREATE OR REPLACE FUNCTION next(n int) RETURNS int IMMUTABLE LANGUAGE sql RETURN n + ${n}`;
    m1.sql(adding(1), "CREATE INDEX wrong ON account (next(n))", adding(2));
    const result = await m1.rehearse();
    const file = m1.sql("SELECT pg_relation_filepath('wrong')");
    expect(result).toStartWith(
      `failed: ${wording("pg-amcheck-reports", wording("in-file", "postgres.public.wrong", file))}`,
    );
    expect(await m1.fault()).toBe("contents");
  });
});

describe.skipIf(PGBACKREST.refusal !== null)("a rehearsal of pgBackRest's backup (needs pgbackrest)", () => {
  const m1 = new RehearsedServer(DEBIANS ?? newestPostgres(), "pgbackrest");
  findsDamage(m1, 5_000);

  test("a bit that was flipped in a heap page and in an index page before the backup", async () => {
    const files = RELATIONS.map((relation) =>
      m1.sql("CHECKPOINT", `SELECT pg_relation_filepath('${relation}')`),
    );
    for (const file of files) flipBit(join(m1.server.paths.dataDirectory, file), IN_A_ROW);
    await m1.backUp();
    const result = await m1.rehearse();
    expect(result).toStartWith(`failed: ${wording("page-does-not-match")}`);
    for (const file of files) expect(result).toContain(wording("block-of", "1", file));
  });
});
