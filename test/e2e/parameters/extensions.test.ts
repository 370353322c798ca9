/** Extensions that are set up as their own manuals say, and what they do when the primary changes. */
import { expect } from "bun:test";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { defined } from "../../../src/base/assert.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { inspectInstallation } from "../../../src/postgres/versions.ts";
import { DEBIANS, makeOwned, OWN_BACKUPS, withBackupDirectory } from "../../support/backup/backup-tools.ts";
import { type ClusterLife, describeLife, makeCluster, stateDirectoryOf } from "../../support/cluster-life.ts";
import { binWithPgvector, PGVECTOR } from "../../support/postgres/pgvector.ts";
import { wording } from "../../support/wording/wording.ts";

const hasDebians = ["pg_cron", "pg_partman", "pgaudit", "postgis"].every((name) =>
  existsSync(`/usr/share/postgresql/${DEBIANS?.major}/extension/${name}.control`),
);

async function refusal(life: ClusterLife, ...args: readonly string[]): Promise<string> {
  const { exitCode, stdout, stderr } = await life.ask(await life.primary(), ...args);
  expect(exitCode).not.toBe(0);
  return `${stdout}${stderr}`;
}

const inShop = async (life: ClusterLife, sql: string) => life.sql(await life.primary(), sql, "shop");

/** Members look for other majors in their PATH. */
function offer(binDirectory: string): void {
  process.env["PATH"] = `${binDirectory}${delimiter}${process.env["PATH"]}`;
}

/** The file outside the database into which each run of a job writes its server's data directory. */
const runsFile = ({ cluster }: ClusterLife) => join(cluster.root, "jobs", "runs");
const runs = (life: ClusterLife) =>
  existsSync(runsFile(life)) ? readFileSync(runsFile(life), "utf8").trim().split("\n") : [];

/** The job is due whenever pg_cron's worker starts, so no test waits for the next minute. */
async function expectOneRunOnPrimary(life: ClusterLife, change: () => Promise<unknown>): Promise<void> {
  const before = runs(life).length;
  await change();
  await life.untilWhole();
  await life.until("the job has run", async () => runs(life).length > before);
  expect(runs(life).slice(before)).toEqual([(await life.primary()).dataDirectory]);
}

async function expectAllToWork(life: ClusterLife, primary: LocalMember): Promise<void> {
  const partitions = async () =>
    Number(await inShop(life, "SELECT count(*) FROM pg_inherits WHERE inhparent = 'events'::regclass"));
  const before = await partitions();
  await inShop(life, "UPDATE partman.part_config SET premake = premake + 1");
  await life.until("pg_partman has made a partition", async () => (await partitions()) > before);
  await inShop(life, `CREATE TABLE audited_${before} ()`);
  expect(readFileSync(join(stateDirectoryOf(primary), "postgresql.log"), "utf8")).toMatch(
    new RegExp(`AUDIT: .*CREATE TABLE audited_${before}`),
  );
  const nearest = "SELECT id FROM places ORDER BY place <-> ST_Point(41.2, 41.2) LIMIT 1";
  expect(await inShop(life, `SET enable_seqscan = off; EXPLAIN ${nearest}`)).toContain("Index Scan");
  expect(await inShop(life, `SET enable_seqscan = off; ${nearest}`)).toBe("41");
  await life.seen("nothing is warned of", ({ warnings }) => warnings.length === 0);
}

const SPEC = `
postgres:
  parameters:
    cluster:
      shared_preload_libraries: pg_cron,pgaudit,pg_partman_bgw
      cron.database_name: shop
      cron.use_background_workers: "on"
      pgaudit.log: ddl
      pg_partman_bgw.dbname: shop
      pg_partman_bgw.role: postgres
      pg_partman_bgw.interval: 2
      postgis.gdal_enabled_drivers: GTiff
declared:
  databases:
    shop:
      schemas: { partman: {} }
      extensions:
        { earthdistance: {}, postgis_topology: {}, postgis: {}, cube: {}, pg_cron: {}, pgaudit: {}, pg_partman: { schema: partman } }
`;

