/** Who gets through a pooler. Only a standby's host has one. */
import { expect } from "bun:test";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { type AddressInfo, connect, createServer } from "node:net";
import { join } from "node:path";
import { refusalRuleOf } from "../../../src/cluster/pooler/refusals.ts";
import {
  type ClusterLife,
  describeLife,
  makeCluster,
  socketOf,
  stateDirectoryOf,
} from "../../support/cluster-life.ts";
import { followAdvice } from "../../support/follow-advice.ts";
import { whoIs } from "../../support/identity/company-hosts.ts";
import { OpenSession } from "../../support/pooler/open-session.ts";
import { pgBouncerProgram, whyNoPgBouncer } from "../../support/pooler/pgbouncer.ts";
import { APP, type Login, through, untilPooled } from "../../support/pooler/pooled-life.ts";
import { nextPort } from "../../support/ports-in-turn.ts";
import { runBinary, testedBinary } from "../../support/tested-binary.ts";
import { wording } from "../../support/wording/wording.ts";

const WRONG = "SASL authentication failed";
const REJECTED = "login rejected";
const ITS_OWN = `SELECT (SELECT count(*) FROM pg_roles WHERE rolname = 'guacamole_pooler'),
  (SELECT count(*) FROM pg_database WHERE datname = 'guacamole_pooler'),
  (SELECT count(*) FROM pg_hba_file_rules WHERE user_name = '{guacamole_pooler}')`;

const host = (life: ClusterLife) => life.cluster.member("m3");

/** "in", or the error. */
async function attempt(life: ClusterLife, login: Login = {}): Promise<string> {
  const { stdout, stderr } = await through(life, host(life), "SELECT 'in'", login);
  return stdout + stderr;
}

/** The same from another address, which libpq cannot choose. */
async function from(life: ClusterLife, localAddress: string, login: Login = {}): Promise<string> {
  const relay = createServer((client) => {
    const pooler = connect({ host: "127.0.0.1", port: host(life).poolerPort ?? 0, localAddress });
    client.on("error", () => pooler.destroy()).pipe(pooler);
    pooler.on("error", () => client.destroy()).pipe(client);
  }).listen(0, "127.0.0.1");
  await once(relay, "listening");
  const { port } = relay.address() as AddressInfo;
  return attempt(life, { ...login, more: `port=${port} ${login.more ?? ""}` }).finally(() => relay.close());
}

async function run(life: ClusterLife, sql: string): Promise<void> {
  expect(await life.sql(await life.primary(), sql)).toBe("");
}

async function setRules(life: ClusterLife, ...lines: readonly string[]): Promise<string> {
  const file = join(host(life).directory, "wanted.conf");
  writeFileSync(file, `${lines.join("\n")}\n`);
  return life.command("hba", "set", "--file", file, "--yes");
}

async function untilClients(life: ClusterLife, count: number): Promise<void> {
  await life.seen(`it has ${count} clients`, ({ members }) => members[2]?.pooler?.clients === count);
}

/** @returns the hint. */
async function untilWarned(life: ClusterLife, words: string): Promise<string> {
  const isMeant = ({ text }: { readonly text: string }) => text.includes(words);
  const { warnings } = await life.seen(words, (seen) => seen.warnings.some(isMeant));
  return warnings.find(isMeant)?.hint ?? "";
}

async function restartMember(life: ClusterLife): Promise<void> {
  await life.cluster.killMemberProcess(host(life));
  await life.cluster.start(host(life));
}

function untilListed(life: ClusterLife, name: string): Promise<void> {
  const file = join(stateDirectoryOf(host(life)), "pooler", "pgbouncer.ini");
  return life.until(`the pooler knows ${name}`, async () => {
    const isWritten = readFileSync(file, "utf8").includes(`\n${name} = `);
    return isWritten && (await attempt(life, { database: `${name}_ro` })) === "in";
  });
}

