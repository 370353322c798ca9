/**
 * Finds the drivers' failed `DEALLOCATE`s in PostgreSQL's log, in any format and language. Clients choose much of the log's text, so only
 * an error together with its statement counts, and a process id is taken only from where PostgreSQL has put it.
 *
 * A failure with the transaction id 0 warns and moves no role: nothing had been written here, but a write through a foreign table has no
 * id. Without `%x` the log does not show whether a transaction was open, since the `COMMIT` that ends an aborted one logs nothing.
 */
import { parseJson } from "../../base/nesting.ts";
import type { LogFormat } from "../../cluster/monitoring/server-messages.ts";
import type { ServerSettings } from "../../cluster/parameters/server-settings.ts";
import type { LoggedFailure } from "../../cluster/pooler/failed-deallocate.ts";

/** The parameters that `prefixOf` and `whyUnlogged` read. */
export const LOG_PARAMETERS = [
  "log_line_prefix",
  "log_destination",
  "logging_collector",
  "log_min_messages",
  "log_min_error_statement",
];

export type LogSettings = Pick<ServerSettings, "settings" | "overrides">;

/** A line without these words is passed over. `log_statement` and the like write none of them for a `DEALLOCATE` that works. */
const SIGNS: Readonly<Record<LogFormat, RegExp>> = {
  stderr: /(?:: {2}| : )DEALLOCATE (?:pdo_stmt|dbdpg)_/g,
  csvlog: /,26000,"/g,
  jsonlog: /"state_code":"26000"/g,
};
/** Of one text. A driver that fails does so again. */
const LINES_MAX = 2_000;
/** Only the beginning of a line of text is looked at. */
const LINE_CHARS_MAX = 1_000;

/** The statement exactly as PDO and DBD::Pg send it. Both hide its error, while psycopg 3 raises it and so reports no commit. */
const DEALLOCATE = /^DEALLOCATE (pdo_stmt_[0-9a-f]{8}|dbdpg_[pn]\d{1,10}_[0-9a-f]{1,8})$/;

/** Whether `failuresIn` may find any. */
export function hasSigns(log: string, format: LogFormat): boolean {
  return log.search(SIGNS[format]) !== -1;
}

/**
 * @param log whole lines.
 * @param prefix `log_line_prefix`
 * @returns one for each process.
 */
export function failuresIn(log: string, format: LogFormat, prefix: string): readonly LoggedFailure[] {
  const readLine = lineReader(prefix);
  const found = new Map<number | null, LoggedFailure>();
  let [end, count] = [-1, 0];
  for (const { index } of log.matchAll(SIGNS[format])) {
    if (index < end) continue;
    const start = log.lastIndexOf("\n", index) + 1;
    end = log.indexOf("\n", index) + 1 || log.length + 1;
    const line = log.slice(start, end - 1);
    // PostgreSQL begins each further line of a message with a tab.
    if (line.startsWith("\t")) continue;
    const failure =
      format === "stderr"
        ? ofLines([line, ...linesBefore(log, start)].map(readLine), loginNamesIn(prefix))
        : (format === "csvlog" ? ofCsv : ofJson)(line);
    if (failure !== null) found.set(failure.pid, failure);
    if (++count >= LINES_MAX) break;
  }
  return [...found.values()];
}

/** The nearest first. With `log_error_verbosity = verbose` one line stands between an error and its statement. */
function linesBefore(log: string, start: number): readonly string[] {
  const lines = log.slice(Math.max(0, start - 2 * LINE_CHARS_MAX), start).split("\n");
  return lines
    .slice(start > 2 * LINE_CHARS_MAX ? 1 : 0, -1)
    .slice(-2)
    .reverse();
}

interface Line {
  readonly pid: number | null;
  /** The transaction id, if the prefix has one. */
  readonly xid: string | undefined;
  readonly text: string;
  /** The length of the whole line. */
  readonly bytes: number;
}

/** How often the prefix has the role or the database. PostgreSQL writes both as a client sent them, with line breaks, even if it refuses the login. */
function loginNamesIn(prefix: string): number {
  return escapesOf(prefix).filter((name) => name === "u" || name === "d").length;
}

function escapesOf(prefix: string): readonly string[] {
  return [...prefix.matchAll(/%-?\d*(.)/gs)].map(([, name = ""]) => name);
}

/** PostgreSQL cuts each of those names to 63 bytes, and an imitation spends some of them on line breaks and the error's severity. */
const IMITATED_BYTES_PER_NAME = 60;
const LOCATION = /^\w+, prepare\.c:\d+$/;

/** A driver's statement after an error that quotes its name. */
function ofLines([line, second, third]: readonly (Line | null)[], loginNames: number): LoggedFailure | null {
  const statement = DEALLOCATE.exec(line?.text ?? "")?.[1];
  const error = LOCATION.test(second?.text ?? "") ? third : second;
  if (line == null || statement === undefined || error?.pid !== line.pid) return null;
  // A colon would be that of a refused login's own message, which makes an imitated line longer than the names are.
  if (!error.text.includes(statement) || error.text.includes(":")) return null;
  if (Buffer.byteLength(error.text) + line.bytes < loginNames * IMITATED_BYTES_PER_NAME) return null;
  return { pid: line.pid, statement, needsSession: loginNames > 0, mayBeHarmless: line.xid === "0" };
}

