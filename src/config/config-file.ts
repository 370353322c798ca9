import { existsSync, statSync } from "node:fs";
import { err, ok, type Result } from "../base/result.ts";
import { readTextFile } from "../cli/client/read-text.ts";
import { keptName } from "../store/member-name.ts";
import {
  apiSocketPath,
  type Environment,
  type MemberConfig,
  parseMemberConfig,
  readDataDir,
} from "./config.ts";
import { hostFacts } from "./host-facts.ts";

/** Where a member's own file is looked for if nobody names one. */
export const USUAL_CONFIG = "/etc/guacamole/guacamole.toml";

/**
 * A member's own configuration, from its file and the environment. `configPath` null: none was named, and the usual one need
 * not be there.
 *
 * @returns everything that is wrong at once, one sentence each.
 */
export function loadMemberConfig(
  configPath: string | null,
  environment: Environment,
): Result<MemberConfig, readonly string[]> {
  const path = configPath ?? USUAL_CONFIG;
  const text = configPath !== null || existsSync(path) ? readTextFile(path) : ok("");
  if (!text.ok) return err([text.error]);
  const config = parseMemberConfig(text.value, environment, { ...hostFacts(), keptName });
  if (config.ok) return ok(withWarnings(config.value, path, text.value));
  // What is said of a line is said of this file; the rest may be of the environment.
  return err(config.error.map((each) => (each.startsWith("line ") ? `${path}: ${each}` : each)));
}

const READABLE_BY_ALL = 0o004;

/** Whoever reads the secret can become a member, and then has all data. */
function withWarnings(config: MemberConfig, path: string, text: string): MemberConfig {
  const { founding, warnings } = config;
  const isInFile = founding !== null && text.includes(founding.secret);
  if (!isInFile || (statSync(path).mode & READABLE_BY_ALL) === 0) return config;
  const warning = `every user of this host can read the cluster's secret in ${path}: run 'chmod o-r ${path}'`;
  return { ...config, warnings: [...warnings, warning] };
}

/**
 * The member's own directory. The rest of the file need not be valid.
 *
 * @param configPath null: the usual file, if it can be used. A recovery must not depend on it.
 */
export function dataDirIn(configPath: string | null, environment: Environment): Result<string, string> {
  if (configPath === null) {
    const usual = dataDirIn(USUAL_CONFIG, environment);
    return usual.ok ? usual : readDataDir("", environment);
  }
  const text = readTextFile(configPath);
  if (!text.ok) return text;
  const directory = readDataDir(text.value, environment);
  return directory.ok ? directory : err(`${configPath}: ${directory.error}`);
}

/** Of the API, where the member of this file has it. */
export function socketPathIn(configPath: string, environment: Environment): Result<string, string> {
  const directory = dataDirIn(configPath, environment);
  return directory.ok ? ok(apiSocketPath(directory.value)) : directory;
}
