/** A table is dropped whose generated column and index depend on how dates are read. The printed commands bring it back as it was, or change nothing. */
import { expect } from "bun:test";
import { defined } from "../../../../src/base/assert.ts";
import { APP } from "../application.ts";
import type { DefaultCluster } from "../default-cluster.ts";
import { succeedOn } from "../deployment.ts";
import type { Laws } from "./law.ts";

const DAY_FIRST = "datestyle = 'ISO, DMY'";
const DUE_OF = `CREATE FUNCTION due_of(jsonb) RETURNS date LANGUAGE plpgsql IMMUTABLE SET search_path = pg_catalog
  AS 'BEGIN RETURN $1 ->> ''due''; END'`;
const ROWS = 100;

const creationOf = (table: string) => `SET ${DAY_FIRST};
  CREATE TABLE ${table} (doc jsonb, due date GENERATED ALWAYS AS (due_of(doc)) STORED);
  CREATE INDEX ON ${table} (due_of(doc));
  INSERT INTO ${table} SELECT '{"due": "03/04/2027"}' FROM generate_series(1, ${ROWS})`;

/** Counts the rows that are due on 3 April, by the generated column and by the index. */
const dueRowsOf = (table: string) => `SET ${DAY_FIRST}; SET enable_seqscan = off;
  SELECT (SELECT count(*) FROM ${table} WHERE due = '2027-04-03'), (SELECT count(*) FROM ${table} WHERE due_of(doc) = '2027-04-03')`;

/** The scripts run as PostgreSQL's system user already, and the test carries the load to the primary's host. */
const WITHOUT_SUDO_AND_SSH = 'sudo() { shift 2; "$@"; }; ssh() { eval "$2"; }';

/** Follows "Restore one table or database" for the last drop. Returns the words of its refusal, or null if the load has reported success. */
async function undoLastDrop(cluster: DefaultCluster): Promise<string | null> {
  const found = await cluster.operate("guacamole restore find --kind drop");
  const open = defined(found.match(/guacamole restore open --to-lsn .*/g)?.at(-1), `a drop is in ${found}`);
  const opened = await cluster.operate(open);
  const [close = "", member] = defined(/guacamole restore close ([\w-]+)/.exec(opened), opened);
  const [, script, psql = ""] = /^ {2}(.*\/load\.sh) \| (.*)$/m.exec(opened) ?? [];
  let refusal: string | null = opened;
  if (script !== undefined) {
    const file = `${cluster.storage}/load.sql`;
    await succeedOn(cluster.host(member), `${WITHOUT_SUDO_AND_SSH}; ${script} > ${file}`);
    // The line names the socket of the copy's host, and hosts that share this machine's files each have another.
    const load = psql.replace(/ -h \S+ -p \d+/, "");
    const primary = await cluster.primary();
    const { exitCode, stderr } = await primary.shell(`${WITHOUT_SUDO_AND_SSH}; ${load} < ${file}`);
    refusal = exitCode === 0 ? null : stderr;
  }
  await cluster.operate(close);
  return refusal;
}

/** Returns the counts of `dueRowsOf` after the undo, or its refusal, after which the table must still be missing. */
async function dropAndUndo(cluster: DefaultCluster, table: string): Promise<string> {
  const { application } = cluster;
  const dsn = await cluster.dsn();
  await application.query(dsn, creationOf(table));
  expect(await application.query(dsn, dueRowsOf(table))).toBe(`${ROWS}|${ROWS}`);
  await application.query(dsn, `DROP TABLE ${table}`);
  const refusal = await undoLastDrop(cluster);
  if (refusal === null) return application.query(dsn, dueRowsOf(table));
  expect(await application.query(dsn, `SELECT to_regclass('${table}') IS NULL`)).toBe("t");
  return refusal;
}

export const undoLaws: Laws = (law) => {
  law("backups are turned on", async (cluster) => {
    await cluster.application.query(await cluster.dsn(), DUE_OF);
    await cluster.operate(`guacamole backup set --archive-dir ${cluster.storage}/wal --restart`);
    await cluster.untilSettled();
    await cluster.operate("guacamole backup create");
  });

  law("the undo refuses values that depended on a setting of one session", async (cluster) => {
    expect(await dropAndUndo(cluster, "bills")).toContain("side-tables.sh");
  });

  law("the undo gives the same values where they depend on a setting of their owner", async (cluster) => {
    await cluster.application.query(await cluster.dsn(), `ALTER ROLE ${APP.user} SET ${DAY_FIRST}`);
    expect(await dropAndUndo(cluster, "invoices")).toBe(`${ROWS}|${ROWS}`);
  });
};
