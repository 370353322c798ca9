/** What guacamole says of a publication, before and after it is made, is what UPDATE and DELETE then do (L9). */
import { expect, test } from "bun:test";
import { describeReplicaIdentityRemedies } from "../../../src/api/replication/announce-publications.ts";
import type {
  PublicationSpec,
  PublishedTable,
} from "../../../src/cluster/replication/logical-replication.ts";
import type { IdentityMismatches } from "../../../src/cluster/replication/replica-identity.ts";
import {
  findIdentityMismatches,
  publicationEffectsOf,
} from "../../../src/decision/replication/judge-publications.ts";
import { planPublications } from "../../../src/decision/replication/plan-publications.ts";
import { openAsSuperuser } from "../../../src/postgres/local-session.ts";
import { describePrimary } from "../../support/postgres/one-primary.ts";
import { realClock } from "../../support/postgres/postgres-clock.ts";
import { wordingLike } from "../../support/wording/wording.ts";

const COLUMNS = "id int NOT NULL, c int NOT NULL, n int";
const KEYED = `CREATE TABLE t (${COLUMNS}, PRIMARY KEY (id))`;
const KEYLESS = `CREATE TABLE t (${COLUMNS})`;
const identity = (which: string, table = "t") => `ALTER TABLE ${table} REPLICA IDENTITY ${which}`;
const INDEXED = `${KEYED}; CREATE UNIQUE INDEX "a ""k" ON t (c)`;
const BY_INDEX = `${INDEXED}; ${identity(`USING INDEX "a ""k"`)}`;
/** The leaves have other numbers for their columns, and one is in another schema. */
const PARTITIONED = `
  CREATE TABLE t (${COLUMNS}) PARTITION BY LIST (id);
  CREATE TABLE mid PARTITION OF t FOR VALUES IN (1, 2) PARTITION BY LIST (id);
  CREATE TABLE one (n int, c int NOT NULL, id int PRIMARY KEY); ALTER TABLE mid ATTACH PARTITION one FOR VALUES IN (1);
  CREATE TABLE other.two PARTITION OF mid FOR VALUES IN (2)`;
const INHERITED = `${KEYED}; CREATE TABLE other.heir () INHERITS (t)`;
const generated = (kind: string, key: string) =>
  `CREATE TABLE t (${COLUMNS}, g int GENERATED ALWAYS AS (c + 1) ${kind}, PRIMARY KEY (${key}))`;

const only = (t: PublishedTable, more: PublicationSpec = {}) => ({ tables: { public: { t } }, ...more });
const WHOLE = only({});
const BY_C = only({ where: "c > 0" });
const ROOT = { viaRoot: true };
const ALL = { allTables: true };

