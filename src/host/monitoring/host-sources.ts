/** Reads the files of a support bundle that come from the host itself, and so need no running member. */

import { existsSync } from "node:fs";
import { availableParallelism, freemem, hostname, loadavg, release, totalmem, uptime } from "node:os";
import { join } from "node:path";
import type { Clock } from "../../base/clock.ts";
import { parseJson } from "../../base/nesting.ts";
import { ok, type Result } from "../../base/result.ts";
import { RELEASE } from "../../base/version.ts";
import { maskPoolerLog } from "../../cluster/monitoring/pooler-messages.ts";
import { filterServerLog } from "../../cluster/monitoring/server-messages.ts";
import { FILE_BYTES_MAX, type MemberFiles } from "../../cluster/monitoring/support-files.ts";
import { MASK } from "../../cluster/spec/secrets.ts";
import {
  type Environment,
  environmentName,
  type MemberConfig,
  type PostgresConfig,
  parseToml,
} from "../../config/config.ts";
import { DEFAULT_CONFIG_PATH, instanceOf, loadMemberConfig } from "../../config/config-file.ts";
import { KEYS } from "../../config/config-keys.ts";
import { readTextFile } from "../../disk/text-file.ts";
import { majorOfData } from "../../postgres/data-directory.ts";
import {
  collectorFiles,
  currentCollectorFiles,
  type LogFileTail,
  readLogFileTail,
} from "../../postgres/log-file-tails.ts";
import { INI_FILE } from "../../postgres/pooler/render-pooler.ts";
import { installationOf } from "../../postgres/versions.ts";
import { type StatePaths, statePaths } from "../../supervisor/state-directory.ts";
import { runProgram } from "../../system/program.ts";
import { createSupportFile, type FileContent, type FileSource } from "./support-file.ts";

/**
 * The keys of `guacamole.toml` whose values are shown. Other values are masked, so a new key is hidden until
 * it is added to this list.
 */
const HARMLESS_KEYS = new RegExp(
  `^(?:${[
    "name|data-dir|init|cluster\\.(?:name|members|size|backup)|supervisor\\.socket|watchdog\\.(?:mode|device)",
    "(?:api|peer|postgres)\\.(?:listen|advertise|(?:certificate|health)-listen|certificate-names|user|[a-z-]+-(?:dir|file))",
    "pooler\\.(?:enabled|listen|advertise|program|first-mode)|site\\.use-proxy",
    "hooks\\.(?:timeout-seconds|attempts)|audit\\.syslog(?:-facility|-ca-file)?",
    "notify\\.(?:events|min-severity|webhook-(?:secret|ca)-file)",
    "tags\\.(?:witness|failover-priority|no-failover|no-sync|clone-source|zone|no-load-balance)",
  ].join("|")})$`,
);

interface MaskedConfig {
  readonly text: string;
  /** The values that were masked, so that they can be removed from logs too. */
  readonly secrets: readonly string[];
}

/**
 * How much of PostgreSQL's log is read. This exceeds the size limit of a bundle's file, because statements
 * are filtered out afterwards.
 */
const POSTGRES_LOG_BYTES = 8 * FILE_BYTES_MAX;
const JOURNAL_LINES = 4_000;
export const ABSENT_ON_WITNESS: FileContent = { none: "a witness has no PostgreSQL" };

export interface BundleHost {
  /** The path of `guacamole.toml`. If null, the default path is used, where the file need not exist. */
  readonly configPath: string | null;
  /** Null if the configuration is not valid. */
  readonly config: MemberConfig | null;
  readonly environment: Environment;
  readonly clock: Clock;
}