describeLife(
  "logins through a pooler",
  () => makeCluster(3),
  (part) => {
    part("a cluster has nothing of it until one host's file has [pooler]", async (life) => {
      await life.bringUp();
      await run(life, `CREATE ROLE app LOGIN PASSWORD '${APP.password}'`);
      await run(life, "CREATE DATABASE orders OWNER app");
      expect(await life.primary()).not.toBe(host(life));
      expect(await life.sql(await life.primary(), ITS_OWN)).toBe("0|0|0");
      await life.command("pooler", "set", "--mode", "transaction");
      life.cluster.addPooler(host(life), nextPort(), pgBouncerProgram());
      await restartMember(life);
      await untilPooled(life, [host(life)]);
      for (const member of life.cluster.members)
        await life.until("each server has it", async () => (await life.sql(member, ITS_OWN)) === "1|1|3");
      await life.seen("nothing is warned of", ({ warnings }) => warnings.length === 0);
      const refused = await life.ask(host(life), "database", "set", "guacamole_pooler", "--owner", "app");
      expect(refused).toMatchObject({ exitCode: 3, stderr: expect.stringContaining("guacamole_pooler") });
    });

    part("a new password, a lock and an end count at the next login", async (life) => {
      await run(life, "CREATE ROLE bob LOGIN PASSWORD 'one'");
      const bob = (password: string) => attempt(life, { user: "bob", password });
      expect(await bob("one")).toBe("in");
      await run(life, "ALTER ROLE bob PASSWORD 'two'");
      expect([await bob("one"), await bob("two")]).toEqual([expect.stringContaining(WRONG), "in"]);
      const changes = [
        ["ALTER ROLE bob NOLOGIN", "ALTER ROLE bob LOGIN"],
        ["ALTER ROLE bob VALID UNTIL '2020-01-01'", "ALTER ROLE bob VALID UNTIL 'infinity'"],
        ["ALTER ROLE bob CONNECTION LIMIT 0", "ALTER ROLE bob CONNECTION LIMIT -1"],
        ["ALTER ROLE bob SUPERUSER", "ALTER ROLE bob NOSUPERUSER"],
        ["GRANT postgres TO bob", "REVOKE postgres FROM bob"],
        ["REVOKE CONNECT ON DATABASE orders FROM PUBLIC", "GRANT CONNECT ON DATABASE orders TO PUBLIC"],
        ["ALTER ROLE bob PASSWORD NULL", "ALTER ROLE bob PASSWORD 'two'"],
      ] as const;
      for (const [change, back] of changes) {
        await run(life, change);
        for (const password of ["two", "md5"]) expect(`${change}: ${await bob(password)}`).toContain(WRONG);
        await run(life, back);
        expect(await bob("two")).toBe("in");
      }
      expect(await attempt(life, { user: "nobody" })).toContain(WRONG);
    });

    part("a new role does not get the connections of a dropped one of its name", async (life) => {
      await untilClients(life, 0);
      await run(life, "DROP ROLE bob; CREATE ROLE bob LOGIN PASSWORD 'three'");
      const seen = await through(life, host(life), "SELECT current_user", { user: "bob", password: "three" });
      expect(seen).toMatchObject({ stdout: "bob", stderr: "" });
    });

    part("the same password changes nothing, and another one ends idle clients only", async (life) => {
      const verifier = async () =>
        life.sql(await life.primary(), "SELECT rolpassword FROM pg_authid WHERE rolname = 'app'");
      const setPassword = (password: string) =>
        runBinary(
          "/bin/sh",
          "-c",
          'echo "$1" | "$0" role password app --stdin --socket "$2"',
          testedBinary(),
          password,
          socketOf(host(life)),
        );
      const [idle, busy] = [new OpenSession(host(life)), new OpenSession(host(life))];
      expect(await idle.ask("SELECT 'in'")).toBe("in");
      const pid = await busy.begin();
      await untilClients(life, 2);
      const before = await verifier();
      expect(await setPassword(APP.password)).toMatchObject({ exitCode: 0, stderr: "" });
      expect(await verifier()).toBe(before);
      expect((await setPassword("another")).stderr).toContain(
        wording("this-changes-password", wording("connected-client", "2", "s")),
      );
      await life.until("the idle one is ended", async () => idle.hasEnded);
      await untilWarned(life, wording("its-password-was-set-anew"));
      expect(await busy.ask("SELECT pg_backend_pid()")).toBe(String(pid));
      await Promise.all([idle.end(), busy.end()]);
      await setPassword(APP.password);
      await life.until("it comes again", async () => (await attempt(life)) === "in");
    });

    part(
      "an expired password refuses logins, and connected clients go on with what their pool has",
      async (life) => {
        const [idle, busy] = [new OpenSession(host(life)), new OpenSession(host(life))];
        const pid = await busy.begin();
        expect(await idle.ask("SELECT 'in'")).toBe("in");
        await untilClients(life, 2);
        await run(life, "ALTER ROLE app VALID UNTIL '2020-01-01'");
        await untilWarned(life, refusalRuleOf("expired").because);
        expect(await attempt(life)).toContain(WRONG);
        expect([await busy.ask("SELECT pg_backend_pid()"), await busy.ask("COMMIT")]).toEqual([`${pid}`, ""]);
        const answers = await Promise.all([idle, busy].map((each) => each.ask("SELECT 'in', pg_sleep(0.3)")));
        expect([...answers, idle.hasEnded, busy.hasEnded]).toEqual(["in", "in", false, false]);
        await run(life, "ALTER ROLE app VALID UNTIL 'infinity'");
        await life.command("pooler", "reconnect");
        expect([await idle.ask("SELECT 'in'"), idle.hasEnded]).toEqual(["in", false]);
        await Promise.all([idle.end(), busy.end()]);
      },
    );

    part("a role that gains power keeps its clients, is named, and can be admitted", async (life) => {
      await life.command("role", "set", "readers");
      await life.command("role", "set", "app", "--member-of", "readers");
      // The command counts a client that came just before it.
      const session = new OpenSession(host(life));
      const pid = await session.begin();
      const granted = await life.ask(host(life), "role", "set", "readers", "--member-of", "pg_read_all_data");
      expect(granted.stderr).toContain(
        wording("this-puts-out-of-poolers", "app", wording("announce-put-out-connected-client", "1")),
      );
      const hint = await untilWarned(
        life,
        wording("poolers-refuse-logins-of-because", "app", wording("it-is-powerful-by-attribute")),
      );
      expect(await attempt(life)).toContain(WRONG);
      expect(await session.ask("SELECT pg_backend_pid()")).toBe(String(pid));
      await session.end();
      await followAdvice(host(life), hint);
      expect(await attempt(life)).toBe("in");
      await life.seen(
        "app is not warned of",
        ({ warnings }) =>
          !warnings.some(({ text }) => text.includes(wording("pooler-logins-of-role", "app"))),
      );
      expect((await life.ask(host(life), "pooler", "admit", "app", "--revoke")).stderr).toContain(
        wording("this-puts-out", "app"),
      );
      expect(await attempt(life)).toContain(WRONG);
      await untilWarned(life, wording("pooler-logins-of-role", "app"));
      await life.command("role", "set", "readers", "--not-member-of", "pg_read_all_data");
      expect((await life.ask(host(life), "pooler", "admit", "nobody")).stderr).toContain(
        wording("there-is-no-role-nothing"),
      );
    });

    part("an admission, its end and a lock cover the logins of a rotated password", async (life) => {
      await life.command("role", "set", "reports", "--login", "--member-of", "pg_read_all_data");
      const rotate = async (): Promise<Login> => {
        const rotated = await life.command(
          "role",
          "rotate",
          "reports",
          "--overlap",
          "0s",
          "--output",
          "json",
        );
        const { login: user, password } = JSON.parse(rotated);
        return { user, password };
      };
      await rotate();
      await life.command("pooler", "admit", "reports");
      const newest = await rotate();
      expect(await attempt(life, newest)).toBe("in");
      await life.command("role", "set", "reports", "--no-login", "--yes");
      expect(await attempt(life, newest)).toContain(WRONG);
      await life.command("role", "set", "reports", "--login");
      expect(await attempt(life, newest)).toBe("in");
      await life.command("pooler", "admit", "reports", "--revoke", "--yes");
      expect(await attempt(life, newest)).toContain(WRONG);
      await life.command("role", "drop", "reports", "--yes");
    });

    part("groups in rules admit and refuse, and follow their members", async (life) => {
      await run(
        life,
        `CREATE ROLE "ba,nned"; CREATE ROLE between_them IN ROLE "ba,nned"; CREATE ROLE orders; CREATE ROLE "a\nb" IN ROLE readers`,
      );
      const bob = { user: "bob", password: "three" };
      const until = (login: Login, answer: string) =>
        life.until(answer, async () => (await attempt(life, login)).includes(answer));
      const said = await setRules(
        life,
        'host all +"ba,nned" all reject',
        "host all +readers all scram-sha-256",
        "host samerole all all scram-sha-256",
      );
      expect(said).not.toContain(wording("cannot-match"));
      expect(said).not.toContain(wording("pooler-cannot-match"));
      expect([await attempt(life), await attempt(life, bob)]).toEqual([
        "in",
        expect.stringContaining(REJECTED),
      ]);
      await run(life, "GRANT orders TO bob; GRANT between_them TO app");
      await until({}, REJECTED);
      await life.until("bob comes", async () => (await attempt(life, bob)) === "in");
      expect(await attempt(life, { ...bob, database: "postgres" })).toContain(REJECTED);
      await run(life, "REVOKE between_them FROM app");
      await life.until("app comes", async () => (await attempt(life, { database: "orders_ro" })) === "in");
      const left = await life.ask(host(life), "role", "set", "app", "--not-member-of", "readers");
      expect(left.stderr).toContain(wording("no-rule-that-pooler-can", "orders, orders_ro"));
      await until({}, REJECTED);
      await setRules(life, "host all all all scram-sha-256");
    });

    part("no break-glass role comes through, and nothing of the pooler's own", async (life) => {
      const primary = await life.primary();
      const request = ["request", "--reason", "a test", "--from", "127.0.0.1", "--output", "json"];
      const { role, password } = JSON.parse(await life.command("break-glass", ...request));
      const server = `host=127.0.0.1 port=${primary.postgresPort} sslmode=require`;
      const direct = () => whoIs(life, `${server} dbname=orders user=${role} password=${password}`);
      await life.until("it gets into PostgreSQL", async () => (await direct()) === role);
      expect(await attempt(life, { user: role, password })).toContain(WRONG);
      for (const database of ["guacamole_primary", "guacamole_standby", "guacamole_pooler"])
        expect(await attempt(life, { database })).toContain(REJECTED);
      expect(await attempt(life, { database: "pgbouncer" })).toContain("FATAL");
      expect(await attempt(life, { more: "replication=true" })).toContain("FATAL");
      expect(await attempt(life, { more: "replication=database" })).toContain("FATAL");
      const users = readFileSync(join(stateDirectoryOf(host(life)), "pooler", "users.txt"), "utf8");
      const own = { user: "guacamole_pooler", password: users.split('"')[3] ?? "" };
      expect(await attempt(life, own)).toContain(REJECTED);
      const alone = await whoIs(
        life,
        `${server} dbname=${own.user} user=${own.user} password=${own.password}`,
      );
      expect(alone).toContain("requires a valid client certificate");
    });

    part("a database with an odd name is reached, and needs CONNECT too", async (life) => {
      await run(life, `CREATE DATABASE "it's odd"`);
      expect(await attempt(life, { database: "it's odd" })).toBe("in");
      await run(life, `REVOKE CONNECT ON DATABASE "it's odd" FROM PUBLIC`);
      expect(await attempt(life, { database: "it's odd" })).toContain(WRONG);
      expect(await attempt(life)).toBe("in");
    });

    part("its idle connections keep no database from being copied or dropped", async (life) => {
      await life.command("database", "set", "brief", "--grant", "public=connect");
      await untilListed(life, "brief");
      expect(await attempt(life, { database: "brief" })).toBe("in");
      await life.command("database", "set", "copy", "--template", "brief", "--grant", "public=connect");
      await untilListed(life, "copy");
      expect(await attempt(life, { database: "brief" })).toBe("in");
      await life.command("database", "drop", "brief", "--yes");
      // PgBouncer can leave a login unanswered if a reload removes the name of its database
      // while the password is looked up, so this login has a limit and is tried again.
      const dropped = { database: "brief", more: "connect_timeout=10" };
      await life.until("the login is refused", async () => {
        const answer = await attempt(life, dropped);
        expect(answer).not.toBe("in");
        return answer.includes("FATAL");
      });
    });

    part("it needs no database postgres, gets its own back, and is not logged", async (life) => {
      const primary = await life.primary();
      await life.command("config", "set", "log_statement=all");
      await run(life, "ALTER DATABASE postgres CONNECTION LIMIT 0");
      await run(life, "DROP DATABASE guacamole_pooler WITH (FORCE)");
      await untilPooled(life, [host(life)]);
      await run(life, "ALTER DATABASE postgres CONNECTION LIMIT -1");
      const log = () => readFileSync(join(stateDirectoryOf(primary), "postgresql.log"), "utf8");
      // While the function was missing, its calls were errors.
      const repairedAt = log().length;
      expect(await attempt(life)).toBe("in");
      expect(log().slice(repairedAt)).toContain("SELECT 'in'");
      expect(log().slice(repairedAt)).not.toContain("public.login");
      expect(log()).not.toContain("SCRAM-SHA-256$");
    });

    part("rules hold for the client's address, and a warning says how to admit the pooler", async (life) => {
      const said = await setRules(
        life,
        "host orders app 127.0.7.9/32 reject",
        "# guacamole: roles=standby",
        "hostssl orders app 127.0.8.0/24 scram-sha-256",
        "hostssl orders app 127.0.7.0/24 scram-sha-256",
        "hostssl all app 127.0.9.0/24 cert",
        "host all all all reject",
      );
      expect(said).toContain(wording("pooler-cannot-check", "cert"));
      const isRefused = ({ code }: { readonly code: string }) => code === "pooler-host-refused";
      const { warnings } = await life.seen("the host is warned of", (seen) => seen.warnings.some(isRefused));
      await followAdvice(host(life), warnings.find(isRefused)?.hint ?? "");
      const after = await life.seen("that is over", (seen) => !seen.warnings.some(isRefused));
      expect(after.warnings.find(({ code }) => code === "pooler-rule-unenforced")?.text).toEndWith(
        wording(
          "poolers-are-stricter-than-rules",
          wording("describe-pooler-rules-rule", "4", wording("pooler-cannot-check", "cert")),
        ),
      );
      for (const member of life.cluster.members)
        await life.sql(
          member,
          "SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE usename = 'app'",
        );
      await life.until("the pooler has the rules", async () => (await attempt(life)).includes(REJECTED));
      const readers = { database: "orders_ro" };
      for (const login of [{}, readers]) {
        // A pool whose last login to the server has failed turns clients away until one has worked.
        await life.until(
          "the network is admitted",
          async () => (await from(life, "127.0.7.1", login)) === "in",
        );
        for (const address of ["127.0.7.9", "127.0.9.1", "127.0.0.1"])
          expect(await from(life, address, login)).toContain(REJECTED);
        expect(await from(life, "127.0.7.1", { ...login, more: "sslmode=disable" })).toContain(
          "SSL required",
        );
      }
      expect(await from(life, "127.0.8.1", readers)).toBe("in");
      expect(await from(life, "127.0.8.1")).toContain(REJECTED);
      expect(await from(life, "127.0.7.1", { database: "copy" })).toContain(REJECTED);
      const direct = `host=127.0.0.1 port=${host(life).postgresPort} dbname=orders user=app password=${APP.password}`;
      expect(await whoIs(life, direct)).toContain("requires a valid client certificate");
    });

    part("trust still asks for the password, and an MD5 hash works where a rule takes it", async (life) => {
      await run(
        life,
        "SET password_encryption = md5; SET client_min_messages = error; ALTER ROLE bob PASSWORD 'old'",
      );
      await setRules(life, "host all app all trust", "host all bob all md5");
      await life.until(
        "bob comes",
        async () => (await attempt(life, { user: "bob", password: "old" })) === "in",
      );
      expect(await attempt(life)).toBe("in");
      expect(await attempt(life, { password: "guessed" })).toContain(WRONG);
    });

    part("a reader's password is asked of its standby", async (life) => {
      const asking = "FROM pg_stat_activity WHERE usename = 'guacamole_pooler'";
      // The supervisor asks the standby too, until the connections of earlier readers are closed.
      await life.until("a writer's password is not asked there", async () => {
        await life.sql(host(life), `SELECT pg_terminate_backend(pid, 60000) ${asking}`);
        expect(await attempt(life)).toBe("in");
        return (await life.sql(host(life), `SELECT count(*) ${asking}`)) === "0";
      });
      expect(await attempt(life, { database: "orders_ro" })).toBe("in");
      expect(await life.sql(host(life), `SELECT count(*) ${asking}`)).not.toBe("0");
    });

    part("the last pooler takes its role, database and rules along", async (life) => {
      const { configPath } = host(life);
      writeFileSync(configPath, readFileSync(configPath, "utf8").replace(/\[pooler\][^[]*/, ""));
      await restartMember(life);
      for (const member of life.cluster.members)
        await life.until("nothing is left", async () => (await life.sql(member, ITS_OWN)) === "0|0|0");
    });
  },
  whyNoPgBouncer(),
);
