import { existsSync, statSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { err, ok, type Result } from "../base/result.ts";
import { readTextFile } from "../disk/text-file.ts";
import { readRecordedName } from "../store/member-name.ts";
import {
  apiSocketPath,
  type Environment,
  type MemberConfig,
  parseMemberConfig,
  readDataDir,
} from "./config.ts";
import { hostFacts } from "./host-facts.ts";
import { PLACEHOLDER, PLACEHOLDER_SECRET_PROBLEM } from "./placeholder.ts";

/** The member's configuration file if none is specified. */
export const DEFAULT_CONFIG_PATH = "/etc/guacamole/guacamole.toml";
/** Each `NAME.toml` in this directory configures the unit `guacamole@NAME`. */
export const CLUSTERS_DIRECTORY = "/etc/guacamole/clusters";

/** Returns the NAME of the unit `guacamole@NAME` that reads this file, or null if none does. */
export function instanceOf(configPath: string | null): string | null {
  return (
    new RegExp(`^${CLUSTERS_DIRECTORY}/(\\w[\\w.-]*)\\.toml$`).exec(resolve(configPath ?? "/"))?.[1] ?? null
  );
}

/**
 * Loads a member's configuration from its file and the environment. If `configPath` is null, the default file
 * is read, which need not exist.
 *
 * @returns the configuration, or all errors at once, one sentence each.
 */
export function loadMemberConfig(
  configPath: string | null,
  environment: Environment,
): Result<MemberConfig, readonly string[]> {
  const path = configPath ?? DEFAULT_CONFIG_PATH;
  const text = configPath !== null || existsSync(path) ? readTextFile(path) : ok("");
  if (!text.ok) return err([text.error]);
  const facts = { ...hostFacts(), readRecordedName, instance: instanceOf(path) };
  const config = parseMemberConfig(text.value, environment, facts);
  if (config.ok) return ok(withWarnings(config.value, path, text.value));
  // The file seems to be missing if its directory is closed, as that of an Apache Guacamole may be.
  const directory = dirname(path);
  if (existsSync(directory) && statSync(directory).isDirectory() && !existsSync(`${directory}/.`))
    return err([
      `${path} cannot be read, because this user cannot enter its directory: for the user postgres, run 'setfacl -m u:postgres:x ${directory}'`,
    ]);
  // An error that names a line is about the file, so it gets the file's path. Other errors may be about
  // environment variables.
  return err(config.error.map((each) => (each.startsWith("line ") ? `${path}: ${each}` : each)));
}

const READABLE_BY_ALL = 0o004;

/**
 * Adds a warning if the cluster's secret is public, or every user of this host can read it in the file. Anyone
 * who knows the secret and answers at a listed address can become a member, and then has all data.
 */
function withWarnings(config: MemberConfig, path: string, text: string): MemberConfig {
  const { founding } = config;
  const warnings = [...config.warnings];
  if (founding?.secret === PLACEHOLDER)
    warnings.push(
      `${PLACEHOLDER_SECRET_PROBLEM}. PostgreSQL keeps running. If the cluster exists, look for strangers in 'guacamole member list'`,
    );
  const isSecretInFile = founding !== null && text.includes(founding.secret);
  if (isSecretInFile && (statSync(path).mode & READABLE_BY_ALL) !== 0)
    warnings.push(
      `every user of this host can read the cluster's secret in ${path}: run 'chmod o-r ${path}'`,
    );
  return { ...config, warnings };
}

/**
 * Reads the member's `data-dir` from a configuration file. The file's other keys need not be valid.
 *
 * @param configPath if null, the default file is read, and ignored if it is unusable, because a recovery must
 * not depend on that file.
 */
export function dataDirIn(configPath: string | null, environment: Environment): Result<string, string> {
  if (configPath === null) {
    const fromDefaultFile = dataDirIn(DEFAULT_CONFIG_PATH, environment);
    return fromDefaultFile.ok ? fromDefaultFile : readDataDir("", environment);
  }
  const text = readTextFile(configPath);
  if (!text.ok) return text;
  const directory = readDataDir(text.value, environment, instanceOf(configPath));
  return directory.ok ? directory : err(`${configPath}: ${directory.error}`);
}

/** Returns the path of the API's Unix socket of the member that this file configures. */
export function socketPathIn(configPath: string, environment: Environment): Result<string, string> {
  const directory = dataDirIn(configPath, environment);
  return directory.ok ? ok(apiSocketPath(directory.value)) : directory;
}
