/** A client stays only as long as its database and its login are the ones that it came for. */

import { expect } from "bun:test";
import { chmodSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type ClusterLife, describeLife, stateDirectoryOf } from "../../support/cluster-life.ts";
import { OpenSession } from "../../support/pooler/open-session.ts";
import { whyNoPgBouncer } from "../../support/pooler/pgbouncer.ts";
import { APP, bringUpPooled, makePooledCluster, through } from "../../support/pooler/pooled-life.ts";
import { wording } from "../../support/wording/wording.ts";

const m2 = (life: ClusterLife) => life.cluster.member("m2");
const WHERE = "SELECT current_database() || ' ' || current_setting('transaction_read_only')";

async function run(life: ClusterLife, ...statements: readonly string[]): Promise<void> {
  for (const sql of statements) expect(await life.sql(await life.primary(), sql)).toBe("");
}

function untilLeads(life: ClusterLife, database: string, answer: string): Promise<void> {
  return life.until(`${database} leads to ${answer}`, async () => {
    return (await through(life, m2(life), WHERE, { database })).stdout === answer;
  });
}

/** A client of that name is connected, and is cut off after the change. */
async function cutsOff(life: ClusterLife, database: string, change: string): Promise<void> {
  const session = new OpenSession(m2(life), database);
  expect(await session.ask("SELECT pg_sleep(2.5)::text || 'in'")).toBe("in");
  await run(life, change);
  await life.until(`the client of ${database} is cut off`, async () => session.hasEnded);
  await session.end();
}

describeLife(
  "names and logins that change under a pooler",
  () => makePooledCluster(),
  (part) => {
    part("readers follow two databases that change places", async (life) => {
      await bringUpPooled(life);
      await run(life, "CREATE DATABASE shop", "CREATE DATABASE shop_new");
      await untilLeads(life, "shop_ro", "shop on");
      const swap = "ALTER DATABASE shop RENAME TO shop_old; ALTER DATABASE shop_new RENAME TO shop";
      await cutsOff(life, "shop_ro", swap);
      await untilLeads(life, "shop_ro", "shop on");
    });

    part(
      "a database that is called like a readers' name never turns into it under its clients",
      async (life) => {
        await cutsOff(life, "shop_ro", "CREATE DATABASE shop_ro");
        await untilLeads(life, "shop_ro", "shop_ro off");
        await cutsOff(life, "shop_ro", "ALTER DATABASE shop_ro ALLOW_CONNECTIONS false");
        expect((await through(life, m2(life), WHERE, { database: "shop_ro" })).stdout).toBe("");
        await run(life, "ALTER DATABASE shop_ro ALLOW_CONNECTIONS true");
        await untilLeads(life, "shop_ro", "shop_ro off");
        await cutsOff(life, "shop_ro", "DROP DATABASE shop_ro WITH (FORCE)");
        await untilLeads(life, "shop_ro", "shop on");
      },
    );

    part(
      "a lock puts out the clients of a role; a new password and a new database of the name do not",
      async (life) => {
        await cutsOff(life, APP.database, "ALTER ROLE app NOLOGIN");
        await run(life, "ALTER ROLE app LOGIN", "DROP DATABASE shop WITH (FORCE)", "CREATE DATABASE shop");
        await untilLeads(life, "shop", "shop off");
        const session = new OpenSession(m2(life), "shop");
        const pid = await session.begin();
        await run(life, "ALTER ROLE app PASSWORD 'another'");
        expect(await session.ask("SELECT pg_backend_pid() FROM pg_sleep(3.5)")).toBe(String(pid));
        await session.end();
      },
    );

    part("rules are in force only when the poolers have them", async (life) => {
      const rules = join(stateDirectoryOf(m2(life)), "pooler", "hba.conf");
      const wanted = join(life.cluster.root, "wanted.conf");
      writeFileSync(wanted, "host all all 127.0.0.7/32 reject\nhost all all all scram-sha-256\n");
      const shown = async () => JSON.parse(await life.command("hba", "show", "--output", "json")).members[1];
      chmodSync(rules, 0o400);
      const set = life.ask(await life.primary(), "hba", "set", "--file", wanted, "--yes");
      await life.until("it is said", async () =>
        String((await shown()).problem).includes(wording("pooler-has-old-rules")),
      );
      chmodSync(rules, 0o600);
      await set;
      await life.until("they are in force", async () => (await shown()).state === "in-force");
    });

    part(
      "the pooler of a member that is removed while it is down admits nobody to the primary",
      async (life) => {
        const [m3, login] = [life.cluster.member("m3"), { password: "another" }];
        expect((await through(life, m3, "SELECT 1", login)).stdout).toBe("1");
        await life.cluster.killMemberProcess(m3);
        await life.command("member", "remove", "m3", "--yes");
        await life.until(
          "it refuses",
          async () => (await through(life, m3, "SELECT 1", login)).exitCode !== 0,
        );
        await life.until(
          "the others serve",
          async () => (await through(life, m2(life), "SELECT 1", login)).stdout === "1",
        );
      },
    );
  },
  whyNoPgBouncer(),
);
