/**
 * Finds failed `DEALLOCATE`s in PostgreSQL's log, in any format and language. Clients choose much of the log's text, so only whole
 * messages count, and a process id is taken only from where PostgreSQL has put it.
 */
import { parseJson } from "../../base/nesting.ts";
import type { LogFormat } from "../../cluster/monitoring/server-messages.ts";
import type { ServerSettings } from "../../cluster/parameters/server-settings.ts";
import { DRIVERS_NAME, type LoggedFailure } from "../../cluster/pooler/failed-deallocate.ts";

/** The parameters that `prefixOf` and `whyUnlogged` read. */
export const LOG_PARAMETERS = [
  "log_line_prefix",
  "log_destination",
  "logging_collector",
  "log_min_messages",
  "log_min_error_statement",
  "lc_messages",
];

export type LogSettings = Pick<ServerSettings, "settings" | "overrides">;

/** A line without these words is passed over. `log_statement` and the like write none of them for a `DEALLOCATE` that works. */
const SIGNS: Readonly<Record<LogFormat, RegExp>> = {
  stderr: /(?:: {2}| : )(?:DEALLOCATE|deallocate) |prepared statement "/g,
  csvlog: /,26000,"/g,
  jsonlog: /"state_code":"26000"/g,
};
/** Of one text. A driver that fails does so again. */
const LINES_MAX = 2_000;
/** Only the beginning of a line of text is looked at. */
const LINE_CHARS_MAX = 1_000;

const NAME = String.raw`[\w$.-]{1,63}`;
const DEALLOCATE = new RegExp(`^deallocate (?:prepare )?"?(${NAME})"? ?;?$`, "i");
const MISSING = new RegExp(`^prepared statement "(${NAME})" does not exist$`);

/** Whether `failuresIn` may find any. */
export function hasSigns(log: string, format: LogFormat): boolean {
  return log.search(SIGNS[format]) !== -1;
}

/**
 * @param log whole lines.
 * @param prefix `log_line_prefix`. Null: not known.
 * @returns one for each process, and for each kind of name.
 */
export function failuresIn(log: string, format: LogFormat, prefix: string | null): readonly LoggedFailure[] {
  const readLine = lineReader(prefix);
  const found = new Map<string, LoggedFailure>();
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
        ? ofLines([line, ...linesBefore(log, start)].map(readLine))
        : (format === "csvlog" ? ofCsv : ofJson)(line);
    if (failure !== null) found.set(`${failure.pid} ${DRIVERS_NAME.test(failure.statement)}`, failure);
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
  readonly text: string;
}

/** A role or a database has no longer name, so no forged line that a refused login brings into the prefix has room for more. */
const MESSAGE_BYTES_MIN = 24;

/** A statement after an error that quotes its name; or, where statements are not logged, the error with a driver's name. */
function ofLines([line, ...before]: readonly (Line | null)[]): LoggedFailure | null {
  if (line == null) return null;
  const { pid, text } = line;
  const missing = MISSING.exec(text)?.[1] ?? "";
  if (DRIVERS_NAME.test(missing)) return { pid, statement: missing };
  const statement = DEALLOCATE.exec(text)?.[1];
  if (statement === undefined) return null;
  for (const each of before) {
    if (each === null || each.pid !== pid) return null;
    const words = each.text.toLowerCase().split(/[^\w$.-]+/);
    const isLong = Buffer.byteLength(each.text) - statement.length >= MESSAGE_BYTES_MIN;
    if (isLong && words.includes(statement.toLowerCase())) return { pid, statement };
  }
  return null;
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
  i: "[A-Za-z ]*",
  b: "[a-z ]*",
  q: "",
  "%": "%",
};

