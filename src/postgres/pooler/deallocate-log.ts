/**
 * Finds the drivers' failed `DEALLOCATE`s in PostgreSQL's log, in any log format and language. Such a failure
 * aborts its transaction, and some drivers then report the rollback as a commit.
 *
 * Clients choose much of the log's text. So a failure is accepted only if the log has both the error and its
 * statement, and a process id is taken only from the position at which PostgreSQL writes it.
 *
 * A failure counts even with the transaction id 0, because a write through a foreign table has no transaction
 * id.
 */
import { parseJson } from "../../base/nesting.ts";
import type { LogFormat } from "../../cluster/monitoring/server-messages.ts";
import type { ServerSettings } from "../../cluster/parameters/server-settings.ts";
import type { LoggedFailure } from "../../cluster/pooler/failed-deallocate.ts";

/** The parameters that `prefixOf` and `whyFailuresAreNotLogged` read. */
export const LOG_PARAMETERS = [
  "log_line_prefix",
  "log_destination",
  "logging_collector",
  "log_min_messages",
  "log_min_error_statement",
];

export type LogSettings = Pick<ServerSettings, "settings" | "overrides">;

/**
 * The text that marks a candidate line in each log format. All other lines are skipped. `log_statement` and
 * similar settings write none of these texts for a `DEALLOCATE` that succeeds.
 */
const CANDIDATE_PATTERNS: Readonly<Record<LogFormat, RegExp>> = {
  stderr: /(?:: {2}| : )DEALLOCATE (?:pdo_stmt_|dbdpg_|a\d)/g,
  csvlog: /,26000,"/g,
  jsonlog: /"state_code":"26000"/g,
};
/**
 * The most candidate lines that are examined in one piece of the log. Skipping the rest is acceptable,
 * because a driver that fails once fails again.
 */
const CANDIDATE_LINES_MAX = 2_000;
/** Only this many characters at the start of a stderr or CSV line are parsed. */
const LINE_CHARS_MAX = 1_000;

/**
 * Matches the statement exactly as PDO, DBD::Pg and Rails' ActiveRecord send it. All three hide its error.
 * psycopg 3 raises the error instead, and so reports no commit.
 */
const DRIVER_DEALLOCATE = /^DEALLOCATE (pdo_stmt_[0-9a-f]{8}|dbdpg_[pn]\d{1,10}_[0-9a-f]{1,8}|a\d{1,10})$/;

/** Checks cheaply whether `failuresIn` may find a failure in this text. */
export function hasCandidateLines(log: string, format: LogFormat): boolean {
  return log.search(CANDIDATE_PATTERNS[format]) !== -1;
}

/**
 * Finds the failed `DEALLOCATE`s in a piece of the log.
 *
 * @param log complete lines of the log.
 * @param prefix the value of `log_line_prefix`.
 * @returns one failure for each process.
 */
export function failuresIn(log: string, format: LogFormat, prefix: string): readonly LoggedFailure[] {
  const readLine = createLineParser(prefix);
  const failuresByPid = new Map<number | null, LoggedFailure>();
  let [end, count] = [-1, 0];
  for (const { index } of log.matchAll(CANDIDATE_PATTERNS[format])) {
    if (index < end) continue;
    const start = log.lastIndexOf("\n", index) + 1;
    end = log.indexOf("\n", index) + 1 || log.length + 1;
    const line = log.slice(start, end - 1);
    // PostgreSQL starts each continuation line of a message with a tab.
    if (line.startsWith("\t")) continue;
    const failure =
      format === "stderr"
        ? failureOfLines([line, ...linesBefore(log, start)].map(readLine), prefix)
        : (format === "csvlog" ? failureOfCsv : failureOfJson)(line);
    if (failure !== null) failuresByPid.set(failure.pid, failure);
    if (++count >= CANDIDATE_LINES_MAX) break;
  }
  return [...failuresByPid.values()];
}

/**
 * Returns the two lines before the offset `start`, the nearest first. Two are needed because with
 * `log_error_verbosity = verbose` a line with the source location lies between an error and its statement.
 */
function linesBefore(log: string, start: number): readonly string[] {
  const lines = log.slice(Math.max(0, start - 2 * LINE_CHARS_MAX), start).split("\n");
  return lines
    .slice(start > 2 * LINE_CHARS_MAX ? 1 : 0, -1)
    .slice(-2)
    .reverse();
}

/** A parsed line of a log in the stderr format. */
interface LogLine {
  readonly pid: number | null;
  readonly text: string;
  /** The length of the line including its prefix. */
  readonly bytes: number;
}

