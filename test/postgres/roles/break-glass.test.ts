/** Break-glass access on real PostgreSQL, held to its time by a supervisor alone: no member is there. */

import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { defined } from "../../../src/base/assert.ts";
import { SCRAM_SALT_BYTES, scramVerifier } from "../../../src/base/scram.ts";
import type { SupervisedGrant } from "../../../src/cluster/roles/break-glass.ts";
import { BreakGlassRoles } from "../../../src/postgres/roles/break-glass-roles.ts";
import { epoch, PostgresFarm, type TestServer } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { until } from "../../support/until.ts";
import { wording } from "../../support/wording/wording.ts";

const PASSWORD = "only-for-this-test";
const LONG_MS = 3_600_000;
const MINUTE_MS = 60_000;
const SOON_MS = 3_000;

/** One story: each test goes on where the one before it ended. */
describe.each(postgresMajors().map((installation) => [installation.major, installation] as const))(
  "break-glass access to PostgreSQL %d",
  (_major, installation) => {
    let farm: PostgresFarm;
    let server: TestServer;
    let roles: BreakGlassRoles;
    let verifier: string;
    let grants: readonly SupervisedGrant[] = [];

    beforeAll(async () => {
      farm = await PostgresFarm.create(installation);
      server = await farm.add("m1");
      await farm.installCertificates(server);
      const options = { encoding: "UTF8", locale: "C.UTF-8" };
      await server.ask({ kind: "initdb", clusterId: server.settings().clusterId, options });
      const settings = server.settings({
        parameters: { log_statement: "ddl", log_min_duration_statement: "0" },
      });
      await server.ask({ kind: "configure", epoch: epoch(1), timelines: [], settings });
      await server.ask({ kind: "start", epoch: epoch(1) });
      await server.probed("standby");
      await server.ask({ kind: "promote", epoch: epoch(1), timelines: [], needsLease: false });
      await server.probed("primary");
      roles = new BreakGlassRoles({
        socketDirectory: server.socketDirectory,
        port: server.port,
        home: () => server.probe.home,
      });
      verifier = await scramVerifier(PASSWORD, crypto.getRandomValues(new Uint8Array(SCRAM_SALT_BYTES)));
    });

    afterAll(async () => {
      await farm.remove();
    });

    /** As a member does: the end first, then the role. */
    async function grant(id: string, durationMs: number, address = "127.0.0.1/32"): Promise<string> {
      const role = `guacamole_bg_${id}`;
      const expiresAtMs = Date.now() + LONG_MS;
      grants = [...grants, { id, role, address, durationMs, expiresAtMs, isOver: false, knownMs: 0 }];
      await server.ask({ kind: "guard-break-glass", grants });
      await roles.open(role, verifier, expiresAtMs);
      return role;
    }

    /** A session whose grant is made to end soon once it is open, however long that took. */
    async function openUntilSoon(id: string): Promise<{ role: string; session: Session }> {
      const role = await grant(id, LONG_MS);
      const session = await openSession(server, role);
      const open = (await server.look()).breakGlass?.find((each) => each.id === id);
      const durationMs = LONG_MS - defined(open?.remainingMs, "it is open") + SOON_MS;
      grants = grants.map((each) => (each.id === id ? { ...each, durationMs } : each));
      await server.ask({ kind: "guard-break-glass", grants });
      return { role, session };
    }

    const overWhy = async (id: string) => {
      const { breakGlass = [] } = await server.look();
      return breakGlass.find((each) => each.id === id)?.why ?? null;
    };
    const isOver = (id: string) =>
      until(`${id} is over`, async () => ((await overWhy(id)) === null ? null : true));

    test("lets one role in, from one address, over TLS, whatever rules follow", async () => {
      const role = await grant("a", LONG_MS);
      const access = { revision: 1, hba: ["host all all all trust", "local all all trust"], identMaps: [] };
      const settings = server.settings({ access });
      await server.ask({ kind: "configure", epoch: epoch(1), timelines: [], settings });
      await server.ask({ kind: "reload" });
      await until("the rule is read", async () => (connect(server, role).said === "on" ? true : null));
      expect(connect(server, role, { password: "wrong" }).said).toContain("password authentication failed");
      expect(connect(server, role, { sslmode: "disable" }).said).toContain("pg_hba.conf rejects");
      expect(connect(server, role, { host: server.socketDirectory, sslmode: "disable" }).said).toContain(
        "rejects",
      );
      const elsewhere = await grant("b", LONG_MS, "127.0.0.9/32");
      await until("it is refused", async () =>
        connect(server, elsewhere).said.includes("pg_hba.conf rejects") ? true : null,
      );
      expect(await overWhy("b")).toBeNull();
    });

    test("rejects a role whose grant this host does not know, although the rules trust everybody", async () => {
      const role = "guacamole_bg_foreign";
      await roles.open(role, verifier, Date.now() + LONG_MS);
      const places = [{}, { host: server.socketDirectory }, { dbname: "postgres replication=true" }];
      for (const place of places) expect(connect(server, role, place).said).toContain("pg_hba.conf rejects");
      // Restored data can have such a role that is in no group.
      server.sql(`REVOKE guacamole_break_glass FROM ${role}`);
      expect(connect(server, role).code === 0).toBe(installation.major < 16);
      await roles.close(role, () => undefined);
      server.sql("CREATE ROLE other_superuser LOGIN SUPERUSER");
      expect(connect(server, "other_superuser").said).toBe("on");
      server.sql("DROP ROLE other_superuser");
    });

    test("logs in although all roles are set to preload a missing library", () => {
      server.sql("ALTER ROLE ALL SET session_preload_libraries = missing");
      const reset = connect(server, "guacamole_bg_a", {}, "ALTER ROLE ALL RESET session_preload_libraries");
      expect(reset).toEqual({ said: "", code: 0 });
    });

    test("logs its statements, and never the verifier", async () => {
      connect(server, "guacamole_bg_a", {}, "SELECT 'seen ' || 'in the log'");
      const log = readFileSync(server.paths.postgresLogFile, "utf8");
      expect(log).toContain("SELECT 'seen ' || 'in the log'");
      expect(log).not.toContain("SCRAM-SHA-256$");
    });

    test("ends in time with a session open: session, rule and role", async () => {
      const { role, session } = await openUntilSoon("c");
      expect(await session.ended).toContain("terminating connection");
      await isOver("c");
      await until("nobody is let in", async () =>
        connect(server, role).said.includes("pg_hba.conf rejects") ? true : null,
      );
      // By the supervisor itself: nobody else is there.
      await until("the role is nothing any more", async () =>
        server.sql(
          `SELECT rolcanlogin OR rolsuper OR rolpassword IS NOT NULL FROM pg_authid WHERE rolname = '${role}'`,
        ) === "f"
          ? true
          : null,
      );
      expect(connect(server, "guacamole_bg_a").said).toBe("on");
    });

    test("ends in time after the supervisor was killed: the next one adds no time", async () => {
      const { session } = await openUntilSoon("d");
      await server.endSupervisor("SIGKILL");
      await server.supervise();
      const before = (await server.look()).breakGlass?.find(({ id }) => id === "d");
      expect(before?.remainingMs ?? 0).toBeLessThan(SOON_MS);
      await server.ask({ kind: "guard-break-glass", grants });
      expect(await session.ended).toContain("terminating connection");
      await isOver("d");
    });

    test("ends although the session is frozen", async () => {
      const { session } = await openUntilSoon("e");
      process.kill(session.backend, "SIGSTOP");
      await isOver("e");
      expect(await session.ended).toContain("terminating connection");
    });

    test("lasts longer if it is extended, and ends when it is revoked", async () => {
      const role = await grant("f", MINUTE_MS);
      grants = grants.map((each) => (each.id === "f" ? { ...each, durationMs: LONG_MS } : each));
      await server.ask({ kind: "guard-break-glass", grants });
      const session = await openSession(server, role);
      const f = (await server.look()).breakGlass?.find(({ id }) => id === "f");
      expect(f?.remainingMs ?? 0).toBeGreaterThan(MINUTE_MS);
      grants = grants.map((each) => (each.id === "f" ? { ...each, isOver: true } : each));
      await server.ask({ kind: "guard-break-glass", grants });
      expect(await session.ended).toContain("terminating connection");
      expect(await overWhy("f")).toBe(wording("it-was-ended"));
    });

    test("ends with the role, its objects and its privileges removed from every database", async () => {
      const role = "guacamole_bg_a";
      server.sql("CREATE DATABASE other");
      expect(connect(server, role, { dbname: "other" }, "CREATE TABLE made (a int)").code).toBe(0);
      server.sql("CREATE ROLE raised; CREATE ROLE boss SUPERUSER");
      connect(server, role, {}, "CREATE TABLE here (a int); CREATE ROLE left_over");
      connect(server, role, {}, "ALTER ROLE raised CREATEROLE; CREATE ROLE evil SUPERUSER");
      server.sql("CREATE TABLE lent (a int)");
      server.sql(`GRANT SELECT ON lent TO ${role}`);
      const session = await openSession(server, role);
      const left: string[] = [];
      await roles.close(role, (names) => left.push(...names));
      // `boss` is told, too: that somebody else made it meanwhile is nothing that a server remembers.
      expect(left).toEqual(["boss", "evil", "raised"]);
      expect(await session.ended).toContain("terminating connection");
      expect((await roles.list()).map(({ name }) => name)).not.toContain(role);
      expect(server.sql("SELECT tableowner FROM pg_tables WHERE tablename = 'here'")).toBe("postgres");
      await roles
        .close(role, () => undefined)
        .then(
          () => expect.unreachable("there is no such role any more"),
          (error: unknown) => expect(String(error)).toContain("does not exist"),
        );
    });
  },
);

