import { existsSync, statSync } from "node:fs";
import { join } from "node:path";
import { err, ok, type Result } from "../base/result.ts";
import { readTextFile } from "../disk/text-file.ts";
import { type Environment, parseToml } from "./config.ts";

interface ClustersFile {
  readonly path: string;
  /** The file's content: one table for each cluster. */
  readonly clusters: Readonly<Record<string, unknown>>;
}

const GROUP_AND_OTHER_BITS = 0o077;

/** Reads the user's `clusters.toml`, which names clusters and may hold their tokens. */
export function readClusters(environment: Environment): Result<ClustersFile, string> {
  const path = clustersFilePath(environment);
  if (!existsSync(path)) return err(`${path} does not exist. Create it, with a section for each cluster`);
  if ((statSync(path).mode & GROUP_AND_OTHER_BITS) !== 0)
    return err(`${path} can be read by other users of this host, and may hold tokens: chmod 600 ${path}`);
  const text = readTextFile(path);
  if (!text.ok) return text;
  const clusters = parseToml(text.value);
  return clusters.ok ? ok({ path, clusters: clusters.value }) : err(`${path}: ${clusters.error}`);
}

function clustersFilePath({
  GUACAMOLE_CLUSTERS: explicitPath,
  XDG_CONFIG_HOME: configHome,
  HOME: home,
}: Environment): string {
  if (explicitPath !== undefined && explicitPath !== "") return explicitPath;
  const directory =
    configHome === undefined || configHome === "" ? join(home ?? "/root", ".config") : configHome;
  return join(directory, "guacamole", "clusters.toml");
}
