/** A rehearsal lends nobody the superuser's powers, and still reads all that an application has. */
import { beforeAll, describe, expect, test } from "bun:test";
import { join } from "node:path";
import { RehearsedServer } from "../../support/backup/rehearsed-server.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { ALL_WIRES, TRIP_ALL, Tripwires } from "../../support/postgres/tripwires.ts";
import { regex, wording, wordingLike } from "../../support/wording/wording.ts";

const inShop = (...queries: readonly string[]) => ({
  checks: queries.map((sql) => ({ database: "shop", sql })),
});

describe.each([...postgresMajors()])("a rehearsal on PostgreSQL $major", (installation) => {
  const m1 = new RehearsedServer(installation, "pg_basebackup");
  let wires: Tripwires;

  function sql(text: string): void {
    const { socketDirectory, port } = m1.server;
    const place = `host=${socketDirectory} port=${port} user=postgres dbname=shop`;
    m1.server.runAsOwner([join(installation.binDirectory, "psql"), "-Xqc", text, place]);
  }

  beforeAll(() => {
    wires = new Tripwires(m1.server);
    m1.sql("CREATE ROLE app PASSWORD 'a secret'", "CREATE DATABASE shop OWNER app");
    sql(wires.sqlFor("app"));
    sql("INSERT INTO wired VALUES (1); INSERT INTO parted VALUES (1)");
    wires.take();
  });

  test("counts and queries run an owner's code without powers", async () => {
    sql(TRIP_ALL);
    expect(wires.take()).toEqual([...ALL_WIRES]);
    expect(await m1.rehearse(inShop(TRIP_ALL))).toMatch(
      regex`^succeeded.*${wording("check-copy-by-pg-amcheck")}.*${wording("one-query")}`,
    );
    expect(wires.take()).toEqual([]);
  });

  test("queries read what is closed to others, with the superuser's search_path", async () => {
    sql(`
      CREATE SCHEMA closed AUTHORIZATION app;
      ALTER ROLE postgres IN DATABASE shop SET search_path = closed, public;
      REVOKE USAGE ON LANGUAGE plpgsql FROM PUBLIC;
      SET ROLE app;
      CREATE TABLE closed.rows AS SELECT 1 AS id, lo_from_bytea(0, 'x') AS picture;
      ALTER TABLE closed.rows ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
      CREATE FUNCTION closed.as_owner() RETURNS boolean SECURITY DEFINER RETURN true;
      REVOKE ALL ON ALL FUNCTIONS IN SCHEMA public, closed FROM PUBLIC;
      REVOKE ALL ON DATABASE shop FROM PUBLIC;
      ALTER DATABASE shop CONNECTION LIMIT 0;
      ALTER DATABASE shop SET role = app`);
    const checks = inShop(
      "SELECT count(*) = 1 FROM rows",
      "SELECT lo_get(picture) = 'x' FROM rows",
      "SELECT as_owner() AND pg_database_size('postgres') > 0",
      TRIP_ALL,
    );
    expect(await m1.rehearse(checks)).toStartWith("succeeded");
    expect(wires.take()).toEqual([]);
  });

  test("no query gets at files, at a superuser's closed function, or at passwords", async () => {
    sql(`
      SET ROLE NONE;
      ANALYZE pg_authid;
      CREATE FUNCTION closed.as_superuser() RETURNS boolean SECURITY DEFINER RETURN true;
      REVOKE ALL ON FUNCTION closed.as_superuser() FROM PUBLIC`);
    const result = await m1.rehearse(
      inShop(
        "SELECT pg_read_file('PG_VERSION') <> ''",
        "SELECT as_superuser()",
        "SELECT NOT EXISTS (SELECT FROM pg_authid WHERE rolpassword ~ '^(SCRAM|md5)')",
        "SELECT NOT EXISTS (SELECT FROM pg_statistic WHERE starelid = 'pg_authid'::regclass)",
      ),
    );
    expect(result.match(new RegExp(wordingLike("postgres-query-in-database", /\d/), "g"))).toEqual([
      wording("postgres-query-in-database", "1"),
      wording("postgres-query-in-database", "2"),
    ]);
    expect(result).toMatch(regex`42501.*${wording("role-that-only-reads")}; .*42501`);
    expect(await m1.fault()).toBeUndefined();
    expect(m1.sql("SELECT count(*) FROM pg_roles WHERE rolname ~ 'rehearsal'")).toBe("0");
    sql("SET ROLE NONE; GRANT EXECUTE ON FUNCTION closed.as_superuser() TO pg_read_all_data");
    expect(await m1.rehearse(inShop("SELECT as_superuser()"))).toStartWith("succeeded");
  });

  test("an owner's functions and operators do not take the place of PostgreSQL's own", async () => {
    const adding = (n: number) =>
      `CREATE OR REPLACE FUNCTION public.next(n int) RETURNS int IMMUTABLE RETURN n + ${n}`;
    sql(`
      SET ROLE NONE;
      ALTER ROLE postgres IN DATABASE shop RESET ALL;
      CREATE EXTENSION amcheck SCHEMA public;
      SET ROLE app;
      ALTER DATABASE shop RESET role;
      CREATE FUNCTION public.verify_heapam(relation oid, on_error_stop boolean, check_toast boolean, skip text)
        RETURNS TABLE (blkno bigint, offnum int, attnum int, msg text)
        LANGUAGE sql AS $$ SELECT 0::bigint, 0, 0, '' WHERE public.trip('amcheck') = 1 $$;
      CREATE FUNCTION public.joined(name, name) RETURNS text RETURN public.trip('operator')::text;
      CREATE OPERATOR public.|| (LEFTARG = name, RIGHTARG = name, FUNCTION = public.joined);
      ${adding(1)};
      CREATE INDEX wrong ON public.wired (public.next(id));
      ${adding(2)}`);
    wires.take();
    expect(await m1.rehearse()).toStartWith(
      `failed: ${wording("check-copy-pg-amcheck-reports", wording("in-file", "shop.public.wrong", "base/"))}`,
    );
    expect(wires.take()).toEqual([]);
  });
});