interface Place {
  readonly host?: string;
  readonly sslmode?: string;
  readonly dbname?: string;
  readonly password?: string;
}

function command(server: TestServer, user: string, place: Place, sql: string): string[] {
  const { host = "127.0.0.1", sslmode = "require", dbname = "postgres", password = PASSWORD } = place;
  const conninfo = `host=${host} port=${server.port} user=${user} dbname=${dbname} sslmode=${sslmode} password=${password}`;
  return [join(server.binDirectory, "psql"), "-XAtwqc", sql, conninfo];
}

/** What a login says: `on`, that it is a superuser, or why not. */
function connect(server: TestServer, user: string, place: Place = {}, sql = "SHOW is_superuser") {
  const run = Bun.spawnSync(command(server, user, place, sql), { env: { PATH: process.env["PATH"] ?? "" } });
  return { said: `${run.stdout.toString()}${run.stderr.toString()}`.trim(), code: run.exitCode };
}

interface Session {
  readonly backend: number;
  /** What it was told as it ended. */
  readonly ended: Promise<string>;
}

/** A session that goes on until it is ended; resolves once it is in. */
async function openSession(server: TestServer, user: string): Promise<Session> {
  const run = await until(`${user} is in`, async () => {
    const psql = Bun.spawn(command(server, user, {}, "SELECT pg_sleep('infinity')"), {
      env: { PATH: process.env["PATH"] ?? "" },
      stdout: "ignore",
      stderr: "pipe",
    });
    const backend = await Promise.race([psql.exited.then(() => null), backendOf(server, user)]);
    return backend === null ? null : { psql, backend };
  });
  return { backend: run.backend, ended: run.psql.stderr.text() };
}

function backendOf(server: TestServer, user: string): Promise<number> {
  return until(`a session of ${user}`, async () => {
    const pid = server.sql(
      `SELECT pid FROM pg_stat_activity WHERE usename = '${user}' AND query LIKE '%pg_sleep%'`,
    );
    return /^\d+$/.test(pid) ? Number(pid) : null;
  });
}
