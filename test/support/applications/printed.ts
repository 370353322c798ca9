/** What guacamole prints for an application's host: the connection settings of each stack, and HAProxy's configuration. */
import { writeFileSync } from "node:fs";
import { guacamole } from "../tested-binary.ts";
import type { Stack } from "./stacks.ts";

/** The options of `guacamole dsn` for each path from an application to the primary. */
export const PATHS = {
  direct: [],
  pooled: ["--pooler"],
  haproxy: ["--address", "127.0.0.1:5000"],
  "haproxy-pooled": ["--pooler", "--address", "127.0.0.1:6432"],
} as const;
export type Path = keyof typeof PATHS;

export const usesHaproxy = (path: Path): boolean => path.startsWith("haproxy");
export const usesPoolers = (path: Path): boolean => path.endsWith("pooled");

export interface Printed {
  readonly dsn: string;
  /** Empty if the driver needs none. */
  readonly options: string;
  readonly ca: string;
  /** What `dsn` said on stderr. */
  readonly notices: string;
}

export interface Asked {
  /** The configuration file of the member that is asked. */
  readonly configPath: string;
  readonly user: string;
  readonly database: string;
}

/** Null: `dsn` refuses this path for this driver, as a wrong usage. */
export async function printedFor({ format }: Stack, path: Path, asked: Asked): Promise<Printed | null> {
  const { configPath, user, database } = asked;
  const names = ["--format", format, "--user", user, "--database", database];
  const run = await guacamole("dsn", ...PATHS[path], ...names, "--output", "json", "--config", configPath);
  if (run.exitCode === 2 && run.stderr.includes("takes one host")) return null;
  if (run.exitCode !== 0) throw new Error(`guacamole dsn --format ${format}: ${run.stderr}`);
  const { dsn, options = "" } = JSON.parse(run.stdout) as { dsn: string; options?: string };
  const ca = options.includes("{ ca }") ? await succeed("certificates", "ca", "--config", configPath) : "";
  return { dsn, options, ca, notices: run.stderr };
}

/** Writes the output of `guacamole haproxy` to `file`. */
export async function writeHaproxyConfig(file: string, configPath: string): Promise<void> {
  writeFileSync(file, await succeed("haproxy", "--config", configPath));
}

async function succeed(...words: readonly string[]): Promise<string> {
  const { exitCode, stdout, stderr } = await guacamole(...words);
  if (exitCode !== 0) throw new Error(`guacamole ${words.join(" ")}: ${stderr}`);
  return stdout;
}
