/** The loss of hosts with all their disks, on one machine. */
import { expect } from "bun:test";
import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { NewClusterDocument } from "../../../src/api/backup/from-backup-documents.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import type { ClusterLife } from "../cluster-life.ts";

export const ROWS = "select coalesce(string_agg(entry::text, ',' order by entry), '') from ledger";

export const keyFileOf = ({ cluster }: ClusterLife) => join(cluster.root, "orders.key");

/** Only `guacamole.toml` is left. */
export async function wipe({ cluster }: ClusterLife, members: readonly LocalMember[]): Promise<void> {
  for (const member of members) await cluster.killEverything(member);
  for (const member of members) {
    rmSync(join(member.directory, "member"), { recursive: true, force: true });
    for (const place of [dirname(member.dataDirectory), member.socketDirectory])
      for (const name of readdirSync(place)) rmSync(join(place, name), { recursive: true });
  }
}

export function rename(member: LocalMember, name: string): void {
  const config = readFileSync(member.configPath, "utf8");
  writeFileSync(member.configPath, config.replace(/^name = .*/, `name = "${name}"`));
  Object.assign(member, { name });
}

/** Adds an entry to the ledger, and waits until the archive has it. @returns its WAL file. */
export async function writeArchived(life: ClusterLife): Promise<string> {
  const primary = await life.primary();
  expect(await life.sql(primary, "insert into ledger select count(*) + 1 from ledger")).toBe("");
  const wal = await life.sql(primary, "select pg_walfile_name(pg_switch_wal() - 1)");
  const done = `select count(*) from pg_ls_archive_statusdir() where name like '%.ready' and name <= '${wal}.ready'`;
  await life.until(`the archive has ${wal}`, async () => (await life.sql(primary, done)) === "0");
  return wal;
}

export function recoverOn(life: ClusterLife, member: LocalMember, ...args: readonly string[]) {
  return life.ask(member, "recover", "from-backup", "--key", keyFileOf(life), ...args);
}

/** It must succeed. */
export async function recovered(life: ClusterLife, member: LocalMember, ...args: readonly string[]) {
  const { exitCode, stdout, stderr } = await recoverOn(life, member, ...args, "-o", "json");
  expect({ exitCode, stderr: exitCode === 0 ? "" : stderr }).toEqual({ exitCode: 0, stderr: "" });
  return JSON.parse(stdout) as NewClusterDocument & { readonly joinCommands: readonly string[] };
}

/** It must fail, and leave the host without a cluster and without data. @returns what it said. */
export async function refused(life: ClusterLife, member: LocalMember, ...args: readonly string[]) {
  const { exitCode, stderr } = await recoverOn(life, member, ...args);
  expect({ exitCode, stderr }).toEqual({ exitCode: 5, stderr });
  expect(await life.cluster.cluster(member)).toBeNull();
  expect(readdirSync(dirname(member.dataDirectory))).toEqual(["data.guacamole"]);
  return stderr;
}
