/** The poolers' role and function on real PostgreSQL: whose password hash it gives, and that it is put back. */

import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { isScramVerifier } from "../../../src/base/scram.ts";
import { POOLER_DATABASE, POOLER_ROLE } from "../../../src/cluster/pooler/pooler-access.ts";
import { REFUSAL_RULES } from "../../../src/cluster/pooler/refusals.ts";
import { roleAccessOf } from "../../../src/decision/pooler/judge-roles.ts";
import { powerfulRoles } from "../../../src/decision/roles/powerful-roles.ts";
import { openSession } from "../../../src/postgres/local-session.ts";
import { memberVerifierOf } from "../../../src/postgres/member-password.ts";
import { authQuery } from "../../../src/postgres/pooler/login-function.ts";
import { PoolerRole } from "../../../src/postgres/pooler/pooler-role.ts";
import { Catalog } from "../../../src/postgres/roles/catalog.ts";
import { realClock } from "../../support/postgres/postgres-clock.ts";
import { PostgresFarm, type TestServer } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { wording } from "../../support/wording/wording.ts";

const VERIFIER = await memberVerifierOf("of the poolers");

/** One story: each test goes on where the one before it ended. */
describe.each(postgresMajors().map((installation) => [installation.major, installation] as const))(
  "PostgreSQL %d tells poolers of logins",
  (major, installation) => {
    let farm: PostgresFarm;
    let server: TestServer;
    let role: PoolerRole;

    const place = () => {
      const { socketDirectory, port } = server;
      return { socketDirectory, port, clock: realClock, home: () => ({ database: "template1", major }) };
    };
    const open = (database: string) =>
      openSession({ ...place(), user: "postgres", database }, { idleTimeout: 0 });

    async function inItsDatabase(first: string, query = "SELECT", ...values: string[]) {
      const sql = open(POOLER_DATABASE);
      try {
        await sql.unsafe(first);
        return (await sql.unsafe<{ login: string; secret: string }[]>(query, values))[0];
      } finally {
        await sql.end();
      }
    }

    const ask = (name: string, database: string | null = "orders", as = POOLER_ROLE) =>
      inItsDatabase(`SET SESSION AUTHORIZATION ${as}`, authQuery(database), name);

    /** Whoever is refused gets a hash that looks like any other. */
    async function comes(name: string, database: string | null = "orders"): Promise<boolean> {
      const { secret = "" } = (await ask(name, database)) ?? {};
      expect(isScramVerifier(secret)).toBe(true);
      return secret === server.sql(`SELECT rolpassword FROM pg_authid WHERE rolname = '${name}'`);
    }

    beforeAll(async () => {
      farm = await PostgresFarm.create(installation);
      server = await farm.addPrimary("m1");
      role = new PoolerRole(place());
    });

    afterAll(async () => {
      await role.close();
      await farm.remove();
    });

    test("they are made once, and the next primary finds nothing to do", async () => {
      server.sql("CREATE ROLE app LOGIN PASSWORD 'one'");
      server.sql("CREATE DATABASE orders");
      expect([await role.ensure(VERIFIER), await role.ensure(VERIFIER)]).toEqual([true, false]);
      await role.close();
      role = new PoolerRole(place());
      expect(await role.ensure(VERIFIER)).toBe(false);
      expect(await comes("app")).toBe(true);
      expect(readFileSync(server.paths.postgresLogFile, "utf8")).not.toContain(VERIFIER);
    });

    test("no role comes that is locked, expired, without a password, unknown, or guacamole's", async () => {
      const made = server.sql(`CREATE ROLE locked NOLOGIN PASSWORD 'x'; CREATE ROLE bare LOGIN;
        CREATE ROLE expired LOGIN PASSWORD 'x' VALID UNTIL '2020-01-01';
        CREATE ROLE lasting LOGIN PASSWORD 'x' VALID UNTIL 'infinity'; CREATE ROLE "Bö se" LOGIN PASSWORD 'x';
        CREATE ROLE ${"n".repeat(63)} LOGIN PASSWORD 'x'; CREATE ROLE guacamole_bg_ann LOGIN PASSWORD 'x'`);
      expect(made).toBe("");
      for (const name of ["lasting", "Bö se", "n".repeat(63)]) expect(await comes(name)).toBe(true);
      const refused = ["locked", "bare", "expired", "nobody", "", "APP", "guacamole_bg_ann", POOLER_ROLE];
      for (const name of refused) expect([name, await comes(name)]).toEqual([name, false]);
      const [one, again, other] = [await ask("nobody"), await ask("nobody"), await ask("n".repeat(64))];
      expect(again).toEqual(one);
      expect([one?.login, other?.login]).toEqual(["guacamole_unknown", "guacamole_unknown"]);
      expect(other?.secret).not.toBe(one?.secret);
    });

    test("exactly the roles that count as powerful elsewhere do not come", async () => {
      const powers = [
        "SUPERUSER",
        "CREATEROLE",
        "REPLICATION",
        "BYPASSRLS",
        "CREATEDB",
        "IN ROLE pg_monitor",
      ];
      powers.push("IN ROLE pg_read_all_data", "IN ROLE pg_execute_server_program", "IN ROLE postgres");
      for (const [at, power] of powers.entries()) {
        const made = server.sql(`CREATE ROLE r${at} LOGIN PASSWORD 'x' ${power};
          CREATE ROLE between${at} NOINHERIT IN ROLE r${at}; CREATE ROLE r${at}_far LOGIN PASSWORD 'x' IN ROLE between${at}`);
        expect(made).toBe("");
      }
      const catalog = new Catalog(place());
      const powerful = powerfulRoles(await catalog.read());
      await catalog.close();
      const came: string[] = [];
      const names = powers.flatMap((_, at) => [`r${at}`, `r${at}_far`]);
      for (const name of names) if (await comes(name)) came.push(name);
      expect(came).toEqual(names.filter((name) => !powerful.has(name)));
      expect(came).toEqual(["r4", "r4_far", "r5", "r5_far"]);
    });

    /** What the function says of each role, which must be what commands reckon with. */
    async function refusals(admitted: readonly string[]) {
      await role.ensure(VERIFIER, admitted);
      const catalog = new Catalog(place());
      const observed = await catalog.read();
      await catalog.close();
      const names = [...observed.roles.keys(), "nobody"];
      const sql = open(POOLER_DATABASE);
      await sql.unsafe(`SET SESSION AUTHORIZATION ${POOLER_ROLE}`);
      const rows = await sql.unsafe(
        "SELECT name, refusal FROM json_array_elements_text($1::text::json) AS name, public.standing(name)",
        [JSON.stringify(names)],
      );
      await sql.end();
      const said = Object.fromEntries(rows.map(({ name, refusal }) => [name, refusal]));
      const judged = roleAccessOf(observed, await role.admissions(admitted), names);
      expect(Object.fromEntries(names.map((name, at) => [name, judged[at]?.refusal]))).toEqual(said);
      return said;
    }

    test("an admission is for one role: not for its members, its successor, or guacamole's", async () => {
      server.sql(
        `CREATE ROLE "it's $body$" LOGIN SUPERUSER PASSWORD 'x'; CREATE ROLE full_up LOGIN CONNECTION LIMIT 0`,
      );
      const admitted = ["r6", "it's $body$", "guacamole_bg_ann", "locked", "later"];
      const first = await refusals(admitted);
      expect(first).toMatchObject({ r6: null, "it's $body$": null, r6_far: "powerful", r7: "powerful" });
      expect(first).toMatchObject({ guacamole_bg_ann: "own", locked: "no-login" });
      expect([await comes("r6"), await comes("r6_far"), await role.ensure(VERIFIER, admitted)]).toEqual([
        true,
        false,
        false,
      ]);
      server.sql("DROP ROLE r6");
      await role.ensure(VERIFIER, admitted);
      server.sql(
        "CREATE ROLE r6 LOGIN SUPERUSER PASSWORD 'x'; CREATE ROLE later LOGIN BYPASSRLS PASSWORD 'x'",
      );
      expect(await comes("r6")).toBe(false);
      // Making the functions again forgets nothing.
      await inItsDatabase("ALTER FUNCTION public.standing SECURITY INVOKER");
      const second = await refusals(admitted);
      expect(second).toMatchObject({ r6: "admitted-former", later: null });
      expect(new Set(Object.values(second))).toEqual(new Set([null, ...Object.keys(REFUSAL_RULES)]));
      expect(await refusals([])).toMatchObject({ r6: "powerful", later: "powerful" });
      expect(await refusals(["r6"])).toMatchObject({ r6: null });
    });

    test("a role needs CONNECT", async () => {
      server.sql(
        "REVOKE CONNECT ON DATABASE orders FROM PUBLIC; GRANT CONNECT ON DATABASE orders TO lasting",
      );
      expect([await comes("app"), await comes("lasting")]).toEqual([false, true]);
      expect([await comes("app", "postgres"), await comes("app", null)]).toEqual([true, true]);
      server.sql("GRANT CONNECT ON DATABASE orders TO PUBLIC");
    });

    test("no other role may ask, not even a member of the poolers' role", async () => {
      await expect(ask("lasting", "orders", "app")).rejects.toThrow("permission denied");
      server.sql(`GRANT ${POOLER_ROLE} TO app`);
      await expect(ask("lasting", "orders", "app")).rejects.toThrow(wording("only-may-ask", POOLER_ROLE));
      server.sql(`REVOKE ${POOLER_ROLE} FROM app`);
    });

    test.each([
      `ALTER ROLE ${POOLER_ROLE} NOLOGIN`,
      `ALTER ROLE ${POOLER_ROLE} SUPERUSER PASSWORD 'other' VALID UNTIL '2020-01-01'`,
      `GRANT pg_read_all_data TO ${POOLER_ROLE}`,
      `ALTER ROLE ${POOLER_ROLE} SET statement_timeout = 1`,
      `ALTER DATABASE ${POOLER_DATABASE} OWNER TO app`,
      `REVOKE CONNECT ON DATABASE ${POOLER_DATABASE} FROM ${POOLER_ROLE}`,
      "ALTER FUNCTION public.login SECURITY INVOKER",
      "DROP FUNCTION public.standing",
      "DROP SCHEMA public CASCADE",
      `DROP OWNED BY ${POOLER_ROLE}; DROP ROLE ${POOLER_ROLE}`,
    ])("it is undone: %s", async (change) => {
      const state = `SELECT rolcanlogin, rolsuper, rolpassword, rolvaliduntil, datdba,
          pg_has_role(rolname, 'pg_read_all_data', 'member'), has_database_privilege(rolname, datname, 'connect'),
          (SELECT count(*) FROM pg_db_role_setting)
        FROM pg_authid, pg_database WHERE rolname = '${POOLER_ROLE}' AND datname = '${POOLER_DATABASE}'`;
      const before = server.sql(state);
      expect(before).toStartWith(`t|f|${VERIFIER}|infinity|10|f|t|`);
      await inItsDatabase(change);
      expect([await role.ensure(VERIFIER), await role.ensure(VERIFIER)]).toEqual([true, false]);
      expect(server.sql(state)).toBe(before);
      expect(await comes("app")).toBe(true);
    });

    test.each([
      `ALTER DATABASE ${POOLER_DATABASE} ALLOW_CONNECTIONS false`,
      `DROP DATABASE ${POOLER_DATABASE}`,
    ])("it is undone: %s", async (change) => {
      await role.close();
      expect(server.sql(change)).toBe("");
      expect(await role.ensure(VERIFIER)).toBe(true);
      expect(await comes("app")).toBe(true);
    });

    test("they are dropped without a rest", async () => {
      await role.drop();
      await role.drop();
      const left = `SELECT to_regrole('${POOLER_ROLE}'), count(*) FROM pg_database WHERE datname = '${POOLER_DATABASE}'`;
      expect(server.sql(left)).toBe("|0");
    });

    test("somebody's own database of that name is neither taken nor dropped", async () => {
      server.sql(`CREATE DATABASE ${POOLER_DATABASE} OWNER app`);
      await inItsDatabase("CREATE TABLE theirs (id int)");
      await expect(role.ensure(VERIFIER)).rejects.toThrow(wording("give-it-another-name"));
      await expect(role.drop()).rejects.toThrow(wording("give-it-another-name"));
      expect(server.sql(`SELECT datdba::regrole FROM pg_database WHERE datname = '${POOLER_DATABASE}'`)).toBe(
        "app",
      );
    });
  },
);