/** With the tables that refuse on PostgreSQL 18, so that no shape is harmless by mistake. */
const SHAPES: readonly (readonly [setup: string, spec: PublicationSpec, refusing: string])[] = [
  [KEYED, WHOLE, ""],
  [KEYED, only({ where: "id > 0", columns: ["id", "n"] }), ""],
  [KEYED, only({ where: "true" }), ""],
  [KEYED, BY_C, "t"],
  [KEYED, only({ where: "c > 0" }, { operations: ["insert", "truncate"] }), ""],
  [KEYED, only({ where: "c > 0" }, { operations: ["delete"] }), "t"],
  [KEYED, only({ columns: ["c", "n"] }, { operations: ["update"] }), "t"],
  [KEYED, only({ where: "c > 0", columns: ["id", "c"] }), "t"],
  [`${KEYED}; ${identity("FULL")}`, BY_C, ""],
  [`${KEYED}; ${identity("FULL")}`, only({ columns: ["id", "c", "n"] }), "t"],
  [`${KEYED}; ${identity("NOTHING")}`, ALL, "t"],
  [`${KEYED}; CREATE PUBLICATION by_sql FOR TABLE t (id, c)`, BY_C, "t"],
  [`CREATE TABLE t (x int, ${COLUMNS}, PRIMARY KEY (id) INCLUDE (c)); ALTER TABLE t DROP x`, BY_C, "t"],
  [`CREATE TABLE t (${COLUMNS}, PRIMARY KEY (id) DEFERRABLE)`, WHOLE, "t"],
  [INDEXED, BY_C, "t"],
  [BY_INDEX, BY_C, ""],
  [BY_INDEX, only({ columns: ["id"] }), "t"],
  [`${BY_INDEX}; DROP INDEX "a ""k"`, WHOLE, "t"],
  [`${KEYLESS}; CREATE UNIQUE INDEX ON t (n); CREATE UNIQUE INDEX ON t (c) WHERE c > 0`, WHOLE, "t"],
  [`${KEYLESS}; CREATE TABLE other."A ""b" (n int)`, { schemas: ["other"] }, 'A "b'],
  [`${KEYLESS}; CREATE UNLOGGED TABLE u (n int); CREATE FOREIGN TABLE f (n int) SERVER s`, ALL, "t"],
  [PARTITIONED, WHOLE, "two"],
  [PARTITIONED, { schemas: ["public"] }, "two"],
  [`${PARTITIONED}; ${identity("FULL")}`, only({}, ROOT), "two"],
  [PARTITIONED, only({ where: "id > 0" }, ROOT), "two"],
  [PARTITIONED, only({ where: "c > 0" }, ROOT), "two one"],
  [PARTITIONED, only({ columns: ["c", "n"] }, ROOT), "two one"],
  [PARTITIONED, { tables: { public: { t: {}, one: { where: "c > 0" } } } }, "two one"],
  [
    PARTITIONED,
    { tables: { public: { t: {}, mid: { where: "c > 0" }, one: { columns: ["c"] } } }, ...ROOT },
    "two",
  ],
  [PARTITIONED, { tables: { public: { one: { where: "c > 0" } } }, ...ROOT }, "one"],
  [INHERITED, only({ where: "id > 0" }), "heir"],
  [INHERITED, { schemas: ["public"] }, ""],
  [generated("STORED", "id"), ALL, ""],
  [generated("STORED", "g"), ALL, "t"],
  [generated("STORED", "id"), BY_C, "t"],
  [`${generated("STORED", "id")}; ${identity("FULL")}`, WHOLE, "t"],
];
const SINCE_18: typeof SHAPES = [
  [generated("STORED", "g"), only({ columns: ["id", "g"] }), ""],
  [`${generated("STORED", "g")}; CREATE PUBLICATION p WITH (publish_generated_columns = stored)`, WHOLE, ""],
  [`${generated("VIRTUAL", "id")}; ${identity("FULL")}`, WHOLE, "t"],
  [generated("VIRTUAL", "c"), only({ where: "g > 0" }), ""],
  [generated("VIRTUAL", "id"), only({ where: "g > 0" }), "t"],
];
const allBut = (table: string) => `CREATE PUBLICATION by_sql FOR ALL TABLES EXCEPT (TABLE ${table})`;
const SINCE_19: typeof SHAPES = [
  [`${KEYED}; CREATE TABLE other.u (n int); ${allBut("other.u")}`, WHOLE, ""],
  [
    `${PARTITIONED}; CREATE TABLE u (n int PRIMARY KEY); ${allBut("t")}`,
    { tables: { public: { u: {} } } },
    "",
  ],
];

const RESET = `
  SET client_min_messages = error; DROP PUBLICATION IF EXISTS p, by_sql; DROP SCHEMA IF EXISTS public, other CASCADE;
  CREATE SCHEMA public; CREATE SCHEMA other`;
/** One line for each table and statement that PostgreSQL refuses. */
const TRY_WRITES = `
  CREATE FUNCTION pg_temp.refused() RETURNS SETOF text LANGUAGE plpgsql AS $$
  DECLARE each record;
  BEGIN
    FOR each IN SELECT oid::regclass AS id, relname, verb, form FROM pg_class,
        (VALUES ('update', 'UPDATE ONLY %s SET n = 1'), ('delete', 'DELETE FROM ONLY %s')) AS forms (verb, form)
      WHERE relkind = 'r' AND oid >= 16384
    LOOP
      BEGIN EXECUTE format(each.form, each.id);
      EXCEPTION WHEN object_not_in_prerequisite_state OR invalid_column_reference THEN RETURN NEXT each.relname || ' ' || each.verb;
      END;
    END LOOP;
  END $$;
  SELECT pg_temp.refused()`;

const linesOf = ({ tables }: IdentityMismatches) =>
  tables.flatMap(({ table, operations }) => operations.map((each) => `${table} ${each}`)).sort();