/** Returns the source of each file by the file's name, and the secrets in the host's `guacamole.toml`. */
export function hostBundleSources({ configPath, config, environment, clock }: BundleHost) {
  const fileText = readHostFile(configPath);
  const masked = maskedConfig(fileText.ok ? fileText.value : "", environment);
  const postgresSource =
    (read: (postgres: PostgresConfig, signal: AbortSignal) => Promise<FileContent>): FileSource =>
    async (signal) => {
      if (config === null)
        throw new Error("the host's guacamole.toml is not valid: 'guacamole doctor' says why");
      return config.postgres === null ? ABSENT_ON_WITNESS : read(config.postgres, signal);
    };
  const poolerSource = (read: (paths: StatePaths) => Promise<FileContent>): FileSource =>
    postgresSource(async ({ dataDir }) =>
      config?.pooler == null ? { none: "this host has no pooler" } : read(statePaths(dataDir)),
    );
  const sources = {
    "host.json": async () => ({ document: describeHost(clock) }),
    "guacamole.toml": async () => {
      if (!fileText.ok) throw new Error(fileText.error);
      return { text: masked.text };
    },
    "journal.log": (signal) => readJournal(instanceOf(configPath), signal),
    "supervisor.log": postgresSource(async ({ dataDir }) => {
      const { text, isCut } = await readRotatedLog(statePaths(dataDir).supervisorLogFile, FILE_BYTES_MAX);
      return { log: text, note: truncationNoteOf(isCut) };
    }),
    "postgresql-control.txt": postgresSource((postgres, signal) =>
      readControlDataText(postgres, environment, signal),
    ),
    "postgresql.log": postgresSource(async ({ dataDir }) => {
      const { text, isCut } = await readRotatedLog(statePaths(dataDir).postgresLogFile, POSTGRES_LOG_BYTES);
      return { text: filterServerLog(text, "stderr"), note: truncationNoteOf(isCut) };
    }),
    "postgresql-collector.log": postgresSource(readCollectorLog),
    // Only this file of the pooler's directory is included, because the others contain passwords and keys.
    "pgbouncer.ini": poolerSource(async ({ poolerDirectory }) => {
      const { text, isCut } = await readRotatedLog(join(poolerDirectory, INI_FILE), FILE_BYTES_MAX);
      return { text, note: truncationNoteOf(isCut) };
    }),
    "pooler.log": poolerSource(async ({ poolerLogFile }) => {
      const { text, isCut } = await readRotatedLog(poolerLogFile, FILE_BYTES_MAX);
      return { text: maskPoolerLog(text), note: truncationNoteOf(isCut) };
    }),
  } satisfies Record<string, FileSource>;
  return { sources, secrets: masked.secrets };
}

/**
 * Reads the host's files for the command line, without asking a member. Returns null if no member is set up
 * on this host.
 */
export async function readHostFiles(
  configPath: string | null,
  environment: Environment,
  clock: Clock,
): Promise<MemberFiles | null> {
  const loaded = loadMemberConfig(configPath, environment);
  const config = loaded.ok ? loaded.value : null;
  const hasData = config !== null && existsSync(config.dataDir);
  if (!hasData && !existsSync(configPath ?? DEFAULT_CONFIG_PATH)) return null;
  const { sources, secrets } = hostBundleSources({ configPath, config, environment, clock });
  const files = await Promise.all(
    Object.entries(sources).map(([name, source]) => createSupportFile(name, source, secrets, clock)),
  );
  return { member: config?.name ?? "this-host", files, problem: null };
}

function readHostFile(configPath: string | null): Result<string, string> {
  return configPath === null && !existsSync(DEFAULT_CONFIG_PATH)
    ? ok("")
    : readTextFile(configPath ?? DEFAULT_CONFIG_PATH);
}

function describeHost(clock: Clock): unknown {
  return {
    guacamole: RELEASE,
    hostname: hostname(),
    kernel: release(),
    architecture: process.arch,
    time: new Date(clock.wallMs()).toISOString(),
    uptimeSeconds: Math.round(uptime()),
    processors: availableParallelism(),
    load: loadavg(),
    memoryBytes: totalmem(),
    freeMemoryBytes: freemem(),
  };
}

function truncationNoteOf(isCut: boolean): string | undefined {
  return isCut ? "earlier lines are left out" : undefined;
}

async function readRotatedLog(path: string, bytesMax: number): Promise<LogFileTail> {
  const logEnd = await readLogFileTail([path, `${path}.1`], bytesMax);
  if (logEnd !== null) return logEnd;
  throw new Error(`${path} does not exist: it has not run here, or logs to the output of its container`);
}

/**
 * Reads systemd's journal of guacamole's service, which also has the member's log of earlier runs, and
 * systemd's own messages about it.
 */