describeLife(
  "Debian's pg_cron, pgaudit, pg_partman and PostGIS",
  () => {
    offer(binWithPgvector(PGVECTOR.to));
    return withBackupDirectory(makeCluster(3, DEBIANS));
  },
  (part) => {
    part("have their parameters checked before their libraries are loaded", async (life) => {
      await life.bringUp();
      const said = await refusal(
        life,
        ...["config", "set", "shared_preload_libraries=pg_cron,pgaudit", "cron.databse_name=shop"],
        ...["cron.log_run=often", "pgaudit.log=ddl,dml", "pg_stat_statements.max=500"],
      );
      expect(said).toContain(
        `cron.databse_name ${wording("check-parameters-is-not-parameter-of-extension", "cron")}`,
      );
      expect(said).toContain(`cron.log_run ${wording("parameter-value-must-be-on-or-off")}`);
      expect(said).toContain(`pgaudit.log ${wording("has-value-that-its-library")}`);
      expect(said).toContain(`pg_stat_statements.max ${wording("needs-library", "pg_stat_statements")}`);
    });

    part("pg_cron is set up with one restart, and its job logs in at the socket", async (life) => {
      const parameters = ["shared_preload_libraries=pg_cron", "cron.database_name=shop"];
      await life.command("config", "set", ...parameters, "--restart");
      await life.command("database", "set", "shop", "--extension", "pg_cron");
      // The worker fails each second until its database exists. If it started after the job was scheduled, that would be one more run.
      const worker = "SELECT wait_event_type FROM pg_stat_activity WHERE backend_type = 'pg_cron launcher'";
      await life.until("pg_cron waits for jobs", async () => (await inShop(life, worker)) === "Extension");
      const primary = await life.primary();
      makeOwned(join(life.cluster.root, "jobs"));
      const job = `COPY (SELECT current_setting('data_directory')) TO PROGRAM 'cat >> ${runsFile(life)}'`;
      await inShop(life, `SELECT cron.schedule('@reboot', $$${job}$$)`);
      await inShop(life, `UPDATE cron.job SET nodename = '${primary.socketDirectory}'`);
      await expectOneRunOnPrimary(life, () =>
        life.command("member", "restart", primary.name, "--strategy", "in-place"),
      );
    });

    part("one file brings all of them, in whichever order it names them", async (life) => {
      const file = join(life.cluster.root, "spec.yaml");
      writeFileSync(file, SPEC);
      await expectOneRunOnPrimary(life, () => life.command("apply", "-f", file, "--restart"));
      expect(await inShop(life, "SELECT count(*) FROM pg_extension")).toBe("8");
      expect(await inShop(life, "SHOW search_path")).toBe('"$user", public, topology');
      for (const sql of [
        "CREATE TABLE events (at timestamptz NOT NULL DEFAULT now()) PARTITION BY RANGE (at)",
        "SELECT partman.create_parent('public.events', 'at', 'native', 'daily')",
        "INSERT INTO events DEFAULT VALUES",
        "CREATE TABLE places AS SELECT id, ST_Point(id, id) AS place FROM generate_series(1, 2000) AS id",
        "CREATE INDEX ON places USING gist (place)",
      ])
        expect(await inShop(life, sql)).not.toContain("ERROR");
      await expectAllToWork(life, await life.primary());
    });

    part("call nothing on the search path of a database's owner, and add to that path", async (life) => {
      await life.command("role", "set", "app");
      await life.command(
        "database",
        "set",
        "maps",
        "--owner",
        "app",
        "--extension",
        "postgis",
        "fuzzystrmatch",
      );
      const inMaps = async (sql: string) => life.sql(await life.primary(), sql, "maps");
      await inMaps(`SET ROLE app; CREATE SCHEMA "My Own"; CREATE TABLE calls (who text);
        CREATE FUNCTION "My Own".same(text, text) RETURNS boolean LANGUAGE sql
          AS 'INSERT INTO public.calls VALUES (current_user) RETURNING pg_catalog.texteq($1, $2)';
        CREATE OPERATOR "My Own".= (LEFTARG = text, RIGHTARG = text, FUNCTION = "My Own".same);
        ALTER DATABASE maps SET search_path = public, "My Own", pg_catalog`);
      await life.command("database", "set", "maps", "--extension", "postgis_tiger_geocoder", "hstore");
      expect(await inMaps("SELECT count(*), current_setting('search_path') FROM calls")).toBe(
        '0|public, "My Own", pg_catalog, tiger',
      );
    });

    part("work on the new primary after a crash, and jobs run only there", async (life) => {
      const former = await life.primary();
      await expectOneRunOnPrimary(life, async () => {
        await life.cluster.killEverything(former);
        await life.successorOf(former);
        await life.cluster.start(former);
      });
      await expectAllToWork(life, await life.primary());
    });

    part(
      "hold up no switchover, which changes a value of ALTER SYSTEM as status has advised",
      async (life) => {
        const former = await life.primary();
        await life.sql(former, "ALTER SYSTEM SET work_mem = '9MB'");
        const isAdvised = ({ hint }: { hint: string }) =>
          hint.includes("'guacamole config set work_mem=9MB'");
        await life.seen("status advises", ({ advice }) => advice.some(isAdvised));
        await expectOneRunOnPrimary(life, () => life.cluster.switchover(former));
        await life.command("config", "set", "work_mem=9MB");
        await life.seen("the advice has ended", ({ advice }) => !advice.some(isAdvised));
      },
    );

    part("run no job in a rehearsal", async (life) => {
      await expectOneRunOnPrimary(life, () => OWN_BACKUPS.setUp(life));
      await OWN_BACKUPS.backUp(life);
      const before = runs(life);
      await life.command("backup", "rehearse");
      expect(runs(life)).toEqual(before);
    });

    part("are named by the refusal of a major that lacks them", async (life) => {
      const said = await refusal(life, "postgres", "upgrade", "--to", `${PGVECTOR.to}`, "--dry-run");
      expect(said).toContain("pg_cron");
    });

    part("a drop names the worker that keeps the database, and follows when that has left", async (life) => {
      expect(await refusal(life, "database", "drop", "shop")).toContain(
        wording("background-worker-is-connected", "pg_cron launcher", "shop"),
      );
      await life.command(
        "config",
        "set",
        "cron.database_name=postgres",
        "pg_partman_bgw.dbname=postgres",
        "--restart",
      );
      await life.until("it is dropped", async () =>
        (await inShop(life, "SELECT 1")).includes("does not exist"),
      );
    });
  },
  hasDebians && existsSync(binWithPgvector(PGVECTOR.to))
    ? null
    : "Debian's extensions or micromamba are missing",
);