describePrimary(
  (primary) => {
    const sql = (text: string) => primary.sqlIn("postgres", text);
    const refused = () => sql(TRY_WRITES).split("\n").filter(Boolean).sort();

    async function foresee(p: PublicationSpec) {
      const facts = await primary.catalog.publicationFacts("postgres", { p });
      if (facts === null) throw new Error("the database exists");
      return { ...publicationEffectsOf("postgres", { p }, facts), facts };
    }

    async function publish(p: PublicationSpec) {
      const { facts, ...effects } = await foresee(p);
      const { steps } = planPublications("postgres", { p }, facts.changed);
      expect(await primary.catalog.run(steps.map(({ statement }) => statement))).toEqual([null]);
      return effects;
    }

    async function look(): Promise<IdentityMismatches> {
      const question = { extensions: [], objects: [], creators: [], logical: {} };
      const { databases } = await primary.catalog.read(new Map([["postgres", question]]));
      const logical = databases.get("postgres")?.inside?.logical;
      if (logical === undefined) throw new Error("the database was not read");
      return findIdentityMismatches("postgres", logical.identities);
    }

    test("each shape is judged as PostgreSQL does, and each printed statement cures it", async () => {
      const { major } = primary.installation;
      expect(sql("CREATE FOREIGN DATA WRAPPER w; CREATE SERVER s FOREIGN DATA WRAPPER w")).toBe("");
      const shapes = [...SHAPES, ...(major >= 18 ? SINCE_18 : []), ...(major >= 19 ? SINCE_19 : [])];
      for (const [setup, spec, refusing] of shapes) {
        const at = `${setup} ${JSON.stringify(spec)}`;
        expect([at, sql(`${RESET}; ${setup}`)]).toEqual([at, ""]);
        const foreseen = await publish(spec);
        const real = refused();
        expect([at, linesOf(foreseen), linesOf(await look())]).toEqual([at, real, real]);
        if (major >= 18)
          expect([at, foreseen.tables.map(({ table }) => table).join(" ")]).toEqual([at, refusing]);
        const statements = wordingLike("run-in", "postgres", /(.*;)/).exec(
          describeReplicaIdentityRemedies(foreseen),
        )?.[1];
        if (statements === undefined) continue;
        const left = linesOf({ ...foreseen, tables: foreseen.tables.filter(({ cure }) => cure === null) });
        expect([at, sql(statements), refused()]).toEqual([at, "", left]);
      }
    });

    test("a later table, a lost key and a publication by SQL are found, also while the table is locked", async () => {
      sql(`${RESET}; ${KEYED}`);
      await publish(only({ where: "id > 0" }));
      sql(
        "CREATE PUBLICATION by_sql FOR ALL TABLES; CREATE TABLE later (n int); ALTER TABLE t DROP CONSTRAINT t_pkey",
      );
      const { socketDirectory, port, probe } = primary.server;
      const access = { socketDirectory, port, home: () => probe.home, clock: realClock };
      const holder = openAsSuperuser(access, probe.home, { connections: 1, idleTimeout: 60, settings: {} });
      try {
        await holder.unsafe("BEGIN; LOCK public.t, public.later").simple();
        expect((await look()).tables.map(({ table }) => table)).toEqual(["later", "t"]);
        expect((await foresee(BY_C)).tables).toMatchObject([{ table: "t", publication: "p", cure: "FULL" }]);
      } finally {
        await holder.end({ timeout: 0 });
      }
    });

    test("a publication that gains rows, columns or operations is named, if it may have a subscriber", async () => {
      sql(`${RESET}; ${KEYED}`);
      const narrow = { where: "id > 5", columns: ["id", "c"] };
      const operations = ["insert", "update"] as const;
      await publish(only(narrow, { operations }));
      const gains = async (spec: PublicationSpec) => (await foresee(spec)).widenings;
      expect(await gains(ALL)).toEqual([]);
      sql("SELECT pg_create_logical_replication_slot('reader', 'pgoutput')");
      expect(await gains(only({ where: "(id>5)", columns: ["id"] }, { operations: ["insert"] }))).toEqual([]);
      const none = { publication: "p", rows: [], columns: [], operations: [] };
      expect(await gains(only({ ...narrow, where: "id > 0" }, { operations }))).toEqual([
        { ...none, rows: ["public.t"] },
      ]);
      expect(await gains(only({ where: "id > 5" }, { operations }))).toEqual([
        { ...none, columns: ["public.t"] },
      ]);
      expect(await gains({ ...only({ where: "id > 5" }, { operations }), schemas: ["public"] })).toEqual([
        { ...none, rows: ["public.t"], columns: ["public.t"] },
      ]);
      expect(await gains(ALL)).toEqual([
        { ...none, rows: ["public.t"], columns: ["public.t"], operations: ["delete", "truncate"] },
      ]);
    });
  },
  () => ({ parameters: { wal_level: "logical" } }),
);
