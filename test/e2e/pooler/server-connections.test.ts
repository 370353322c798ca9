/** A server connection of a pooler carries nothing from one client to the next, and does not outlive what it was made for. */

import { expect } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, stateDirectoryOf } from "../../support/cluster-life.ts";
import { OpenSession } from "../../support/pooler/open-session.ts";
import { pgBouncerMinor, whyNoPgBouncer } from "../../support/pooler/pgbouncer.ts";
import {
  APP,
  bringUpPooled,
  type Login,
  makePooledCluster,
  through,
} from "../../support/pooler/pooled-life.ts";
import { unnoticed } from "../../support/pooler/pooled-load.ts";
import { wording } from "../../support/wording/wording.ts";

/** It has no types. */
const pg = import.meta.require("pg");

const READERS = { database: `${APP.database}_ro` };
const m2 = (life: ClusterLife) => life.cluster.member("m2");

async function run(life: ClusterLife, ...statements: readonly string[]): Promise<void> {
  for (const sql of statements) expect(await life.sql(await life.primary(), sql, APP.database)).toBe("");
}

/** The answer or the error that a new client gets. */
async function ask(life: ClusterLife, sql: string, login?: Login): Promise<string> {
  const { stdout, stderr } = await through(life, m2(life), sql, login);
  return stdout + stderr;
}

function untilAnswers(life: ClusterLife, sql: string, answer: string, login?: Login): Promise<void> {
  return life.until(`${sql} gives ${answer}`, async () => (await ask(life, sql, login)) === answer);
}

/** An idle client keeps its pool's one server connection open. */
async function withClient(life: ClusterLife, database: string, use: (client: OpenSession) => Promise<void>) {
  const client = new OpenSession(m2(life), database);
  expect(await client.ask("SELECT 1")).toBe("1");
  await use(client).finally(() => client.end());
}

/** The columns that a new client gets from a prepared statement. */
async function preparedColumns(life: ClusterLife): Promise<number> {
  const place = { host: m2(life).host.address, port: m2(life).poolerPort };
  const client = new pg.Client({ ...APP, ...place, ssl: { rejectUnauthorized: false } });
  await client.connect();
  const asked = client.query({ name: "all", text: "SELECT * FROM migrated" });
  return (await asked.finally(() => client.end())).fields.length;
}

const LEAVE_BEHIND = `SET work_mem = '77MB'; CREATE TEMP TABLE left_behind (); LISTEN news; SELECT pg_advisory_lock(1);
  PREPARE kept AS SELECT; DECLARE held CURSOR WITH HOLD FOR SELECT; SET ROLE team`;
const LEFT_BEHIND = `SELECT current_setting('work_mem') = '77MB', to_regclass('left_behind') IS NOT NULL,
  EXISTS (SELECT pg_listening_channels()), EXISTS (SELECT FROM pg_locks WHERE locktype = 'advisory'),
  EXISTS (TABLE pg_prepared_statements), EXISTS (TABLE pg_cursors), current_user`;

/** What a client finds on the server connection that another has used. A pool may be renewed just then. */
async function leftBehind(life: ClusterLife, keeper: OpenSession): Promise<string> {
  let found = "";
  await life.until("two clients share a connection", async () => {
    const pid = await keeper.ask("SELECT pg_backend_pid()");
    await ask(life, LEAVE_BEHIND);
    found = await ask(life, LEFT_BEHIND);
    return pid === (await keeper.ask("SELECT pg_backend_pid()"));
  });
  return found;
}

const OWN_SETTINGS = "SELECT current_setting('application_name') || '@' || current_setting('TimeZone')";

/** The messages in which a PgBouncer has given a server connection the settings of the open session. */
function restorations(server: LocalMember): number {
  const log = readFileSync(join(stateDirectoryOf(server), "postgresql.log"), "utf8");
  return log.match(/statement: SET .*='(kept-open|Pacific\/Fiji)';/g)?.length ?? 0;
}

