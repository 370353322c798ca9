/** The superuser's sessions on a live server evaluate nothing of a database's owner with their own rights. */
import { beforeAll, expect, test } from "bun:test";
import { join } from "node:path";
import { changedDeclaration, contentsRequestsOf } from "../../src/cluster/roles/declared.ts";
import { readExistingServer } from "../../src/postgres/adopt/existing-server.ts";
import { readUnloggedTables } from "../../src/postgres/failover/read-impact-facts.ts";
import { readCodeAuthors } from "../../src/postgres/major-upgrade/code-authors.ts";
import {
  analyzePartitioned,
  superuserEnvironmentOf,
  surveyServer,
} from "../../src/postgres/major-upgrade/survey-server.ts";
import { runProgram } from "../../src/system/program.ts";
import { describePrimary } from "../support/postgres/one-primary.ts";
import { realClock } from "../support/postgres/postgres-clock.ts";
import { ALL_WIRES, TRIP_ALL, Tripwires } from "../support/postgres/tripwires.ts";

/** With `public` first on the path, the queries of catalogs would call these. */
const SHADOWS = `
  CREATE FUNCTION current_database() RETURNS name RETURN trip('function')::text::name;
  CREATE FUNCTION same(oid, oid) RETURNS boolean RETURN trip('operator') = 0;
  CREATE OPERATOR = (LEFTARG = oid, RIGHTARG = oid, FUNCTION = same)`;

describePrimary(
  (primary) => {
    let wires: Tripwires;
    const run = (database: string, text: string) => expect(primary.sqlIn(database, text)).toBe("");
    const local = () => {
      const { binDirectory, socketDirectory, port } = primary.server;
      const { signal } = new AbortController();
      return { binDirectory, socketDirectory, port, major: primary.installation.major, signal };
    };

    beforeAll(() => {
      wires = new Tripwires(primary.server);
      run("postgres", "CREATE ROLE app");
      for (const database of ["shop", "copy"]) {
        run("postgres", `CREATE DATABASE ${database} OWNER app`);
        run(database, `${wires.sqlFor("app")} ${SHADOWS}`);
        run("postgres", `ALTER DATABASE ${database} SET search_path = public, pg_catalog`);
      }
      run("shop", "CREATE PUBLICATION every FOR TABLE wired, parted WITH (publish_via_partition_root)");
    });

    test("a superuser's plain query runs an owner's code with all powers", () => {
      primary.sqlIn("shop", `${TRIP_ALL}; SELECT current_database(), 1::oid = 1::oid`);
      expect(wires.take()).toEqual([...ALL_WIRES, "function", "operator"].toSorted());
    });

    test("the look for rows before a subscription copies runs no owner's code", async () => {
      const subscriptions = { every: { source: { database: "shop" }, publications: ["every"] } };
      const spec = changedDeclaration(undefined, { databases: { copy: { subscriptions } } }, 1);
      if (spec === null) throw new Error("nothing is declared");
      const filledAfter = async (statements: string) => {
        run("copy", statements);
        wires.take();
        const { databases } = await primary.catalog.read(contentsRequestsOf(spec));
        expect(wires.take()).toEqual([]);
        const publisher = databases.get("copy")?.inside?.logical?.publishers.get("every");
        return publisher?.ok === true ? publisher.value.filled.toSorted() : publisher;
      };
      expect(await filledAfter("ALTER TABLE wired DROP CONSTRAINT wired_pkey")).toEqual([]);
      expect(
        await filledAfter("INSERT INTO wired SELECT generate_series(1, 5000); INSERT INTO parted VALUES (1)"),
      ).toEqual(["public.parted", "public.wired"]);
      expect(await filledAfter("DELETE FROM wired; DELETE FROM parted")).toEqual([]);
    });

    test("the surveys for a takeover, a failover and an upgrade run none, and the last names its owner", async () => {
      const server = local();
      const { binDirectory, socketDirectory, port } = server;
      expect((await readExistingServer(binDirectory, { directory: socketDirectory, port })).ok).toBe(true);
      const unlogged = await readUnloggedTables(
        { ...server, clock: realClock },
        primary.server.probe.home,
        60_000,
      );
      expect(unlogged.unreadDatabases).toBe(0);
      expect((await surveyServer(server)).authors).toEqual(["app"]);
      expect(
        await readCodeAuthors({ ...server, clock: realClock }, primary.server.probe.home, 60_000),
      ).toEqual(["app"]);
      expect(wires.take()).toEqual([]);
    });

    test("the statistics after an upgrade run it without powers", async () => {
      run("shop", "INSERT INTO wired VALUES (1); INSERT INTO parted VALUES (1)");
      wires.take();
      const server = local();
      await analyzePartitioned(server);
      const command = [join(server.binDirectory, "vacuumdb"), "--all", "--analyze-in-stages"];
      expect(
        (await runProgram({ command, environment: superuserEnvironmentOf(server), signal: server.signal }))
          .ok,
      ).toBe(true);
      expect(wires.take()).toEqual([]);
      expect(primary.sqlIn("shop", "SELECT count(*) FROM pg_stats WHERE tablename = 'parted'")).toBe("1");
    });
  },
  () => ({ parameters: { wal_level: "logical" } }),
);
