/** No client goes on in another mode with a session or prepared statements, and no other client is ended for it. */

import { expect } from "bun:test";
import { appendFileSync } from "node:fs";
import postgres from "postgres";
import { type ClusterLife, describeLife } from "../../support/cluster-life.ts";
import { whyNoPgBouncer } from "../../support/pooler/pgbouncer.ts";
import { APP, bringUpPooled, makePooledCluster } from "../../support/pooler/pooled-life.ts";

const set = (life: ClusterLife, ...words: readonly string[]) => life.command("pooler", "set", ...words);

/** One connection to the pooler of m1. */
function connect(life: ClusterLife, user: string, prepare = false) {
  const { host, poolerPort } = life.cluster.member("m1");
  const place = {
    host: host.address,
    port: poolerPort ?? 0,
    ssl: "prefer",
    max: 1,
    fetch_types: false,
  } as const;
  const onclose = () => {
    client.hasEnded = true;
  };
  const client = { hasEnded: false, sql: postgres({ ...APP, ...place, user, prepare, onclose }) };
  return client;
}

/** PgBouncer renames prepared statements only in transaction pooling. */
async function modeSeen(life: ClusterLife, user: string): Promise<string> {
  const client = connect(life, user, true);
  await client.sql`SELECT ${1}::int`;
  const [row] =
    await client.sql`SELECT bool_or(name LIKE 'PGBOUNCER%') AS renamed FROM pg_prepared_statements`;
  await client.sql.end();
  return row?.["renamed"] === true ? "transaction" : "session";
}

function makeCluster() {
  const cluster = makePooledCluster(2);
  for (const { configPath } of cluster.members) appendFileSync(configPath, 'first-mode = "session"\n');
  return cluster;
}

describeLife(
  "modes that change under a pooler's clients",
  makeCluster,
  (part) => {
    part("the first poolers begin with the mode in their files", async (life) => {
      await bringUpPooled(life, "modes", null);
      await life.sql(await life.primary(), `CREATE ROLE web LOGIN PASSWORD '${APP.password}'`);
      expect(await modeSeen(life, "app")).toBe("session");
      expect(await life.command("status")).not.toContain("PDO");
    });

    part("towards transaction pooling the role's sessions end, and those of others stay", async (life) => {
      const [moved, other] = [connect(life, "app"), connect(life, "web")];
      for (const { sql } of [moved, other]) await sql`SET work_mem = '7MB'`;
      await set(life, "--role", "app", "--mode", "transaction");
      await life.until("the session has ended", async () => moved.hasEnded);
      expect([...(await other.sql`SHOW work_mem`), other.hasEnded]).toEqual([{ work_mem: "7MB" }, false]);
      expect([await modeSeen(life, "app"), await modeSeen(life, "web")]).toEqual(["transaction", "session"]);
      await Promise.all([moved.sql.end(), other.sql.end()]);
    });

    part(
      "PgBouncer forgets a mode that is taken back, and only clients with prepared statements end",
      async (life) => {
        const [preparing, plain] = [connect(life, "app", true), connect(life, "app")];
        for (const { sql } of [preparing, plain]) await sql`SELECT ${1}::int`;
        await set(life, "--role", "app", "--mode", "default");
        await life.until("the client with statements has ended", async () => preparing.hasEnded);
        expect([...(await plain.sql`SELECT 1 AS one`), plain.hasEnded]).toEqual([{ one: 1 }, false]);
        expect(await modeSeen(life, "app")).toBe("session");
        await Promise.all([preparing.sql.end(), plain.sql.end()]);
      },
    );

    part("the cluster's mode moves all roles, whose statements work at once", async (life) => {
      await set(life, "--mode", "transaction");
      expect([await modeSeen(life, "app"), await modeSeen(life, "web")]).toEqual([
        "transaction",
        "transaction",
      ]);
    });
  },
  whyNoPgBouncer(),
);
