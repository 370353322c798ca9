/** An application gets the same results through a pooler as on a direct connection. */
import { expect } from "bun:test";
import { APP } from "../application.ts";
import type { DefaultCluster } from "../default-cluster.ts";
import type { Laws } from "./law.ts";

const STATE = "SELECT current_user, current_schema, to_regclass('pg_temp.basket') IS NOT NULL";
const CHANGE_STATE = "CREATE TEMPORARY TABLE basket (); SET search_path = acme; SET ROLE tenant";
const TRY_LOCK = "SELECT pg_try_advisory_lock(1)";
const UNCHANGED = `${APP.user}|public|f`;

export async function untilPoolerServes(cluster: DefaultCluster): Promise<string> {
  let dsn = "";
  await cluster.story.until("a pooler serves the application", async () => {
    dsn = await cluster.dsn("--pooler");
    return (await cluster.application.attempt(dsn, "SELECT")).exitCode === 0;
  });
  return dsn;
}

export const pooledSessionLaws: Laws = (law) => {
  law("a pooled session keeps its state and its locks, and no other session gets them", async (cluster) => {
    const { application, story } = cluster;
    await cluster.administer(APP.database, `CREATE ROLE tenant ROLE ${APP.user}`);
    await cluster.administer(APP.database, "CREATE SCHEMA acme AUTHORIZATION tenant");
    const dsn = await untilPoolerServes(cluster);
    const [one, other] = [application.connect(dsn), application.connect(dsn)];

    expect(await one.ask(CHANGE_STATE)).toBe("");
    expect(await one.ask(TRY_LOCK)).toBe("t");
    expect(await other.ask(TRY_LOCK)).toBe("f");
    expect(await other.ask(STATE)).toBe(UNCHANGED);
    expect(await one.ask(STATE)).toBe("tenant|acme|t");

    // The next client of the pool gets this session's server connection.
    await one.close();
    await story.until("the lock has ended with its session", async () => (await other.ask(TRY_LOCK)) === "t");
    expect(await application.query(dsn, STATE)).toBe(UNCHANGED);
    await other.close();
  });
};
