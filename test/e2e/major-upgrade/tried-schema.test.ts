/** The checks of a major upgrade restore the schema on the new major, beside the server that serves. */
import { expect } from "bun:test";
import { existsSync, readdirSync } from "node:fs";
import { describeStory } from "../../support/cluster-story.ts";
import { NEWEST, UpgradedLife } from "../../support/major-upgrade/upgraded-life.ts";
import { regex, wording, wordingLike } from "../../support/wording/wording.ts";

const ODD = `odd=name '"`;
/** Its bytes differ between the cluster's encoding and UTF-8. */
const UMLAUT = 'U&"m\\00FCller"';
const ALL_TRIED = wordingLike("schema-of-of-databases", /(\d)/, regex`\1`);
const TRIAL = "application_name = 'guacamole-schema-trial'";
const HOLDER = "SET application_name = holder; BEGIN; LOCK orders; SELECT pg_sleep(3600)";

const sql = (life: UpgradedLife, text: string, database?: string) => life.sql(life.anyMember, text, database);
const placeOf = (life: UpgradedLife) => `${life.anyMember.dataDirectory}.upgrade-rehearsal`;

async function run(life: UpgradedLife, text: string): Promise<void> {
  expect(await sql(life, text)).not.toContain("ERROR");
}

async function said(life: UpgradedLife, exitCode: number, ...options: readonly string[]): Promise<string> {
  const ran = await life.upgrade(...options);
  expect(ran).toMatchObject({ exitCode });
  return ran.stdout + ran.stderr;
}

const untilAny = (life: UpgradedLife, sessions: string) =>
  life.until(
    `a session has ${sessions}`,
    async () => (await sql(life, `SELECT count(*) FROM pg_stat_activity WHERE ${sessions}`)) !== "0",
  );

/** @returns what ends the migration. */
async function beginMigration(life: UpgradedLife, database?: string): Promise<() => Promise<unknown>> {
  const held = sql(life, HOLDER, database);
  await untilAny(life, "application_name = 'holder' AND wait_event = 'PgSleep'");
  const end = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'holder'";
  return () => Promise.all([held, sql(life, end)]);
}

/** Its `pg_dump` has the locks of the tables, and stands still, as that of a large schema seems to. */
async function beginLongDump(life: UpgradedLife, database?: string): Promise<string> {
  const endMigration = await beginMigration(life, database);
  const id = await life.beginUpgrade("--dry-run");
  await untilAny(life, `${TRIAL} AND wait_event = 'relation'`);
  const found = Bun.spawnSync(["pgrep", "--full", `pg_dump .*--file=${placeOf(life)}/`]);
  process.kill(Number.parseInt(`${found.stdout}`, 10), "SIGSTOP");
  await endMigration();
  return id;
}

