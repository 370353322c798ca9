/**
 * Lists the log files that a container has besides the supervisor's own log, and masks the secrets and row
 * values in their messages.
 */
import { accessSync, constants, readdirSync, readFileSync } from "node:fs";
import { mkdir, readdir, readFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import type { LogFields } from "../base/log.ts";
import { parseJson } from "../base/nesting.ts";
import { nullOnError } from "../base/on-error.ts";
import { RowMask } from "../cluster/monitoring/row-mask.ts";
import { assignedSecrets, textWithoutSecrets } from "../cluster/monitoring/without-secrets.ts";
import { MASK } from "../cluster/spec/secrets.ts";
import { checksLogOf } from "../postgres/backup/check-copy.ts";
import { maskQuotedValue } from "../postgres/backup/mask-log-message.ts";
import { recoveryLogOf } from "../postgres/backup/recover-backup.ts";
import { currentCollectorFiles, nullIfAbsent } from "../postgres/log-file-tails.ts";
import type { StatePaths } from "../supervisor/state-directory.ts";
import type { TailMessage } from "./log-tail.ts";

type Environment = Record<string, string | undefined>;

/** The directory of pgBackRest's logs. */
interface PgBackRestLogs {
  readonly directory: string;
  /**
   * True if guacamole chose the directory. Otherwise the user has configured it, and is responsible for
   * rotating its files.
   */
  readonly isManaged: boolean;
}

/**
 * Matches a message from the start of a password to the end of the message. SQL has many ways of quoting,
 * which can also be nested, so the end of the password cannot be found reliably.
 */
const PASSWORD_AND_REST =
  /(\b(?:CREATE|ALTER)\s+(?:ROLE|USER|GROUP)\b.*?\b(?:PASSWORD|IDENTIFIED\s+BY)\b\s*|\bpassword\s*=\s*(?=''|\\')).*/is;
/**
 * The maximum number of remembered secrets. Former secrets are remembered too, because log lines that are
 * still unread may contain them.
 */
const SECRETS_MAX = 1_000;
/**
 * The maximum number of characters that are dropped from the end of a truncated message. The partial last
 * word is dropped, because a secret that is cut in two would not be recognised.
 */
const CUT_WORD_CHARACTERS_MAX = 256;

/** One log of the container. The file that holds the log may change over time. */
export interface ContainerLog {
  /** Identifies the log, and stays the same when the log's file changes. */
  readonly id: string;
  readonly source: "postgresql" | "pooler" | "pgbackrest" | "restore" | "rehearsal" | "clone";
  readonly path: string;
  /** True if guacamole must rotate the file, because no other program limits its size. */
  readonly needsRotation?: boolean;
}

/** The logs of the programs that one supervisor runs. */
export class ContainerLogs {
  readonly #paths: StatePaths;
  readonly #environmentSecrets: readonly string[];
  readonly #pgbackrest: PgBackRestLogs;
  readonly #rowMask = new RowMask();
  #secrets: readonly string[] = [];

  /**
   * @param environment the environment of the programs. The constructor may add `PGBACKREST_LOG_PATH` to it.
   */
  constructor(paths: StatePaths, environment: Record<string, string | undefined>) {
    this.#paths = paths;
    this.#environmentSecrets = Object.entries(environment).flatMap(([name, value = ""]) => [
      // A secret may contain spaces or several lines. Each of its lines is remembered separately, because
      // each line that a command prints is a separate message.
      ...(assignedSecrets(`${name}=x`).length > 0 ? value.split("\n").map((line) => line.trim()) : []),
      ...assignedSecrets(`${name}=${value}`),
    ]);
    this.#pgbackrest = choosePgBackRestLogs(paths, environment);
  }

  /**
   * Lists the current logs.
   * @param watch called before a directory is read, with a pattern for the file names in that directory that
   * affect the result.
   */
  async list(watch: (directory: string, names: RegExp) => void): Promise<readonly ContainerLog[]> {
    const { stateDirectory, dataDirectory, rehearsalWorkDirectory, postgresLogFile, poolerLogFile } =
      this.#paths;
    const { directory, isManaged } = this.#pgbackrest;
    watch(stateDirectory, /\.log$|^rehearsal$/);
    watch(rehearsalWorkDirectory, /\.log$/);
    watch(dataDirectory, /^current_logfiles/);
    // A directory that cannot be created or listed has no logs. pgBackRest then reports that problem in
    // PostgreSQL's log.
    if (isManaged) await mkdir(directory, { recursive: true }).catch(() => undefined);
    watch(directory, /\.log$/);
    const pgbackrestFiles = (await readdir(directory).catch(() => [])).filter((name) =>
      name.endsWith(".log"),
    );
    const logAt = (source: ContainerLog["source"], path: string): ContainerLog => ({
      id: path,
      source,
      path,
    });
    // The logging collector writes the same messages in each format, so the first file is enough.
    const [collectorFile] = await currentCollectorFiles(dataDirectory);
    const collectorLogs: ContainerLog[] = [];
    if (collectorFile !== undefined) {
      const { format, path } = collectorFile;
      watch(dirname(path), /./);
      // The output of `archive_command` goes into the plain `.log` file, which the logging collector writes
      // even if `current_logfiles` does not list it.
      const plainPath = format === "stderr" ? path : path.replace(/\.\w+$/, ".log");
      collectorLogs.push({ id: "collector", source: "postgresql", path: plainPath });
      if (format !== "stderr") collectorLogs.push({ id: "collector-records", source: "postgresql", path });
    }
    return [
      logAt("postgresql", postgresLogFile),
      ...collectorLogs,
      logAt("pooler", poolerLogFile),
      logAt("restore", recoveryLogOf(stateDirectory)),
      logAt("clone", join(stateDirectory, "clone.log")),
      logAt("rehearsal", recoveryLogOf(rehearsalWorkDirectory)),
      logAt("rehearsal", checksLogOf(rehearsalWorkDirectory)),
      ...pgbackrestFiles.map((name) => ({
        ...logAt("pgbackrest", join(directory, name)),
        needsRotation: isManaged,
      })),
    ];
  }

  /**
   * Updates the secrets to mask. A command may print a secret that it got from the environment, or from its
   * own text in PostgreSQL's configuration file.
   */
  async refreshSecrets(): Promise<void> {
    const configuration = (await readFile(this.#paths.configFile, "utf8").catch(nullIfAbsent)) ?? "";
    const candidates = [...this.#environmentSecrets, ...assignedSecrets(configuration), ...this.#secrets];
    // The `-----BEGIN` line of a private key is not masked as a secret, because the key is recognised by that
    // line.
    this.#secrets = [...new Set(candidates)]
      .filter((each) => !each.startsWith("-----"))
      .slice(0, SECRETS_MAX);
  }

  /** Returns the fields of the log line that forwards a message, with secrets and row values masked. */
  shown(source: ContainerLog["source"], { path, text: unmaskedText, isCut }: TailMessage): LogFields {
    const format = path.endsWith(".json") ? "jsonlog" : path.endsWith(".csv") ? "csvlog" : "stderr";
    const text =
      source === "pooler" || source === "pgbackrest"
        ? unmaskedText
        : this.#rowMask.shown(unmaskedText, format);
    const masked = (each: string) =>
      textWithoutSecrets(maskQuotedValue(each).replace(PASSWORD_AND_REST, `$1${MASK}`), this.#secrets);
    if (format !== "jsonlog")
      return isCut ? { text: masked(withoutLastWord(text)), isCut } : { text: masked(text) };
    const record = isCut ? null : parseJsonLogRecord(text);
    // The patterns of secrets are written for plain text, so JSON's escaped quotes are unescaped first.
    if (record === null) return { text: masked(withoutLastWord(text).replaceAll('\\"', '"')), isCut: true };
    const fields = Object.entries(record).map(([name, each]) => [
      name,
      typeof each === "string" ? masked(each) : each,
    ]);
    return { record: Object.fromEntries(fields) };
  }
}

function withoutLastWord(text: string): string {
  return text.slice(0, Math.max(text.lastIndexOf(" "), text.length - CUT_WORD_CHARACTERS_MAX, 0));
}

/** Parses a `jsonlog` line. Returns null if the line is not a complete record, as after a crash. */
function parseJsonLogRecord(line: string): object | null {
  const record = nullOnError(() => parseJson(line));
  return typeof record === "object" ? record : null;
}

// In a container /var/log may be read-only, so pgBackRest needs another directory for its logs.

/**
 * Chooses the directory of pgBackRest's logs. A directory that the user has configured is used as it is.
 * Otherwise a temporary directory is set in `environment`, which takes precedence over pgBackRest's
 * configuration files.
 *
 * The temporary directory is not on the data volume. Every pgBackRest command fails if it cannot write its
 * log, and archiving and expiry are needed most when that volume is full.
 */
function choosePgBackRestLogs(paths: StatePaths, environment: Environment): PgBackRestLogs {
  const configured = environment["PGBACKREST_LOG_PATH"] || logPathInConfigFiles(paths, environment);
  if (configured !== undefined) return { directory: configured, isManaged: false };
  const name = `pgbackrest-logs-${Bun.hash(paths.stateDirectory).toString(16)}`;
  const directory = join(environment["TMPDIR"] || tmpdir(), name);
  environment["PGBACKREST_LOG_PATH"] = directory;
  return { directory, isManaged: true };
}

/**
 * Returns the first writable `log-path` in pgBackRest's configuration files. A `log-path` that cannot be
 * written is ignored, because it has no logs to lose. An unreadable file is ignored too, because pgBackRest
 * runs as the same user, and itself reports any file that it needs and cannot use.
 */
function logPathInConfigFiles({ configFile }: StatePaths, environment: Environment): string | undefined {
  const base = environment["PGBACKREST_CONFIG_PATH"] || "/etc/pgbackrest";
  const includeDirectory = environment["PGBACKREST_CONFIG_INCLUDE_PATH"] || join(base, "conf.d");
  const matchesIn = (file: string, pattern: RegExp) =>
    [...(nullOnError(() => readFileSync(file, "utf8")) ?? "").matchAll(pattern)].map(([, each = ""]) => each);
  return [
    ...matchesIn(configFile, /pgbackrest\b.*? --config[= ]['"\\]*([^\s'"\\]+)/g),
    environment["PGBACKREST_CONFIG"] || join(base, "pgbackrest.conf"),
    "/etc/pgbackrest.conf",
    ...(nullOnError(() => readdirSync(includeDirectory)) ?? [])
      .filter((name) => name.endsWith(".conf"))
      .map((name) => join(includeDirectory, name)),
  ]
    .flatMap((file) => matchesIn(file, /^[ \t]*log-path[ \t]*=[ \t]*(.*\S)/gm))
    .find((directory) => nullOnError(() => accessSync(directory, constants.W_OK) ?? true));
}