/** After the severity. French has the second form. */
const MARKS = /: {2}| : {1,2}/g;
const MARKS_MAX = 3;
const SEVERITY = "[^a-z:\\s][^a-z:]{0,19}";
const TIME = String.raw`\d{4}-\d\d-\d\d \d\d:\d\d:\d\d(?:\.\d+)? [\w:+-]+`;
/** The escapes of `log_line_prefix`. All others write one word, or nothing. */
const ESCAPES: Readonly<Record<string, string>> = {
  m: TIME,
  t: TIME,
  s: TIME,
  p: String.raw`(\d+)`,
  c: String.raw`[0-9a-f]+(\.[0-9a-f]+)`,
  x: String.raw`(\d+)`,
  i: "[A-Za-z ]*",
  b: "[a-z ]*",
  q: "",
  "%": "%",
};

/** The reader gives null for a line that does not begin as PostgreSQL begins a message. */
function lineReader(prefix: string): (line: string) => Line | null {
  const headWith = (chosen: string) => {
    const source = prefix.replace(/%(-?\d*)(.?)|[^%]+/gs, (all, width: string | undefined, name: string) => {
      if (width === undefined) return RegExp.escape(all);
      const value = /[aud]/.test(name) ? chosen : (ESCAPES[name] ?? String.raw`\S*`);
      return width === "" ? value : ` *${value} *`;
    });
    return new RegExp(`^${source}${SEVERITY}$`);
  };
  // An application's name can look like the rest of the prefix. Its shortest and its longest reading then differ.
  const heads = [headWith(".{0,63}?"), headWith(".{0,63}")];
  const captured = escapesOf(prefix).filter((name) => "pcx".includes(name));
  return (whole) => {
    const line = whole.slice(0, LINE_CHARS_MAX);
    for (const { index, 0: mark } of line.matchAll(MARKS).take(MARKS_MAX)) {
      const [first, second] = heads.map((head) => head.exec(line.slice(0, index)));
      if (first == null) continue;
      const text = line.slice(index + mark.length).replace(/^26000: /, "");
      const escaped = (names: string) => {
        const group = captured.findIndex((name) => names.includes(name)) + 1;
        return group > 0 && first[group] === second?.[group] ? first[group] : undefined;
      };
      return { pid: pidOf(escaped("pc")), xid: escaped("x"), text, bytes: Buffer.byteLength(line) };
    }
    return null;
  };
}

/** A session's id ends with a dot and the process id in hexadecimal. */
function pidOf(text: string | undefined): number | null {
  if (text === undefined) return null;
  return text.startsWith(".") ? Number.parseInt(text.slice(1), 16) : Number(text);
}

const QUOTED = '"(?:[^"]|"")+"';
/** Quotes within a field are doubled, so no text of a client has the client's address, which stands between single ones. */
const CSV = new RegExp(
  `^${TIME},${QUOTED},${QUOTED},(\\d+),"[^",]+",(?:[^,]*,){5}(\\d+),[^,]*,26000,${QUOTED},{6}"([^"]+)",`,
);

function ofCsv(line: string): LoggedFailure | null {
  const [, pid, xid, query] = CSV.exec(line.slice(0, LINE_CHARS_MAX)) ?? [];
  return ofFields(Number(pid), Number(xid), query);
}

function ofJson(line: string): LoggedFailure | null {
  try {
    const { pid, txid, statement } = parseJson(line) as Record<string, unknown>;
    return ofFields(Number(pid), Number(txid), statement);
  } catch {
    // A full disk leaves half a line, and the next one is appended to it.
    return null;
  }
}

/** Of an error that says, in any language, that a prepared statement does not exist. */
function ofFields(pid: number, xid: number, query: unknown): LoggedFailure | null {
  const statement = DEALLOCATE.exec(String(query))?.[1];
  return statement === undefined ? null : { pid, statement, needsSession: false, mayBeHarmless: xid === 0 };
}

function settingOf({ settings }: LogSettings, name: string): string {
  return settings.find((each) => each.name === name)?.setting ?? "";
}

/** `log_line_prefix` */
export function prefixOf(settings: LogSettings): string {
  return settingOf(settings, "log_line_prefix");
}

/** Of the levels by type of process (since PostgreSQL 19), that of backends counts, or else the one without a type. */
function isAboveError(levels: string): boolean {
  const [, level = ""] =
    /\bbackend:(\w+)/i.exec(levels) ?? /(?:^|,)[\s"]*(\w+)[\s"]*(?:,|$)/.exec(levels) ?? [];
  return /^(?:log|fatal|panic)$/i.test(level);
}

/** Why the log does not show the failures, or not whose they are. Null: it does. */
export function whyUnlogged(settings: LogSettings): string | null {
  const value = (name: string) => settingOf(settings, name);
  const destination = value("log_destination").toLowerCase();
  if (!/stderr|csvlog|jsonlog/.test(destination)) return "log_destination names no file";
  for (const name of ["log_min_messages", "log_min_error_statement"]) {
    if (isAboveError(value(name))) return `${name} is above error`;
    const own = settings.overrides?.[name]?.first.find((each) => isAboveError(each.value));
    if (own !== undefined) return `${name} of ${own.role ?? own.database ?? "all roles"} is above error`;
  }
  if (value("logging_collector") === "on" && /csvlog|jsonlog/.test(destination)) return null;
  const escapes = escapesOf(prefixOf(settings)).join("");
  if (!/[pc]/.test(escapes)) return "log_line_prefix lacks %p";
  // Without a time, real lines are short enough to fit into the names of a refused login.
  return loginNamesIn(prefixOf(settings)) > 1 && !/[mt]/.test(escapes) ? "log_line_prefix lacks %m" : null;
}