/** The reader gives null for a line that does not begin as PostgreSQL begins a message. */
function lineReader(prefix: string | null): (line: string) => Line | null {
  const headWith = (chosen: string) => {
    const source = prefix?.replace(/%(-?\d*)(.?)|[^%]+/gs, (all, width: string | undefined, name: string) => {
      if (width === undefined) return RegExp.escape(all);
      const value = /[aud]/.test(name) ? chosen : (ESCAPES[name] ?? String.raw`\S*`);
      return width === "" ? value : ` *${value} *`;
    });
    return new RegExp(`^${source ?? "[^\\t].*"}${SEVERITY}$`);
  };
  // An application's name can look like the rest of the prefix. Its shortest and its longest reading then differ.
  const heads = [headWith(".{0,63}?"), headWith(".{0,63}")];
  return (whole) => {
    const line = whole.slice(0, LINE_CHARS_MAX);
    for (const { index, 0: mark } of line.matchAll(MARKS).take(MARKS_MAX)) {
      const [first, second] = heads.map((head) => head.exec(line.slice(0, index)));
      if (first == null) continue;
      const text = line.slice(index + mark.length).replace(/^26000: /, "");
      return { pid: first[1] === second?.[1] ? pidOf(first[1]) : null, text };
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
  `^${TIME},${QUOTED},${QUOTED},(\\d+),"[^",]+",(?:[^,]*,){7}26000,(${QUOTED}),{6}(${QUOTED})?`,
);

function ofCsv(line: string): LoggedFailure | null {
  const [, pid, ...fields] = CSV.exec(line.slice(0, LINE_CHARS_MAX)) ?? [];
  const [message, statement] = fields.map((field = "") => field.slice(1, -1).replaceAll('""', '"'));
  return pid === undefined ? null : ofFields(Number(pid), message, statement);
}

function ofJson(line: string): LoggedFailure | null {
  try {
    const { pid, message, statement } = parseJson(line) as Record<string, unknown>;
    return typeof pid === "number" ? ofFields(pid, message, statement) : null;
  } catch {
    // A full disk leaves half a line, and the next one is appended to it.
    return null;
  }
}

/** Of an error that says, in any language, that a prepared statement does not exist. */
function ofFields(pid: number, message: unknown, query: unknown): LoggedFailure | null {
  const words = String(message).split(/[^\w$.-]+/);
  const statement = DEALLOCATE.exec(String(query))?.[1] ?? words.find((word) => DRIVERS_NAME.test(word));
  return statement === undefined ? null : { pid, statement };
}

function settingOf({ settings }: LogSettings, name: string): string {
  return settings.find((each) => each.name === name)?.setting ?? "";
}

/** `log_line_prefix` */
export function prefixOf(settings: LogSettings): string {
  return settingOf(settings, "log_line_prefix");
}

/** In the log these rank above an error. */
const ABOVE_ERROR = /^(?:log|fatal|panic)$/i;
const ENGLISH = /^(?:$|C\b|POSIX|en)/;

/** Why the log does not show the failures, or not whose they are. Null: it does. */
export function whyUnlogged(settings: LogSettings): string | null {
  const value = (name: string) => settingOf(settings, name);
  const destination = value("log_destination").toLowerCase();
  if (!/stderr|csvlog|jsonlog/.test(destination)) return "log_destination names no file";
  if (ABOVE_ERROR.test(value("log_min_messages"))) return "log_min_messages leaves errors out";
  const own = settings.overrides?.["log_min_messages"]?.first.find((each) => ABOVE_ERROR.test(each.value));
  if (own !== undefined)
    return `log_min_messages of ${own.role ?? own.database ?? "all roles"} leaves errors out`;
  if (value("logging_collector") === "on" && /csvlog|jsonlog/.test(destination)) return null;
  if (!/%-?\d*[pc]/.test(prefixOf(settings).replaceAll("%%", ""))) return "log_line_prefix lacks %p";
  return ABOVE_ERROR.test(value("log_min_error_statement")) && !ENGLISH.test(value("lc_messages"))
    ? "log_min_error_statement leaves statements out, and lc_messages is not English"
    : null;
}
