/** The fixture `stopped-cluster.tar.zst` of each release: what a real cluster of three had stored when it was killed. */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ClusterState } from "../../../src/cluster/state.ts";
import { openStateFile } from "../../../src/recovery/open-state-file.ts";
import { fixturePathOf } from "./fixtures.ts";
import { LAST_RELEASE, type Release } from "./releases.ts";

const ARCHIVE = "stopped-cluster.tar.zst";

/**
 * The members' directories. `ahead` was the Raft leader, and its log ends in commands that nobody has committed or applied. `even` has
 * every committed entry, and `behind` was killed earlier.
 */
export const STORES = ["ahead", "even", "behind"] as const;

export const FILES = {
  /** Of `guacamole backup-state`. From 0.9.0 on it is encrypted. */
  state: "orders.state",
  /** The encrypted state in a backup, and its key. Releases before 0.4.0 have neither. */
  sealed: "guacamole-state.jwe",
  key: "orders.key",
  exported: "spec.yaml",
} as const;

/** The fixture with the `Outcomes`. */
export const OUTCOMES = `stopped-cluster-raised-by-${LAST_RELEASE.version}.json.zst`;

/** What the previous release makes of the files, once it has raised the feature level to its own. */
export interface Outcomes {
  /** The states after these stores' whole logs. */
  readonly ahead: ClusterState;
  readonly even: ClusterState;
  readonly stateFile: ClusterState;
  readonly sealed?: ClusterState;
  readonly exported: string;
}

export const hasStoppedCluster = (release: Release): boolean => existsSync(fixturePathOf(release, ARCHIVE));

export function packStoppedCluster(release: Release, folder: string): void {
  const archive = tar(["-c", "--sort=name", "--numeric-owner", "--owner=0", "--group=0", "-C", folder, "."]);
  writeFileSync(fixturePathOf(release, ARCHIVE), Bun.zstdCompressSync(archive, { level: 19 }));
}

/** @param folder an empty directory. */
export function unpackStoppedCluster(release: Release, folder: string): void {
  const archive = Bun.zstdDecompressSync(readFileSync(fixturePathOf(release, ARCHIVE)));
  tar(["-x", "--no-same-owner", "--touch", "-C", folder], archive);
}

/** The secret key of the cluster's backups, if it had one. */
export function secretKeysIn(folder: string): readonly string[] {
  const path = join(folder, FILES.key);
  return existsSync(path)
    ? readFileSync(path, "utf8")
        .split("\n")
        .filter((line) => /^[^#\s]/.test(line))
    : [];
}

/** Returns the snapshot in one of the state files, which is decrypted if necessary. */
export async function snapshotIn(folder: string, name: string): Promise<Uint8Array> {
  const opened = await openStateFile(join(folder, name), secretKeysIn(folder));
  if (!opened.ok) throw new Error(opened.error);
  return opened.value;
}

/** The hash of each regular file below a directory, by its path. */
export function hashesOfFiles(directory: string): Readonly<Record<string, string>> {
  const paths = [...new Bun.Glob("**").scanSync({ cwd: directory, dot: true })];
  return Object.fromEntries(
    paths.map((path) => [path, Bun.SHA256.hash(readFileSync(join(directory, path)), "hex")]),
  );
}

function tar(args: readonly string[], input?: Uint8Array): Uint8Array {
  const done = Bun.spawnSync(["tar", ...args], { stdin: input ?? "ignore" });
  if (done.exitCode !== 0) throw new Error(`tar ${args.join(" ")}: ${done.stderr}`);
  return done.stdout;
}
