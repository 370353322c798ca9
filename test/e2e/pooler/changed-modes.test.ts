/** No client goes on in another mode with a session or prepared statements, and no other client is ended for it. */

import { expect } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import postgres from "postgres";
import { INI_FILE } from "../../../src/postgres/pooler/render-pooler.ts";
import { statePaths } from "../../../src/supervisor/state-directory.ts";
import { type ClusterLife, describeLife } from "../../support/cluster-life.ts";
import { whyNoPgBouncer } from "../../support/pooler/pgbouncer.ts";
import {
  APP,
  bringUpPooled,
  makePooledCluster,
  modeSeen,
  through,
} from "../../support/pooler/pooled-life.ts";

const m1 = (life: ClusterLife) => life.cluster.member("m1");
const set = (life: ClusterLife, ...words: readonly string[]) => life.command("pooler", "set", ...words);

/** One connection to the pooler of m1. */
function connect(life: ClusterLife, user: string, prepare = false) {
  const { host, poolerPort } = m1(life);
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

describeLife(
  "modes that change under a pooler's clients",
  () => makePooledCluster(2),
  (part) => {
    part("poolers begin with session pooling", async (life) => {
      await bringUpPooled(life, "modes", null);
      await life.sql(await life.primary(), `CREATE ROLE web LOGIN PASSWORD '${APP.password}'`);
      expect(await modeSeen(m1(life), "app")).toBe("session");
      expect(await life.command("status")).not.toContain("PDO");
    });

    part("a removed section, one without a mode, and an export of 0.8.0 do not end it", async (life) => {
      const file = join(life.cluster.root, "spec.yaml");
      const apply = (section: string) => {
        writeFileSync(file, `pooler: ${section}`);
        return life.ask(m1(life), "apply", "-f", file);
      };
      const client = connect(life, "app");
      await client.sql`SET work_mem = '7MB'`;
      for (const section of ["{ poolSize: 9 }", "null"])
        expect(await apply(section)).toMatchObject({ exitCode: 0 });
      const refused = await apply("{ mode: transaction, poolSize: 30, maxClients: 1000, pauseTimeout: 2s }");
      expect(refused).toMatchObject({ exitCode: 3, stderr: expect.stringContaining("isModeChosen: true") });
      // This command waits until the poolers have the spec.
      expect(await set(life, "--max-clients", "500")).toStartWith("session pooling · pool size 20 ");
      expect([...(await client.sql`SHOW work_mem`), client.hasEnded]).toEqual([{ work_mem: "7MB" }, false]);
      await client.sql.end();
    });

    part("a client beyond the budget gets an error, and the sessions stay", async (life) => {
      await set(life, "--reserve", "88");
      await life.until("the budget is 3", async () =>
        (await life.command("pooler", "show")).includes(" of 3 connections"),
      );
      // Idle connections from before would serve clients beyond that.
      await life.command("pooler", "reconnect");
      const sessions = [connect(life, "app"), connect(life, "app"), connect(life, "app")];
      for (const { sql } of sessions) await sql`SELECT 1`;
      const refused = await through(life, m1(life), "SELECT 1");
      expect(refused.stderr).toContain("query_wait_timeout");
      // PgBouncer's own limit is checked, because a busy machine stretches what a clock would measure.
      const ini = readFileSync(join(statePaths(m1(life).dataDirectory).poolerDirectory, INI_FILE), "utf8");
      expect(Number(/^query_wait_timeout = (\d+)$/m.exec(ini)?.[1])).toBeWithin(1, 30);
      expect(sessions.filter(({ hasEnded }) => hasEnded)).toEqual([]);
      await Promise.all(sessions.map(({ sql }) => sql.end()));
      await set(life, "--reserve", "default");
    });

    part("towards transaction pooling the role's sessions end, and those of others stay", async (life) => {
      const [moved, other] = [connect(life, "app"), connect(life, "web")];
      for (const { sql } of [moved, other]) await sql`SET work_mem = '7MB'`;
      await set(life, "--role", "app", "--mode", "transaction");
      await life.until("the session has ended", async () => moved.hasEnded);
      expect([...(await other.sql`SHOW work_mem`), other.hasEnded]).toEqual([{ work_mem: "7MB" }, false]);
      expect([await modeSeen(m1(life), "app"), await modeSeen(m1(life), "web")]).toEqual([
        "transaction",
        "session",
      ]);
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
        expect(await modeSeen(m1(life), "app")).toBe("session");
        await Promise.all([preparing.sql.end(), plain.sql.end()]);
      },
    );

    part("the cluster's mode moves all roles, whose statements work at once", async (life) => {
      await set(life, "--mode", "transaction");
      expect([await modeSeen(m1(life), "app"), await modeSeen(m1(life), "web")]).toEqual([
        "transaction",
        "transaction",
      ]);
    });
  },
  whyNoPgBouncer(),
);