describeLife(
  "the server connections of poolers",
  () => makePooledCluster(),
  (part) => {
    part(
      "nothing of a client reaches the next on the same connection, unless the reset is off",
      async (life) => {
        await bringUpPooled(life);
        await run(
          life,
          "CREATE ROLE team ROLE app",
          "CREATE TABLE migrated (a int)",
          "GRANT ALL ON migrated TO app",
          "CREATE ROLE bob LOGIN PASSWORD 'one' IN ROLE team; ALTER ROLE bob SET role = team",
        );
        await life.command("pooler", "set", "--mode", "transaction", "--pool-size", "1", "--yes");
        await withClient(life, APP.database, async (client) => {
          expect(await leftBehind(life, client)).toBe("f|f|f|f|f|f|app");
          expect(await preparedColumns(life)).toBe(1);
          await run(life, "ALTER TABLE migrated ADD b int");
          expect(await preparedColumns(life)).toBe(2);

          await life.command("pooler", "set", "--reset", "no");
          expect(await leftBehind(life, client)).toBe("t|t|t|t|t|t|team");
          const { poolers } = JSON.parse(
            await life.command("pooler", "reconnect", APP.database, "--output", "json"),
          );
          expect(poolers[1]).toMatchObject({ member: "m2", left: 0, problem: null });
          expect(await ask(life, LEFT_BEHIND)).toBe("f|f|f|f|f|f|app");
          expect(client.hasEnded).toBe(false);
        });
        await life.command("pooler", "set", "--reset", "yes");
      },
    );

    part(
      "kept prepared statements are all that reaches the next client, and no session gets them",
      async (life) => {
        const set = (...options: readonly string[]) => life.command("pooler", "set", ...options, "--yes");
        await set("--keep-prepared", "yes");
        await withClient(life, APP.database, async (client) => {
          expect(await leftBehind(life, client)).toBe("f|f|f|f|t|f|app");
          await life.until("a statement from before a migration fails", async () => {
            await preparedColumns(life);
            await run(life, `ALTER TABLE migrated ADD "${crypto.randomUUID()}" int`);
            return (await preparedColumns(life).catch(String)).toString().includes("cached plan");
          });
          await life.command("pooler", "reconnect");
          expect(await preparedColumns(life)).toBeGreaterThan(2);
        });
        await ask(life, "SET default_transaction_read_only = off", READERS);
        expect(await ask(life, "SHOW transaction_read_only", READERS)).toBe("on");

        expect(await set("--role", "app", "--mode", "session")).toContain("are not kept");
        await life.until("two sessions prepare the same name on one connection", async () => {
          const prepare = () => ask(life, "PREPARE mine AS SELECT pg_backend_pid(); EXECUTE mine");
          const pids = [await prepare(), await prepare()];
          expect(pids.join()).toMatch(/^\d+,\d+$/);
          return pids[0] === pids[1];
        });
        await set("--role", "app", "--mode", "default");
        await set("--keep-prepared", "no");
      },
    );

    part(
      "each client has its own name and time zone, which are not set before each transaction",
      async (life) => {
        const primary = await life.primary();
        await run(life, "ALTER ROLE app SET log_statement = 'all'");
        await untilAnswers(life, "SHOW log_statement", "all");
        const zone = await ask(life, "SHOW TimeZone");
        await withClient(life, APP.database, async (client) => {
          expect(await client.ask("SET TIME ZONE 'Pacific/Fiji'")).toBe("");
          for (const name of ["other", ""]) {
            const login = { more: `application_name='${name}'` };
            expect(await ask(life, OWN_SETTINGS, login)).toBe(`${name}@${zone}`);
            expect(await client.ask(OWN_SETTINGS)).toBe("kept-open@Pacific/Fiji");
          }
          const before = restorations(primary);
          expect(before).toBeGreaterThanOrEqual(2);
          for (let round = 0; round < 50; round += 1) expect(await client.ask("SELECT 1")).toBe("1");
          // The pool may be renewed meanwhile, and a new connection needs the settings once.
          expect(restorations(primary) - before).toBeLessThan(5);
        });
        await run(life, "ALTER ROLE app RESET log_statement");
        await life.command("pooler", "set", "--pool-size", "20");
      },
    );

    part(
      "settings of roles and databases reach busy pools, and no client notices a renewal",
      async (life) => {
        await unnoticed(life, async () => {
          await run(life, "ALTER ROLE app SET timezone = 'Asia/Tokyo'");
          for (const login of [{}, READERS]) await untilAnswers(life, "SHOW timezone", "Asia/Tokyo", login);
          await run(life, "ALTER DATABASE orders SET work_mem = '5MB'");
          for (const login of [{}, READERS]) await untilAnswers(life, "SHOW work_mem", "5MB", login);
          await run(life, "ALTER ROLE app RESET timezone");
          await life.command("config", "set", "timezone=Europe/Oslo");
          await untilAnswers(life, "SHOW timezone", "Europe/Oslo");
          for (let round = 0; round < 5; round += 1) await life.command("pooler", "reconnect");
        });
      },
    );

    part(
      "a client's search_path outlasts its transaction only from PgBouncer 1.26 and PostgreSQL 18 on",
      async (life) => {
        const isTaken = pgBouncerMinor() >= 26;
        const isKept = isTaken && Number(await ask(life, "SHOW server_version_num")) >= 180_000;
        expect(await ask(life, "SHOW search_path", { more: "options=-csearch_path=given" })).toContain(
          isTaken ? "given" : "unsupported startup parameter",
        );
        await withClient(life, APP.database, async (client) => {
          await client.ask("SET search_path = mine");
          expect((await client.ask("SHOW search_path")) === "mine").toBe(isKept);
          expect(await ask(life, "SHOW search_path")).not.toBe("mine");
          // A dump begins with this statement.
          await client.ask("SELECT set_config('search_path', '', false)");
          const isAlive = (await client.ask("SELECT 'alive'")) === "alive";
          expect([isAlive, client.hasEnded]).toEqual([!isKept, isKept]);
        });
      },
    );

    part("a name that goes to another role does not get the connections of the first", async (life) => {
      const bob = { user: "bob", password: "one" };
      await withClient(life, APP.database, async () => {
        for (const time of [1, 2])
          expect(`${time} ${await ask(life, "SELECT current_user", bob)}`).toBe(`${time} team`);
        await run(life, "ALTER ROLE bob RESET role");
        await untilAnswers(life, "SELECT current_user", "bob", bob);
        await run(life, "ALTER ROLE bob RENAME TO former; CREATE ROLE bob LOGIN PASSWORD 'two'");
        await untilAnswers(life, "SELECT current_user", "bob", {
          ...bob,
          password: "two",
        });
      });
    });

    part("a database without clients is copied, renamed and dropped with SQL", async (life) => {
      const primary = await life.primary();
      const changes = [
        ["brief", `CREATE DATABASE "it's a copy" TEMPLATE brief`],
        ["it's a copy", `ALTER DATABASE "it's a copy" RENAME TO "${"Long".repeat(15)}er"`],
        [`${"Long".repeat(15)}er`, `DROP DATABASE "${"Long".repeat(15)}er"`],
      ] as const;
      await run(life, "CREATE DATABASE brief");
      for (const [database, change] of changes) {
        // The first connections of a new name are renewed anyway.
        await untilAnswers(life, "SELECT 1 FROM pg_sleep(3.5)", "1", { database });
        await untilAnswers(life, "SELECT 1", "1", { database });
        await life.until(change, async () => (await life.sql(primary, change)) === "");
      }
    });

    part("a role that loses CONNECT loses its clients of that database only", async (life) => {
      await untilAnswers(life, "SELECT 1", "1", { database: "brief_ro" });
      await withClient(life, APP.database, (other) =>
        withClient(life, "brief", (writer) =>
          withClient(life, "brief_ro", async (reader) => {
            await run(life, "REVOKE CONNECT ON DATABASE brief FROM PUBLIC");
            await life.until("they are cut off", async () => writer.hasEnded && reader.hasEnded);
            expect(other.hasEnded).toBe(false);
          }),
        ),
      );
    });

    part("role disconnect ends pooled clients and direct sessions, and is recorded", async (life) => {
      const direct = life.cluster.members.map(
        (member) => new OpenSession({ ...member, poolerPort: member.postgresPort }),
      );
      const sessions = [...direct, ...life.cluster.members.map((member) => new OpenSession(member))];
      for (const session of sessions) expect(await session.ask("SELECT 1")).toBe("1");
      const { poolers, servers } = JSON.parse(
        await life.command("role", "disconnect", "app", "--output", "json"),
      );
      expect(poolers).toMatchObject(Array(3).fill({ ended: 1, left: 0, problem: null }));
      expect(servers).toMatchObject(Array(3).fill({ left: 0, problem: null }));
      await life.until("all have ended", async () => sessions.every(({ hasEnded }) => hasEnded));
      for (const session of sessions) await session.end();
      expect(JSON.stringify(await life.trail(await life.primary()))).toContain(
        "/v1/access/roles/app/disconnect",
      );
      expect((await life.ask(m2(life), "role", "disconnect", "it's nobody")).stderr).toContain(
        wording("connection-routes-there-is-no-role"),
      );
    });

    part("role disconnect leaves a dropped role no pooled client and no server connection", async (life) => {
      await run(life, `CREATE ROLE leaver LOGIN PASSWORD '${APP.password}'`);
      const client = new OpenSession(m2(life), APP.database, "leaver");
      const pid = await client.begin();
      const count = `SELECT count(*) FROM pg_stat_activity WHERE pid = ${pid}`;
      expect(await life.sql(await life.primary(), count)).toBe("1");
      await life.command("role", "drop", "leaver");
      await life.command("role", "disconnect", "leaver");
      expect(await life.sql(await life.primary(), count)).toBe("0");
      await life.until("the client is cut off", async () => client.hasEnded);
      await client.end();
    });

    part("readers on the primary stay read-only in both modes, or are kept from it", async (life) => {
      const where = "SELECT pg_is_in_recovery(), current_setting('transaction_read_only')";
      const balance = async (option: string) => {
        for (const { name } of await life.standbys()) await life.command("member", "set", name, option);
      };
      await balance("--load-balance=no");
      await untilAnswers(life, where, "f|on", READERS);
      for (const mode of ["session", "transaction"]) {
        await life.command("pooler", "set", "--mode", mode, "--yes");
        await ask(life, "SET default_transaction_read_only = off", READERS);
        expect(await ask(life, where, READERS)).toBe("f|on");
        expect(await ask(life, where)).toBe("f|off");
      }
      await withClient(life, READERS.database, async (reader) => {
        await life.command("pooler", "set", "--read-fallback", "none", "--yes");
        await life.until("the reader is cut off", async () => reader.hasEnded);
      });
      expect(await ask(life, where, READERS)).toContain("login rejected");
      expect(await ask(life, where)).toBe("f|off");
      await balance("--load-balance=yes");
      await untilAnswers(life, where, "t|on", READERS);
    });
  },
  whyNoPgBouncer(),
);