/**
 * Counts how often the prefix contains the role (`%u`) or the database (`%d`). PostgreSQL writes both names
 * as a client sent them, including line breaks, even if it refuses the login.
 */
function countRoleAndDatabaseEscapes(prefix: string): number {
  return escapesOf(prefix).filter((name) => name === "u" || name === "d").length;
}

/** Checks whether the prefix has the process id before every name that a client chooses. */
function hasPidBeforeNames(prefix: string): boolean {
  return /^[^aud]*[pc]/.test(escapesOf(prefix).join(""));
}

function escapesOf(prefix: string): readonly string[] {
  return [...prefix.matchAll(/%-?\d*(.)/gs)].map(([, name = ""]) => name);
}

/**
 * How many bytes of forged log text a client can fit into the role or database name of its login, which
 * PostgreSQL writes into the log. PostgreSQL truncates each name to 63 bytes, and a forgery spends some of
 * them on line breaks and the error's severity.
 */
const FORGED_BYTES_PER_NAME = 60;
const ERROR_LOCATION = /^\w+, prepare\.c:\d+$/;

/**
 * Returns a failure if the first line is a driver's `DEALLOCATE`, and the error that was logged before it
 * quotes the prepared statement's name. The lines are given newest first.
 */
function failureOfLines(
  [line, second, third]: readonly (LogLine | null)[],
  prefix: string,
): LoggedFailure | null {
  const statement = DRIVER_DEALLOCATE.exec(line?.text ?? "")?.[1];
  const error = ERROR_LOCATION.test(second?.text ?? "") ? third : second;
  if (line == null || statement === undefined || error?.pid !== line.pid) return null;
  // A colon would belong to the refused login's own error message. That message would make a forged line
  // longer than the names, and so defeat the length check below.
  if (!error.text.includes(statement) || error.text.includes(":")) return null;
  // If the process id comes first, a forgery under another process's id must also contain the error's prefix.
  const errorBytes = hasPidBeforeNames(prefix) ? error.bytes : Buffer.byteLength(error.text);
  const loginNameCount = countRoleAndDatabaseEscapes(prefix);
  if (errorBytes + line.bytes < loginNameCount * FORGED_BYTES_PER_NAME) return null;
  return { pid: line.pid, statement, mayBeForged: loginNameCount > 0 };
}

/** Matches the separator between a line's severity and its message. French messages use the second form. */
const SEVERITY_SEPARATORS = /: {2}| : {1,2}/g;
const SEPARATORS_TRIED_MAX = 3;
const SEVERITY = "[^a-z:\\s][^a-z:]{0,19}";
const TIME = String.raw`\d{4}-\d\d-\d\d \d\d:\d\d:\d\d(?:\.\d+)? [\w:+-]+`;
/**
 * The pattern for each escape of `log_line_prefix`. Apart from the names that a client chooses, all other
 * escapes write one word or nothing.
 */
const ESCAPE_PATTERNS: Readonly<Record<string, string>> = {
  m: TIME,
  t: TIME,
  s: TIME,
  p: String.raw`(\d+)`,
  c: String.raw`[0-9a-f]+(\.[0-9a-f]+)`,
  x: String.raw`\d+`,
  i: "[A-Za-z ]*",
  b: "[a-z ]*",
  q: "",
  "%": "%",
};

/**
 * Returns a parser for the lines of a log with this prefix. The parser returns null for a line that does not
 * start as PostgreSQL starts a message.
 */
function createLineParser(prefix: string): (line: string) => LogLine | null {
  const prefixPatternWith = (clientNamePattern: string) => {
    const source = prefix.replace(/%(-?\d*)(.?)|[^%]+/gs, (all, width: string | undefined, name: string) => {
      if (width === undefined) return RegExp.escape(all);
      const value = /[aud]/.test(name) ? clientNamePattern : (ESCAPE_PATTERNS[name] ?? String.raw`\S*`);
      return width === "" ? value : ` *${value} *`;
    });
    return new RegExp(`^${source}${SEVERITY}$`);
  };
  // An application name can imitate the rest of the prefix. The shortest and the longest match of the name
  // then give different process ids, and neither is trusted.
  const prefixPatterns = [prefixPatternWith(".{0,63}?"), prefixPatternWith(".{0,63}")];
  return (fullLine) => {
    const line = fullLine.slice(0, LINE_CHARS_MAX);
    for (const { index, 0: separator } of line.matchAll(SEVERITY_SEPARATORS).take(SEPARATORS_TRIED_MAX)) {
      const [shortest, longest] = prefixPatterns.map((pattern) => pattern.exec(line.slice(0, index)));
      if (shortest == null) continue;
      const text = line.slice(index + separator.length).replace(/^26000: /, "");
      const pid = shortest[1] === longest?.[1] ? pidOf(shortest[1]) : null;
      return { pid, text, bytes: Buffer.byteLength(line) };
    }
    return null;
  };
}