async function readJournal(instance: string | null, signal: AbortSignal): Promise<FileContent> {
  if (!existsSync("/run/systemd/system")) return { none: "this host does not run systemd" };
  const unit = instance === null ? "guacamole" : `guacamole@${instance}`;
  const command = ["journalctl", `--unit=${unit}`, `--lines=${JOURNAL_LINES}`, "--output=json", "--all"];
  const output: string[] = [];
  const onOutputLine = (line: string) => output.push(line);
  const result = await runProgram({ command: [...command, "--output-fields=MESSAGE"], onOutputLine, signal });
  const errorOutput = result.ok ? result.value.stderr : result.error.message;
  const lines = output.flatMap((line) => {
    if (!line.startsWith("{")) return [];
    const { MESSAGE: message, __REALTIME_TIMESTAMP: microseconds } = parseJson(line) as Record<
      string,
      unknown
    >;
    if (typeof message !== "string") return [];
    return message.startsWith("{")
      ? message
      : `${new Date(Number(microseconds) / 1000).toISOString()} ${message}`;
  });
  if (lines.length > 0)
    return { log: `${lines.join("\n")}\n`, note: truncationNoteOf(lines.length >= JOURNAL_LINES) };
  if (errorOutput === "") return { none: `the journal has nothing of ${unit}.service` };
  throw new Error(
    /permission|not seeing/i.test(errorOutput)
      ? "this user may not read the journal: run 'sudo guacamole support-bundle' on that host"
      : `journalctl failed: ${errorOutput}`,
  );
}

async function readControlDataText(
  { binDir, dataDir }: PostgresConfig,
  environment: Environment,
  signal: AbortSignal,
): Promise<FileContent> {
  const installation = installationOf(binDir, environment["PATH"] ?? "", majorOfData(dataDir));
  if (!installation.ok) throw new Error(installation.error);
  const program = join(installation.value.binDirectory, "pg_controldata");
  const result = await runProgram({ command: [program, "-D", dataDir], signal });
  if (!result.ok) throw new Error(result.error.message);
  // The nonce is removed, because with it a login attempt would reveal whether a role exists.
  return { text: result.value.stdout.replace(/^Mock authentication nonce:.*\n/m, "") };
}

/**
 * Reads the log of PostgreSQL's logging collector. Each log format has the same messages, so the first one is
 * enough.
 */
async function readCollectorLog({ dataDir }: PostgresConfig): Promise<FileContent> {
  const [first] = await currentCollectorFiles(dataDir);
  if (first === undefined) return { none: "PostgreSQL names no file of a logging collector" };
  const { path, format } = first;
  const logEnd = await readLogFileTail(await collectorFiles(path), POSTGRES_LOG_BYTES);
  if (logEnd === null) throw new Error(`${path} does not exist`);
  return { text: filterServerLog(logEnd.text, format), note: truncationNoteOf(logEnd.isCut) };
}

/**
 * Renders the keys of `guacamole.toml`, and the ones that environment variables set, for a support bundle.
 * The text is generated from the parsed keys, because the file's comments may contain secrets.
 */
export function maskedConfig(fileText: string, environment: Environment): MaskedConfig {
  const tree = parseToml(fileText);
  const secrets: string[] = [];
  const renderKey = (name: string, key: string, value: unknown): string => {
    const isHarmless = Object.hasOwn(KEYS, key) && (HARMLESS_KEYS.test(key) || isPlainHookPath(key, value));
    if (!isHarmless && key !== "tags.custom")
      secrets.push(...[value].flat().filter((each) => typeof each === "string"));
    return `${name} = ${JSON.stringify(isHarmless ? value : MASK)}\n`;
  };
  const fileLines = tree.ok
    ? flattenTable(tree.value, "").map(([key, value]) => renderKey(key, key, value))
    : [`# The file is not valid TOML (${/^line \d+/.exec(tree.error)?.[0] ?? "nested too deeply"}).\n`];
  const environmentLines = Object.keys(KEYS).flatMap((key) => {
    const value = environment[environmentName(key)];
    return value === undefined ? [] : [renderKey(`# ${environmentName(key)}`, key, value)];
  });
  return { text: [...fileLines, ...environmentLines].join(""), secrets };
}

/**
 * Checks whether the value is a hook's plain program path. A hook with arguments is not valid, and the
 * arguments may be secrets.
 */
function isPlainHookPath(key: string, value: unknown): boolean {
  return key.startsWith("hooks.") && /^\/[\w./-]+$/.test(String(value));
}

function flattenTable(table: object, prefix: string): readonly (readonly [string, unknown])[] {
  return Object.entries(table).flatMap(([key, value]) =>
    typeof value === "object" && value !== null && !Array.isArray(value)
      ? flattenTable(value, `${prefix}${key}.`)
      : [[`${prefix}${key}`, value] as const],
  );
}
