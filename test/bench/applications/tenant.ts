/** The role and the database of the applications, as the quick start has them. */
import type postgres from "postgres";
import { ORDERS_TABLE } from "../../support/applications/application.ts";
import { bareEnvironment, testedBinary } from "../../support/tested-binary.ts";
import type { RivalServer } from "../failover/rival.ts";
import { connect, superuser } from "../failover/writers.ts";

export const TENANT = { user: "app", database: "orders" } as const;

/** Runs the quick start's commands against the member of `configPath`. */
export async function createTenant(configPath: string, password: string): Promise<void> {
  for (const words of [
    ["role", "set", TENANT.user, "--login"],
    ["role", "password", TENANT.user, "--stdin"],
    ["database", "set", TENANT.database, "--owner", TENANT.user],
  ]) {
    const child = Bun.spawn([testedBinary(), ...words, "--config", configPath], {
      env: bareEnvironment(),
      stdio: [Buffer.from(`${password}\n`), "ignore", "pipe"],
    });
    const stderr = await child.stderr.text();
    if ((await child.exited) !== 0) throw new Error(`guacamole ${words.join(" ")}: ${stderr}`);
  }
}

/** Does the same for a peer, which has no such commands. The password needs no quoting. */
export async function createTenantWithSql(primary: RivalServer, password: string): Promise<void> {
  const sql = superuser(primary);
  try {
    await sql.unsafe(`CREATE ROLE ${TENANT.user} LOGIN PASSWORD '${password}'`);
    await sql.unsafe(`CREATE DATABASE ${TENANT.database} OWNER ${TENANT.user}`);
  } finally {
    await sql.end({ timeout: 1 });
  }
}

export function connectAsTenant(server: RivalServer, password: string): postgres.Sql {
  return connect(server, password, { username: TENANT.user, database: TENANT.database });
}

export async function createOrders(primary: RivalServer, password: string): Promise<void> {
  const sql = connectAsTenant(primary, password);
  await sql.unsafe(ORDERS_TABLE).finally(() => sql.end({ timeout: 1 }));
}
