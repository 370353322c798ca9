/** Servers that run before guacamole comes, with their configuration in the data directory, as on Red Hat. */
import { appendFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { ExistingServerDocument } from "../../../src/api/adopt/existing-server-documents.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { postgresUser } from "../../../src/demo/postgres-user.ts";
import type { ClusterLife } from "../cluster-life.ts";
import { bareEnvironment, type Run } from "../tested-binary.ts";

/** A program of the cluster's PostgreSQL, or any by its path, as PostgreSQL's system user beside a member's data. */
export function tryAsPostgres(
  life: ClusterLife,
  member: LocalMember,
  program: string,
  ...args: readonly string[]
): Run {
  const { uid, gid } = postgresUser();
  const run = Bun.spawnSync([program.startsWith("/") ? program : join(life.binDirectory, program), ...args], {
    ...(process.getuid?.() === 0 ? { uid, gid } : {}),
    cwd: dirname(member.dataDirectory),
    env: { ...bareEnvironment(), LC_ALL: "C", PGUSER: "postgres" },
  });
  // A program that a signal has ended has no exit code, and has failed.
  return { exitCode: run.exitCode ?? 1, stdout: run.stdout.toString(), stderr: run.stderr.toString() };
}

/** The same, and it must succeed. @returns what it printed. */
export function asPostgres(...what: Parameters<typeof tryAsPostgres>): string {
  const { exitCode, stdout, stderr } = tryAsPostgres(...what);
  if (exitCode !== 0) throw new Error(`${what.slice(2).join(" ")} failed: ${stderr}${stdout}`);
  return stdout.trim();
}

export const formerLogOf = ({ dataDirectory }: LocalMember) => `${dataDirectory}.log`;

/** The arguments of `pg_ctl` that start a server as its service did. */
export const formerStartOf = (member: LocalMember) =>
  ["-D", member.dataDirectory, "-w", "-l", formerLogOf(member), "start"] as const;

/** On the member's port and socket. Its data directory has data. */
export function startFormerServer(
  life: ClusterLife,
  member: LocalMember,
  ...settings: readonly string[]
): void {
  const own = [`port = ${member.postgresPort}`, `unix_socket_directories = '${member.socketDirectory}'`];
  appendFileSync(join(member.dataDirectory, "postgresql.conf"), `${[...own, ...settings].join("\n")}\n`);
  asPostgres(life, member, "pg_ctl", ...formerStartOf(member));
}

export function startFormerPrimary(
  life: ClusterLife,
  member: LocalMember,
  ...settings: readonly string[]
): void {
  asPostgres(
    life,
    member,
    "initdb",
    "-D",
    member.dataDirectory,
    "-U",
    "postgres",
    "--auth=trust",
    "--no-sync",
  );
  startFormerServer(life, member, ...settings);
}

/** The options of a client for a member's server. */
export const socketOptionsOf = ({ socketDirectory, postgresPort }: LocalMember) =>
  ["-h", socketDirectory, "-p", String(postgresPort)] as const;

/** Once all other members have said what is on their hosts. */
export async function planOf(life: ClusterLife, member: LocalMember): Promise<ExistingServerDocument> {
  const look = async (): Promise<ExistingServerDocument> =>
    JSON.parse(
      (
        await life.ask(
          member,
          "adopt",
          member.name,
          "--durability",
          "quorum",
          "--dry-run",
          "--output",
          "json",
        )
      ).stdout,
    );
  const others = life.cluster.members.length - 1;
  await life.until(
    "the members have said what is there",
    async () => (await look()).others.length === others,
  );
  return look();
}
