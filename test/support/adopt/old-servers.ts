/** Servers that run on the members' hosts before guacamole does, with their configuration outside the data directory as on Debian. */
import { appendFileSync, cpSync, mkdirSync, renameSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { postgresUser } from "../../../src/demo/postgres-user.ts";
import type { ClusterLife } from "../cluster-life.ts";
import { bareEnvironment } from "../tested-binary.ts";

/** As the system user of the members' PostgreSQL. @returns what it printed. @throws {Error} if it fails. */
export function runAs(life: ClusterLife, program: string, ...args: readonly string[]): string {
  const { uid, gid } = postgresUser();
  const identity = process.getuid?.() === 0 ? { uid, gid } : {};
  const run = Bun.spawnSync([join(life.binDirectory, program), ...args], {
    ...identity,
    cwd: "/",
    env: { ...bareEnvironment(), LC_ALL: "C" },
  });
  if (!run.success) throw new Error(`${program} failed: ${run.stderr.toString()}${run.stdout.toString()}`);
  return run.stdout.toString().trim();
}

export const configDirectoryOf = (member: LocalMember) => join(dirname(member.dataDirectory), "etc");

export interface OldServer {
  readonly initdbOptions?: readonly string[];
  /** Lines of its postgresql.conf. */
  readonly settings?: readonly string[];
  /** Of its command line. */
  readonly options?: string;
}

export function startOldPrimary(
  life: ClusterLife,
  member: LocalMember,
  rules: string,
  old: OldServer = {},
): void {
  const { dataDirectory } = member;
  const etc = configDirectoryOf(member);
  mkdirSync(etc, { recursive: true });
  const options = ["--auth=trust", "--no-instructions", ...(old.initdbOptions ?? [])];
  runAs(life, "initdb", "-N", "-D", dataDirectory, "-U", "postgres", ...options);
  for (const name of ["postgresql.conf", "pg_hba.conf", "pg_ident.conf"])
    renameSync(join(dataDirectory, name), join(etc, name));
  writeFileSync(join(etc, "pg_hba.conf"), rules);
  start(life, member, old);
}

/** Made by hand, as the manual of PostgreSQL says, with a copy of the primary's files. */
export function startOldStandby(
  life: ClusterLife,
  primary: LocalMember,
  standby: LocalMember,
  old: OldServer & { readonly slot?: string } = {},
): void {
  const from = ["-h", "127.0.0.1", "-p", String(primary.postgresPort), "-U", "postgres"];
  const slot = old.slot === undefined ? [] : ["-C", "-S", old.slot];
  runAs(life, "pg_basebackup", "-N", "-R", "-D", standby.dataDirectory, "-c", "fast", ...from, ...slot);
  cpSync(configDirectoryOf(primary), configDirectoryOf(standby), { recursive: true });
  start(life, standby, old);
}

function start(life: ClusterLife, member: LocalMember, { settings = [], options = "" }: OldServer): void {
  const { dataDirectory, postgresPort, socketDirectory } = member;
  const etc = configDirectoryOf(member);
  const places = [
    `data_directory = '${dataDirectory}'`,
    `hba_file = '${etc}/pg_hba.conf'`,
    `ident_file = '${etc}/pg_ident.conf'`,
    `unix_socket_directories = '${socketDirectory}'`,
    `port = ${postgresPort}`,
  ];
  appendFileSync(join(etc, "postgresql.conf"), `${[...places, ...settings].join("\n")}\n`);
  const { uid, gid } = postgresUser();
  Bun.spawnSync(["chown", "-R", `${uid}:${gid}`, etc]);
  const all = `-c config_file=${etc}/postgresql.conf ${options}`;
  runAs(life, "pg_ctl", "-D", dataDirectory, "-w", "-l", join(etc, "log"), "-o", all, "start");
}
