/** A cluster with a real PgBouncer on each host. */
import { join } from "node:path";
import postgres from "postgres";
import type { PoolMode } from "../../../src/cluster/pooler/pooler-spec.ts";
import type { LocalCluster, LocalMember, MemberHost } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, makeCluster, newestPostgres } from "../cluster-life.ts";
import { nextPort } from "../ports-in-turn.ts";
import { bareEnvironment, type Run } from "../tested-binary.ts";
import { pgBouncerProgram } from "./pgbouncer.ts";

export const APP = { user: "app", password: "app-secret-1", database: "orders" } as const;

export function makePooledCluster(size = 3, hosts?: readonly MemberHost[]): LocalCluster {
  const cluster = makeCluster(size, newestPostgres(), hosts);
  for (const member of cluster.members) cluster.addPooler(member, nextPort(), pgBouncerProgram());
  return cluster;
}

export interface Login {
  readonly user?: string;
  readonly password?: string;
  readonly database?: string;
  /** More of libpq's keywords. */
  readonly more?: string;
}

export function conninfoOf(member: LocalMember, login: Login = {}): string {
  const { user, password, database, more = "" } = { ...APP, ...login };
  const quoted = (text: string) => `'${text.replace(/['\\]/g, "\\$&")}'`;
  const place = `host=${member.host.address} port=${member.poolerPort}`;
  return `${place} user=${quoted(user)} password=${quoted(password)} dbname=${quoted(database)} ${more}`;
}

/** SQL through a member's pooler. */
export async function through(
  life: ClusterLife,
  member: LocalMember,
  sql: string,
  login?: Login,
): Promise<Run> {
  const run = Bun.spawn([join(life.binDirectory, "psql"), "-XAtqwc", sql, conninfoOf(member, login)], {
    env: bareEnvironment(),
    stdout: "pipe",
    stderr: "pipe",
  });
  const [exitCode, stdout, stderr] = await Promise.all([run.exited, run.stdout.text(), run.stderr.text()]);
  return { exitCode, stdout: stdout.trim(), stderr };
}

/** Each pooler leads `APP` to the primary, and under the second name to a standby. */
export async function untilPooled(life: ClusterLife, members = life.cluster.members): Promise<void> {
  for (const member of members)
    await life.until(`the pooler of ${member.name} serves`, async () => {
      const answers = [APP.database, `${APP.database}_ro`].map((database) =>
        through(life, member, "SELECT pg_is_in_recovery()", { database }),
      );
      return (await Promise.all(answers)).map(({ stdout }) => stdout).join() === "f,t";
    });
}

/** PgBouncer renames prepared statements only in transaction pooling. */
export async function modeSeen(
  { host, poolerPort }: LocalMember,
  user: string = APP.user,
): Promise<PoolMode> {
  const place = {
    host: host.address,
    port: poolerPort ?? 0,
    ssl: "prefer",
    max: 1,
    fetch_types: false,
  } as const;
  const sql = postgres({ ...APP, ...place, user, prepare: true });
  await sql`SELECT ${1}::int`;
  const [row] = await sql`SELECT bool_or(name LIKE 'PGBOUNCER%') AS renamed FROM pg_prepared_statements`;
  await sql.end();
  return row?.["renamed"] === true ? "transaction" : "session";
}

/** From nothing to poolers that serve `APP`. @param mode null: nobody chooses one. */
export async function bringUpPooled(
  life: ClusterLife,
  name = "pooled",
  mode: PoolMode | null = "transaction",
): Promise<void> {
  await life.bringUp(name);
  if (mode !== null) await life.command("pooler", "set", "--mode", mode, "--no-wait");
  const primary = await life.primary();
  await life.sql(primary, `CREATE ROLE ${APP.user} LOGIN PASSWORD '${APP.password}'`);
  await life.sql(primary, `CREATE DATABASE ${APP.database} OWNER ${APP.user}`);
  await untilPooled(life);
}