describeStory(
  "the trial of the schema",
  () => new UpgradedLife(15, 1),
  (part) => {
    part("a view that the new major refuses ends no session", async (life) => {
      await life.form();
      const begun = await life.ask(life.anyMember, "init", "--encoding", "LATIN1", "--locale", "C");
      expect(begun).toMatchObject({ exitCode: 0 });
      await life.untilWhole();
      const space = life.makeDirectory("space");
      await life.fill(
        `CREATE TABLESPACE space LOCATION '${space}'`,
        "ALTER TABLE orders SET TABLESPACE space",
        `CREATE DATABASE "${ODD.replace('"', '""')}" TABLESPACE space`,
        "CREATE ROLE app PASSWORD 'secret'",
        `CREATE ROLE ${UMLAUT}`,
        `ALTER TABLE totals OWNER TO ${UMLAUT}`,
        "CREATE DATABASE model",
        // Its encoding converts to that of template1, and not to that of the roles.
        "CREATE DATABASE cyrillic TEMPLATE template0 ENCODING WIN1251",
        "UPDATE pg_database SET encoding = pg_char_to_encoding('UTF8') WHERE datname = 'template1'",
        "CREATE EXTENSION postgres_fdw",
        "CREATE SERVER other FOREIGN DATA WRAPPER postgres_fdw",
        "CREATE USER MAPPING FOR app SERVER other OPTIONS (password 'secret')",
        "CREATE VIEW checkpoints AS SELECT checkpoints_timed FROM pg_stat_bgwriter",
      );
      const started = await sql(life, "SELECT pg_postmaster_start_time()");
      expect(await said(life, 5)).toMatch(
        regex`${wording("postgresql-refuses", wording("in-database", 'VIEW "public.checkpoints"', "postgres"), "column")} .*checkpoints_timed.* does not exist.*${wording("apply-upgrade-nothing-was-changed")}`,
      );
      expect(await sql(life, "SELECT pg_postmaster_start_time()")).toBe(started);
      expect(readdirSync(space)).toEqual([expect.stringContaining("PG_15_")]);
      await run(life, "DROP VIEW checkpoints");
    });

    part("a role's setting is named without its value", async (life) => {
      await run(life, "ALTER ROLE app SET force_parallel_mode = regress");
      const text = await said(life, 5, "--dry-run");
      expect(text).toContain(
        wording("postgresql-refuses", 'ALTER ROLE "app" SET "force_parallel_mode" TO', "unrecognized"),
      );
      expect(text).not.toContain("regress");
      await run(life, "ALTER ROLE app RESET ALL");
    });

    part("a migration does not wait for the dump, which begins again", async (life) => {
      const id = await beginLongDump(life);
      await run(life, "ALTER TABLE orders ADD later int");
      const { status, log } = await life.ended(id);
      expect([status, log.at(-1)?.message]).toEqual(["succeeded", expect.stringMatching(ALL_TRIED)]);
    });

    part("a database is copied and dropped beside its dump", async (life) => {
      await sql(life, "CREATE TABLE orders ()", "model");
      const id = await beginLongDump(life, "model");
      await run(life, "CREATE DATABASE copied TEMPLATE model");
      await run(life, "DROP DATABASE model");
      expect((await life.ended(id)).status).toBe("succeeded");
    });

    part("a column that is renamed beside the dump refuses nothing", async (life) => {
      const renamed = sql(
        life,
        `SET application_name = renamer; ALTER TABLE orders RENAME customer TO buyer; DO $$ BEGIN
          WHILE NOT EXISTS (SELECT FROM pg_locks WHERE relation = 'orders'::regclass AND NOT granted) LOOP PERFORM pg_sleep(0.05); END LOOP; END $$`,
      );
      await untilAny(life, "application_name = 'renamer' AND wait_event = 'PgSleep'");
      expect(await said(life, 0, "--dry-run")).toMatch(ALL_TRIED);
      expect(await renamed).toBe("");
    });

    part("a lock that stays is a notice", async (life) => {
      const endMigration = await beginMigration(life);
      expect(await said(life, 0, "--dry-run")).toContain(
        wording("was-not-tried", "postgres", wording("other-sessions-have-needed")),
      );
      await endMigration();
    });

    part("nothing outlasts a supervisor that is killed", async (life) => {
      const id = await beginLongDump(life);
      expect(existsSync(`${placeOf(life)}/old.upgrade/postmaster.pid`)).toBe(true);
      process.kill(life.cluster.supervisorPid(life.anyMember) ?? Number.NaN, "SIGKILL");
      expect((await life.ended(id)).status).toBe("failed");
      await life.until("nothing is left", async () => life.leftOvers.length === 0);
      expect(Bun.spawnSync(["pgrep", "--full", placeOf(life)]).exitCode).toBe(1);
      await life.until(
        "its sessions are gone",
        async () => (await sql(life, `SELECT count(*) FROM pg_stat_activity WHERE ${TRIAL}`)) === "0",
      );
    });

    part("--dry-run runs no code of other roles, and the upgrade tries their database", async (life) => {
      const mark = `${life.makeDirectory("marks")}/ran`;
      await run(
        life,
        `CREATE FUNCTION mark() RETURNS int LANGUAGE plpgsql AS $$ BEGIN
          IF current_setting('server_version_num')::int >= 160000 THEN COPY (SELECT 1) TO '${mark}'; END IF; RETURN 1; END $$;
        CREATE FUNCTION one() RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN public.mark(); END';
        ALTER FUNCTION one OWNER TO app;
        CREATE INDEX ON empty ((id + one()));
        CREATE VIEW checkpoints AS SELECT checkpoints_timed FROM pg_stat_bgwriter`,
      );
      expect(await said(life, 0, "--dry-run")).toContain(
        wording("was-not-tried", "postgres", wording("that-may-run-code")),
      );
      expect(existsSync(mark)).toBe(false);
      expect(await said(life, 5)).toMatch(
        regex`${wording("try-schema-postgresql-refuses", "VIEW")}.*${wording("apply-upgrade-nothing-was-changed")}`,
      );
      await run(life, "DROP VIEW checkpoints");
      expect(await said(life, 0)).toContain(wording("accepts-roles-and-schema-of"));
      expect(existsSync(mark)).toBe(true);
      expect(await sql(life, "SHOW server_version")).toStartWith(`${NEWEST.major}`);
      await run(life, `SET ROLE ${UMLAUT}`);
    });
  },
);
