/** A declared subscription runs the code of its tables without powers, or that code is found. */
import { beforeAll, expect, test } from "bun:test";
import {
  changedDeclaration,
  contentsRequestsOf,
  type DeclaredSpec,
} from "../../../src/cluster/roles/declared.ts";
import { planCatalog } from "../../../src/decision/roles/plan-catalog.ts";
import { describePrimary } from "../../support/postgres/one-primary.ts";
import { Tripwires } from "../../support/postgres/tripwires.ts";
import { until } from "../../support/until.ts";
import { wording } from "../../support/wording/wording.ts";

const EVERY = { source: { database: "shop" }, publications: ["every"] };

function declare(every: typeof EVERY | null): DeclaredSpec {
  const spec = changedDeclaration(undefined, { databases: { copy: { subscriptions: { every } } } }, 1);
  if (spec === null) throw new Error("nothing is declared");
  return spec;
}

const ofApp = (...tables: string[]) => tables.map((table) => ({ table, role: "app" }));

describePrimary(
  (primary) => {
    const hasRoles = primary.installation.major >= 16;
    let wires: Tripwires;
    let rows = 0;
    const run = (database: string, text: string) => expect(primary.sqlIn(database, text)).toBe("");
    const owner = () => primary.sqlIn("copy", "SELECT subowner::regrole FROM pg_subscription");
    const ownRoles = () =>
      primary.sqlIn("copy", "SELECT count(*) FROM pg_roles WHERE rolname ~ '^guacamole_sub'");
    const exposed = async () =>
      (await primary.catalog.sampleSubscriptions({ ...declare(EVERY).databases }))[0]?.exposed;
    const settle = (spec = declare(EVERY), major = primary.installation.major) =>
      until("nothing is left to do", async () => {
        const observed = await primary.catalog.read(contentsRequestsOf(spec));
        const { steps, impossible } = planCatalog(spec, { ...observed, major });
        if (steps.length === 0) return impossible.map(({ reason }) => reason).join(" ");
        const failures = await primary.catalog.run(steps.map(({ statement }) => statement));
        expect(failures.filter((failure) => failure?.isPassing === false)).toEqual([]);
        return null;
      });
    const write = () => {
      rows += 1;
      run(
        "shop",
        `INSERT INTO wired VALUES (${rows}); INSERT INTO parted VALUES (${rows}); UPDATE wired SET id = id`,
      );
    };
    /** With COPY, since a query would trip the wires itself. */
    const untilArrived = () =>
      until("all rows are there, and all tables are ready", async () => {
        const all = Array.from({ length: rows }, (_, at) => at + 1).join();
        const idsOf = (table: string) =>
          primary
            .sqlIn("copy", `COPY ${table} TO STDOUT`)
            .split("\n")
            .map(Number)
            .toSorted((a, b) => a - b)
            .join();
        const isReady =
          primary.sqlIn("copy", "SELECT bool_and(srsubstate = 'r') FROM pg_subscription_rel") === "t";
        return (isReady && idsOf("wired") === all && idsOf("part") === all) || null;
      });

    beforeAll(() => {
      wires = new Tripwires(primary.server);
      run("postgres", "CREATE ROLE app; CREATE ROLE other");
      for (const database of ["shop", "copy"]) run("postgres", `CREATE DATABASE ${database} OWNER app`);
      run(
        "shop",
        "CREATE TABLE wired (id int PRIMARY KEY); CREATE TABLE parted (id int); CREATE PUBLICATION every FOR TABLE wired, parted",
      );
      run(
        "copy",
        `${wires.sqlFor("app")} REVOKE ALL ON DATABASE copy FROM PUBLIC; REVOKE ALL ON SCHEMA public FROM PUBLIC`,
      );
      run("copy", "GRANT USAGE ON SCHEMA public TO other; ALTER TABLE part OWNER TO app");
      run("shop", "ALTER TABLE wired REPLICA IDENTITY FULL");
      // Without a key the worker looks among the indexes for one that finds rows.
      run("copy", "ALTER TABLE wired DROP CONSTRAINT wired_pkey, REPLICA IDENTITY FULL");
    });

    test("as planned for 15 it is the superuser's, who runs that code, and the tables are found", async () => {
      write();
      wires.take();
      expect(await settle(declare(EVERY), 15)).toBe("");
      await untilArrived();
      write();
      await untilArrived();
      // 18 reads no index's expressions when it looks for one that finds rows.
      if (primary.installation.major < 18) expect(wires.take()).toContain("index");
      expect([owner(), ownRoles()]).toEqual(["postgres", "0"]);
      expect(await exposed()).toEqual({
        here: ofApp("copy.public.parted", "copy.public.wired"),
        atSource: [],
      });
    });

    if (!hasRoles)
      test("on 15 it stays so, and all that a write runs is found", async () => {
        expect(await settle()).toBe("");
        expect(owner()).toBe("postgres");
        run("shop", "CREATE TABLE plain (id int); ALTER PUBLICATION every ADD TABLE plain");
        run(
          "copy",
          "CREATE TABLE plain (id serial CHECK (id > 0), at timestamptz DEFAULT now()); ALTER TABLE plain OWNER TO app",
        );
        expect(await settle()).toBe("");
        const isFound = async () =>
          (await exposed())?.here.some(({ table }) => table === "copy.public.plain");
        run(
          "copy",
          "CREATE DOMAIN checked AS int CHECK (trip('domain') = 0); CREATE FUNCTION pass() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END'",
        );
        for (const [code, removal] of [
          [
            "ALTER TABLE plain ADD CONSTRAINT c CHECK (trip('check') = 0)",
            "ALTER TABLE plain DROP CONSTRAINT c",
          ],
          ["ALTER TABLE plain ADD c text DEFAULT pg_read_file('PG_VERSION')", "ALTER TABLE plain DROP c"],
          ["ALTER TABLE plain ADD c checked[]", "ALTER TABLE plain DROP c"],
          ["CREATE DOMAIN over AS checked; ALTER TABLE plain ADD c over", "ALTER TABLE plain DROP c"],
          ["CREATE TYPE pair AS (a checked); ALTER TABLE plain ADD c pair[]", "ALTER TABLE plain DROP c"],
          [
            "CREATE TYPE span AS RANGE (subtype = checked); ALTER TABLE plain ADD c span_multirange",
            "ALTER TABLE plain DROP c",
          ],
          [
            "CREATE TRIGGER c BEFORE INSERT ON plain EXECUTE FUNCTION pass(); ALTER TABLE plain ENABLE ALWAYS TRIGGER c",
            "DROP TRIGGER c ON plain",
          ],
        ] as const) {
          expect(await isFound()).toBe(false);
          run("copy", code);
          expect([code, await isFound()]).toEqual([code, true]);
          run("copy", removal);
        }
      });

    if (!hasRoles)
      test("on 15 an owner without powers could give it any connection", () => {
        const tried = `BEGIN; CREATE ROLE weak SUPERUSER; ALTER SUBSCRIPTION every OWNER TO weak; ALTER ROLE weak NOSUPERUSER;
        SET SESSION AUTHORIZATION weak; ALTER SUBSCRIPTION every CONNECTION 'dbname=copy user=postgres'; ROLLBACK`;
        run("copy", tried);
      });

    if (hasRoles)
      test("a running one gets a role without powers, and misses no change (T12)", async () => {
        write();
        expect(await settle()).toBe("");
        write();
        await untilArrived();
        expect(owner()).toStartWith("guacamole_subscription_");
        expect(await exposed()).toEqual({ here: [], atSource: [] });
        expect(
          primary.sqlIn(
            "copy",
            `SET SESSION AUTHORIZATION ${owner()}; ALTER SUBSCRIPTION every CONNECTION 'dbname=copy password=x'`,
          ),
        ).toContain("password_required=false is superuser-only");
        run("copy", `ALTER ROLE ${owner()} PASSWORD 'its own'`);
        expect(primary.logIn(owner(), "its own", "SELECT 1", "copy")).toContain("FATAL");
      });

    if (hasRoles)
      test("it follows its tables to other owners", async () => {
        for (const tableOwner of ["other", "pg_database_owner", "app"]) {
          run("copy", `ALTER TABLE wired OWNER TO ${tableOwner}`);
          write();
          expect(await settle()).toBe("");
          await untilArrived();
        }
        expect(
          primary.sqlIn(
            "copy",
            `SELECT roleid::regrole FROM pg_auth_members WHERE member = '${owner()}'::regrole`,
          ),
        ).toBe("app");
      });

    if (hasRoles)
      test("a superuser's table gives it no powers: its changes wait until an admin decides", async () => {
        run("copy", "ALTER TABLE wired OWNER TO postgres");
        write();
        expect(await settle()).toContain(wording("tables-of-powerful-role", "postgres"));
        run("copy", "ALTER SUBSCRIPTION every OWNER TO postgres");
        expect(await settle()).toBe("");
        await untilArrived();
        expect((await exposed())?.here).toEqual(ofApp("copy.public.parted"));
        run("copy", "ALTER TABLE wired OWNER TO app");
      });

    test("a new one runs an owner's code without powers from its first copy on, except on 15 (T12)", async () => {
      expect(await settle(declare(null))).toBe("");
      expect(ownRoles()).toBe("0");
      run("copy", "TRUNCATE wired, parted");
      wires.take();
      expect(await settle()).toBe("");
      await untilArrived();
      write();
      await untilArrived();
      expect(wires.take()).toEqual(hasRoles ? [] : ["index", "partition-key", "predicate"]);
    });

    test("code that a first copy from this cluster would plan is found", async () => {
      run(
        "shop",
        `CREATE FUNCTION twice(int) RETURNS int IMMUTABLE RETURN $1 * 2; CREATE INDEX ON wired (twice(id)); ALTER TABLE wired OWNER TO app`,
      );
      expect((await exposed())?.atSource).toEqual([]);
      run("shop", "ALTER PUBLICATION every SET TABLE wired WHERE (id > 0), parted");
      expect((await exposed())?.atSource).toEqual(ofApp("shop.public.wired"));
    });
  },
  () => ({ parameters: { wal_level: "logical", wal_retrieve_retry_interval: "200ms" } }),
);
