/** Which logs a container has beside the supervisor's own, and what is shown of their messages. */
import { accessSync, constants, readdirSync, readFileSync } from "node:fs";
import { mkdir, readdir, readFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import type { LogFields } from "../base/log.ts";
import { parseJson } from "../base/nesting.ts";
import { RowMask } from "../cluster/monitoring/row-mask.ts";
import { assignedSecrets, textWithoutSecrets } from "../cluster/monitoring/without-secrets.ts";
import { MASK } from "../cluster/spec/secrets.ts";
import { checksLogOf } from "../postgres/backup/check-copy.ts";
import { withoutQuoted } from "../postgres/backup/log-without-keys.ts";
import { recoveryLogOf } from "../postgres/backup/recover-backup.ts";
import { collectedLogs, nullIfAbsent } from "../postgres/log-ends.ts";
import type { StatePaths } from "../supervisor/state-directory.ts";
import type { TailMessage } from "./log-tail.ts";

type Environment = Record<string, string | undefined>;

/** The directory of pgBackRest's logs. */
interface PgBackRestLogs {
  readonly directory: string;
  /** Otherwise the user has named it, and rotates what is in it. */
  readonly isOurs: boolean;
}

/** SQL has many ways to quote, also one within another, so where a password ends is not known: the rest of the message goes. */
const FROM_PASSWORD =
  /(\b(?:CREATE|ALTER)\s+(?:ROLE|USER|GROUP)\b.*?\b(?:PASSWORD|IDENTIFIED\s+BY)\b\s*|\bpassword\s*=\s*(?=''|\\')).*/is;
/** Former keys stay known, since unread lines may have them. */
const SECRETS_MAX = 1_000;
/** A key that is cut in two would not be recognised. */
const CUT_WORD_MAX = 256;

/** One log, whose file may change. */
export interface ContainerLog {
  /** It stays the same when the file changes. */
  readonly id: string;
  readonly source: "postgresql" | "pooler" | "pgbackrest" | "restore" | "rehearsal" | "clone";
  readonly path: string;
  /** Nobody else keeps it from growing. */
  readonly needsRotation?: boolean;
}

/** The logs of one supervisor's programs. */
export class ContainerLogs {
  readonly #paths: StatePaths;
  readonly #ofEnvironment: readonly string[];
  readonly #pgbackrest: PgBackRestLogs;
  readonly #rows = new RowMask();
  #secrets: readonly string[] = [];

  /** @param environment that of the programs. It may get a directory for pgBackRest's logs. */
  constructor(paths: StatePaths, environment: Record<string, string | undefined>) {
    this.#paths = paths;
    this.#ofEnvironment = Object.entries(environment).flatMap(([name, value = ""]) => [
      // A key may have spaces or several lines, and each line that a command prints is a message of its own.
      ...(assignedSecrets(`${name}=x`).length > 0 ? value.split("\n").map((line) => line.trim()) : []),
      ...assignedSecrets(`${name}=${value}`),
    ]);
    this.#pgbackrest = placePgBackRestLogs(paths, environment);
  }

  /** @param watch called before a directory is read, with the names in it that bear on the result. */
  async list(watch: (directory: string, names: RegExp) => void): Promise<readonly ContainerLog[]> {
    const { stateDirectory, dataDirectory, rehearsalWorkDirectory, postgresLogFile, poolerLogFile } =
      this.#paths;
    const { directory, isOurs } = this.#pgbackrest;
    watch(stateDirectory, /\.log$|^rehearsal$/);
    watch(rehearsalWorkDirectory, /\.log$/);
    watch(dataDirectory, /^current_logfiles/);
    // What cannot be made or listed has no logs: pgBackRest then says so in PostgreSQL's.
    if (isOurs) await mkdir(directory, { recursive: true }).catch(() => undefined);
    watch(directory, /\.log$/);
    const ofPgbackrest = (await readdir(directory).catch(() => [])).filter((name) => name.endsWith(".log"));
    const fixed = (source: ContainerLog["source"], path: string): ContainerLog => ({
      id: path,
      source,
      path,
    });
    // Each format has the same messages, so the first one is enough.
    const [collected] = await collectedLogs(dataDirectory);
    const ofCollector: ContainerLog[] = [];
    if (collected !== undefined) {
      const { format, path } = collected;
      watch(dirname(path), /./);
      // What `archive_command` prints goes into the plain file, which the collector has even if it does not name it.
      const plain = format === "stderr" ? path : path.replace(/\.\w+$/, ".log");
      ofCollector.push({ id: "collector", source: "postgresql", path: plain });
      if (format !== "stderr") ofCollector.push({ id: "collector-records", source: "postgresql", path });
    }
    return [
      fixed("postgresql", postgresLogFile),
      ...ofCollector,
      fixed("pooler", poolerLogFile),
      fixed("restore", recoveryLogOf(stateDirectory)),
      fixed("clone", join(stateDirectory, "clone.log")),
      fixed("rehearsal", recoveryLogOf(rehearsalWorkDirectory)),
      fixed("rehearsal", checksLogOf(rehearsalWorkDirectory)),
      ...ofPgbackrest.map((name) => ({
        ...fixed("pgbackrest", join(directory, name)),
        needsRotation: isOurs,
      })),
    ];
  }

  /** A command may print a key that it got from the environment or from its own text. */
  async learnSecrets(): Promise<void> {
    const configuration = (await readFile(this.#paths.configFile, "utf8").catch(nullIfAbsent)) ?? "";
    const known = [...this.#ofEnvironment, ...assignedSecrets(configuration), ...this.#secrets];
    // By its first line a private key is recognised.
    this.#secrets = [...new Set(known)].filter((each) => !each.startsWith("-----")).slice(0, SECRETS_MAX);
  }

  /** The fields of its line, without keys and rows. */
  shown(source: ContainerLog["source"], { path, text: whole, isCut }: TailMessage): LogFields {
    const format = path.endsWith(".json") ? "jsonlog" : path.endsWith(".csv") ? "csvlog" : "stderr";
    const text = source === "pooler" || source === "pgbackrest" ? whole : this.#rows.shown(whole, format);
    const masked = (each: string) =>
      textWithoutSecrets(withoutQuoted(each).replace(FROM_PASSWORD, `$1${MASK}`), this.#secrets);
    if (format !== "jsonlog")
      return isCut ? { text: masked(toLastWord(text)), isCut } : { text: masked(text) };
    const record = isCut ? null : recordIn(text);
    // The forms of keys are those of plain text.
    if (record === null) return { text: masked(toLastWord(text).replaceAll('\\"', '"')), isCut: true };
    const fields = Object.entries(record).map(([name, each]) => [
      name,
      typeof each === "string" ? masked(each) : each,
    ]);
    return { record: Object.fromEntries(fields) };
  }
}

function toLastWord(text: string): string {
  return text.slice(0, Math.max(text.lastIndexOf(" "), text.length - CUT_WORD_MAX, 0));
}

/** Null: a crash has left half a record. */
function recordIn(line: string): object | null {
  try {
    const record = parseJson(line);
    return typeof record === "object" ? record : null;
  } catch {
    return null;
  }
}

// Where pgBackRest writes its logs in a container, whose /var/log may be read-only.

/**
 * A directory that the user has named stays. Otherwise pgBackRest is given one in `environment`, which counts before its files. That is not on
 * the data's volume: each command fails that cannot write its log, and a full volume is when archiving and expiry are needed most.
 */
function placePgBackRestLogs(paths: StatePaths, environment: Environment): PgBackRestLogs {
  const named = environment["PGBACKREST_LOG_PATH"] || namedInFiles(paths, environment);
  if (named !== undefined) return { directory: named, isOurs: false };
  const name = `pgbackrest-logs-${Bun.hash(paths.stateDirectory).toString(16)}`;
  const directory = join(environment["TMPDIR"] || tmpdir(), name);
  environment["PGBACKREST_LOG_PATH"] = directory;
  return { directory, isOurs: true };
}

/** A `log-path` that cannot be written has no logs to lose. */
function namedInFiles({ configFile }: StatePaths, environment: Environment): string | undefined {
  const base = environment["PGBACKREST_CONFIG_PATH"] || "/etc/pgbackrest";
  const included = environment["PGBACKREST_CONFIG_INCLUDE_PATH"] || join(base, "conf.d");
  const found = (file: string, form: RegExp) =>
    [...(ifPossible(() => readFileSync(file, "utf8")) ?? "").matchAll(form)].map(([, each = ""]) => each);
  return [
    ...found(configFile, /pgbackrest\b.*? --config[= ]['"\\]*([^\s'"\\]+)/g),
    environment["PGBACKREST_CONFIG"] || join(base, "pgbackrest.conf"),
    "/etc/pgbackrest.conf",
    ...(ifPossible(() => readdirSync(included)) ?? [])
      .filter((name) => name.endsWith(".conf"))
      .map((name) => join(included, name)),
  ]
    .flatMap((file) => found(file, /^[ \t]*log-path[ \t]*=[ \t]*(.*\S)/gm))
    .find((directory) => ifPossible(() => accessSync(directory, constants.W_OK) ?? true));
}

/** pgBackRest runs as the same user, and says itself what it needs and cannot use. */
function ifPossible<T>(look: () => T): T | null {
  try {
    return look();
  } catch {
    return null;
  }
}