const older = inspectInstallation(binWithPgvector(PGVECTOR.from));

async function expectSearch(life: ClusterLife): Promise<void> {
  const nearest = "SELECT id FROM items ORDER BY embedding <-> '[41.2,41.2]' LIMIT 1";
  expect(await inShop(life, `SET enable_seqscan = off; EXPLAIN ${nearest}`)).toContain("Index Scan");
  expect(await inShop(life, `SET enable_seqscan = off; ${nearest}`)).toBe("41");
  expect(await inShop(life, "SELECT '[1]'::vector, current_setting('hnsw.ef_search')")).toBe("[1]|100");
}

describeLife(
  "conda-forge's pgvector",
  () => makeCluster(3, defined(older.ok ? older.value : null, "it is installed")),
  (part) => {
    part("has its parameters checked, although only its first use defines them", async (life) => {
      await life.bringUp();
      const said = await refusal(life, "config", "set", "hnsw.ef_search=5000", "hnsw.ef_serach=100");
      expect(said).toContain(`hnsw.ef_search ${wording("parameter-value-must-be")}`);
      expect(said).toContain(`hnsw.ef_serach ${wording("is-defined-by-no-library")}`);
      expect(await life.command("config", "set", "hnsw.ef_search=100")).toContain(
        wording("takes-effect-in-sessions", "vector"),
      );
      await life.command("database", "set", "shop", "--extension", "vector");
      await inShop(
        life,
        `CREATE TABLE items AS SELECT id, ARRAY[id, id]::vector(2) AS embedding FROM generate_series(1, 2000) AS id;
        CREATE INDEX ON items USING hnsw (embedding vector_l2_ops)`,
      );
      await expectSearch(life);
    });

    part("answers from its index after a crash, and after a major upgrade", async (life) => {
      const former = await life.primary();
      await life.cluster.killEverything(former);
      await life.successorOf(former);
      await expectSearch(life);
      await life.cluster.start(former);
      await life.untilWhole();
      await life.command("postgres", "upgrade", "--to", `${PGVECTOR.to}`);
      expect(await inShop(life, "SHOW server_version")).toStartWith(`${PGVECTOR.to}.`);
      await expectSearch(life);
    });
  },
  older.ok ? null : "there is no pgvector: install micromamba",
);
