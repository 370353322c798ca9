/** A cluster of an earlier release, filled by that release's own command line with as much as the release knows. */
import { expect } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { LocalCluster, MemberHost } from "../../../src/demo/local-cluster.ts";
import { archiveOf, makeOwned, withBackupDirectory } from "../backup/backup-tools.ts";
import { keyFileOf } from "../backup/lost-hosts.ts";
import { type ClusterLife, makeCluster, newestPostgres, socketOf } from "../cluster-life.ts";
import { pgBouncerProgram } from "../pooler/pgbouncer.ts";
import { APP, untilPooled } from "../pooler/pooled-life.ts";
import { nextPort } from "../ports-in-turn.ts";
import { bareEnvironment } from "../tested-binary.ts";
import type { InstalledBinary } from "./installed-binary.ts";
import { releasedBinary } from "./released-binary.ts";
import { RELEASE_0_3_0, RELEASE_0_4_0, RELEASE_0_5_0, type Release } from "./releases.ts";
import { commandOf } from "./upgrade-steps.ts";

/** A database whose drop the old release has declared and carried out. */
export const DROPPED = "old_sales";

export const hasBackups = ({ featureLevel }: Release): boolean => featureLevel >= RELEASE_0_3_0.featureLevel;

/** The same release has brought the encrypted state in backups, and linked sites. */
export const hasPoolers = ({ featureLevel }: Release): boolean => featureLevel >= RELEASE_0_4_0.featureLevel;

/** Three members that start from `installed`, which becomes this release. */
export function makeOldCluster(
  release: Release,
  installed: InstalledBinary,
  hosts?: readonly MemberHost[],
): LocalCluster {
  installed.replace(releasedBinary(release));
  const cluster = makeCluster(3, newestPostgres(), hosts, installed.path);
  if (hasBackups(release)) withBackupDirectory(cluster);
  if (hasPoolers(release))
    for (const member of cluster.members) cluster.addPooler(member, nextPort(), pgBouncerProgram());
  return cluster;
}

/**
 * Gives a cluster that is up roles, databases, a dropped database, a rule, a parameter, and a backup.
 * @returns a token that it has created.
 */
export async function fillOldCluster(life: ClusterLife, release: Release): Promise<string> {
  const old = (...args: readonly string[]) => commandOf(release, life, ...args);
  await old("role", "set", APP.user, "--login");
  const socket = socketOf(await life.primary());
  const password = Bun.spawn(
    [releasedBinary(release), "role", "password", APP.user, "--stdin", "--socket", socket],
    { stdin: Buffer.from(APP.password), stdout: "ignore", stderr: "ignore", env: bareEnvironment() },
  );
  expect(await password.exited).toBe(0);
  await old("role", "set", "reader", "--member-of", "pg_read_all_data");
  for (const name of [APP.database, DROPPED]) await old("database", "set", name, "--owner", APP.user);
  await old("database", "drop", DROPPED);
  await old(
    "hba",
    "add",
    "host",
    APP.database,
    "reader",
    "10.0.0.0/24",
    "scram-sha-256",
    "--name",
    "reports",
  );
  await old("config", "set", "work_mem=7MB");
  const { token } = JSON.parse(
    await old("token", "create", "ann", "--scope", "operator", "--output", "json"),
  );
  if (hasPoolers(release)) {
    await old("pooler", "set", "--mode", "transaction");
    await untilPooled(life);
    await old("backup", "key", "create", keyFileOf(life));
  }
  if (hasBackups(release)) {
    const archive = makeOwned(archiveOf(life));
    if (release.featureLevel >= RELEASE_0_5_0.featureLevel)
      await old("backup", "set", "--archive-dir", archive, "--restart");
    else {
      const commands = [
        `archive_command=cp %p ${join(archive, "%f")}`,
        `restore_command=cp ${join(archive, "%f")} %p`,
      ];
      await old("config", "set", "archive_mode=on", ...commands, "--restart");
    }
    await life.untilWhole();
    await old("backup", "create");
  }
  return token;
}

/** What an old release has exported is still the whole spec: applying it would change nothing. */
export async function expectOldExportHolds(life: ClusterLife, exported: string): Promise<void> {
  const file = join(life.cluster.root, "spec.yaml");
  writeFileSync(file, exported);
  const tried = await life.command("apply", "-f", file, "--dry-run", "--output", "json");
  expect(JSON.parse(tried)).toMatchObject({ changes: [] });
}