/**
 * Parses the value of `%p` or the end of `%c`. A session id ends with a dot and the process id in
 * hexadecimal.
 */
function pidOf(text: string | undefined): number | null {
  if (text === undefined) return null;
  return text.startsWith(".") ? Number.parseInt(text.slice(1), 16) : Number(text);
}

const QUOTED = '"(?:[^"]|"")+"';
/**
 * Matches a CSV record with SQLSTATE 26000, and captures the process id and the query. A
 * client's text cannot imitate such a record: quotes within a field are doubled, but the client's address is
 * enclosed in quotes that are not.
 */
const CSV_FAILURE = new RegExp(
  `^${TIME},${QUOTED},${QUOTED},(\\d+),"[^",]+",(?:[^,]*,){5}\\d+,[^,]*,26000,${QUOTED},{6}"([^"]+)",`,
);

function failureOfCsv(line: string): LoggedFailure | null {
  const [, pid, query] = CSV_FAILURE.exec(line.slice(0, LINE_CHARS_MAX)) ?? [];
  return failureOfFields(Number(pid), query);
}

function failureOfJson(line: string): LoggedFailure | null {
  try {
    const { pid, statement } = parseJson(line) as Record<string, unknown>;
    return failureOfFields(Number(pid), statement);
  } catch {
    // The line may be damaged: a full disk leaves half a line, and the next line is appended to it.
    return null;
  }
}

/**
 * Returns a failure if the query is a driver's `DEALLOCATE`. The fields must come from an error with SQLSTATE
 * 26000, which means in any language that a prepared statement does not exist.
 */
function failureOfFields(pid: number, query: unknown): LoggedFailure | null {
  const statement = DRIVER_DEALLOCATE.exec(String(query))?.[1];
  return statement === undefined ? null : { pid, statement, mayBeForged: false };
}

function settingOf({ settings }: LogSettings, name: string): string {
  return settings.find((each) => each.name === name)?.setting ?? "";
}

/** Returns the value of `log_line_prefix`. */
export function prefixOf(settings: LogSettings): string {
  return settingOf(settings, "log_line_prefix");
}

/**
 * Checks whether a log level hides errors. Since PostgreSQL 19 the value may list a level for each process
 * type. The level of backends applies, or else the level without a type.
 */
function levelHidesErrors(levels: string): boolean {
  const [, level = ""] =
    /\bbackend:(\w+)/i.exec(levels) ?? /(?:^|,)[\s"]*(\w+)[\s"]*(?:,|$)/.exec(levels) ?? [];
  return /^(?:log|fatal|panic)$/i.test(level);
}

/**
 * Returns why the log does not show failed `DEALLOCATE`s, or does not show which process had them. Returns
 * null if the log shows both.
 */
export function whyFailuresAreNotLogged(settings: LogSettings): string | null {
  const value = (name: string) => settingOf(settings, name);
  const destination = value("log_destination").toLowerCase();
  if (!/stderr|csvlog|jsonlog/.test(destination)) return "log_destination names no file";
  for (const name of ["log_min_messages", "log_min_error_statement"]) {
    if (levelHidesErrors(value(name))) return `${name} is above error`;
    const override = settings.overrides?.[name]?.first.find((each) => levelHidesErrors(each.value));
    if (override !== undefined)
      return `${name} of ${override.role ?? override.database ?? "all roles"} is above error`;
  }
  if (value("logging_collector") === "on" && /csvlog|jsonlog/.test(destination)) return null;
  const escapes = escapesOf(prefixOf(settings)).join("");
  if (!/[pc]/.test(escapes)) return "log_line_prefix lacks %p";
  if (countRoleAndDatabaseEscapes(prefixOf(settings)) < 2) return null;
  // Without a timestamp, real lines are short enough to be forged within the names of a refused login.
  if (!/[mt]/.test(escapes)) return "log_line_prefix lacks %m";
  // So are the lines with Rails' short statement names, unless the error's prefix counts too.
  return hasPidBeforeNames(prefixOf(settings)) ? null : "log_line_prefix has %p after %a, %u or %d";
}
