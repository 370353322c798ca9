/**
 * Masks the contents of table rows in PostgreSQL's log messages, for a container's output. Any error may
 * quote a row, in any language, and `RAISE` writes arbitrary text. So an error or warning is kept only as far
 * as it consists of known words and the names of objects.
 */
import { MASK } from "../spec/secrets.ts";
import { FATAL_SEVERITIES, type LogFormat, SERVER_MESSAGE_START, severityOf } from "./server-messages.ts";

/**
 * The kinds of objects. After one of these words, the text that PostgreSQL quotes is a name and not a value.
 */
const OBJECT_KINDS = `column relation table constraint index schema database role type function view sequence parameter extension slot
  publication subscription policy trigger statement cursor portal`;
/** The words of common errors and warnings. None of them reveals anything about a row. */
const KNOWN_WORDS = `${OBJECT_KINDS} a aborted access add aggregate already ambiguous among an and another appear are argument array at attempt be
  because been before block both but by cached call canceled cannot cast casts change check clause collation commands commit concurrent
  conflict connect connection contains copy could create current cutoff data date deadlock delete denied depend dependencies depends details
  division does drop due duplicate during end entry error exceeds exclusion execute exist exists expected explicit extra failed failing far
  field for foreign found freezing from given group has have identity if ignored in input insert integer into invalid is it key last literal
  lock log logical long malformed matches maximum might mismatch missing more must name near need new no not not-null null numeric objects
  obtain of on one only operator or origin other out overflow owner partition past permission plan prepared present processing progress
  publisher query range read read-only recovery reference referenced remote removing replica replicated replication requires result retried
  return returned row row-level security see serialize server should size start still subquery succeed superuser syntax target than the
  there this time timeout to too transaction transactions tuple tuples types unique until update used value values version violates was
  while with would write you zero`;
/**
 * The phrases in which PostgreSQL names an object without quotes, or gives a number that does not come from a
 * row.
 */
const KNOWN_PHRASES = [
  String.raw`(?:denied for|owner of) (?:table|view|sequence|function|schema|database|type|index|extension) [\w$]+`,
  String.raw`(?:syntax for type|value for enum|long for type|range for type) [\w ]+(?:\([\d,]+\))?(?:: )?`,
  String.raw`(?:PL/pgSQL )?function [\w.$]+\([\w ,.[\]]*\)|PL/pgSQL function inline_code_block|at RAISE`,
  String.raw`^operator does not exist: [\w ]+ [^\w\s]+ [\w ]+|^Key \([\w", ]+\)=|^COPY [\w$]+, line \d+(?:, column [\w$]+)?`,
  String.raw`^Process \d+ waits for \w+ on [\w ]+; blocked by process \d+|^WAL redo at [0-9A-F/]+ for [\w/+]+`,
  String.raw`^The failed archive command was: |(?:line|at character) \d+`,
];
const oneOf = (words: string) => `(?:${words.split(/\s+/).join("|")})`;
/**
 * Matches the start of a message that is safe to keep. The match ends at the first unknown word, colon or
 * bracket, where values may follow.
 */
const SAFE_MESSAGE_START = new RegExp(
  String.raw`^(?:(?:${KNOWN_PHRASES.join("|")}|${oneOf(OBJECT_KINDS)} "[\w.$-]+"|${oneOf(KNOWN_WORDS)}(?![\w@'-]|\.\w))[,.;]? ?)*`,
  "i",
);

/**
 * Messages with these severities are not masked, because they contain what the operator has chosen to log.
 */
const LOG_SEVERITY = /^(?:LOG|DEBUG\d?)$/;
/**
 * Matches the prefix of a line in the `stderr` format, up to the severity or a label such as `DETAIL`. In
 * Korean, one label has no spaces after it.
 */
const PREFIX_AND_LABEL = /^(.*?)(?:([^\P{L}a-z]{1,16}) ?: {2}|쿼리:)(?:[0-9A-Z]{5}: )?/su;
/**
 * Matches the fields of a `csvlog` record up to the SQLSTATE. They are followed by the message, detail, hint,
 * internal query, its position, and the context, whose labels are in `CSV_LABELS`.
 */
const CSV_LEADING_FIELDS = /^(?:(?:"(?:[^"]|"")*"|[^,"]*),){11}([^,"]+),[0-9A-Z]{5},/;
const CSV_LABELS = ["", "DETAIL", "HINT", "QUERY", "", "CONTEXT"];
const JSON_TEXT_FIELD = /(?<="(message|detail|hint|internal_query|context)":")(?:[^"\\]|\\.)*/g;

/** Masks the messages of one log. It must get them in their order, and each of them may be truncated. */
export class RowMask {
  /**
   * The line prefix of the last message if that message was about the server itself, and otherwise null. The
   * message's detail and hint have the same prefix, and are not masked either.
   */
  #lastServerMessagePrefix: string | null = null;

  shown(text: string, format: LogFormat): string {
    if (format === "csvlog") return this.#maskCsv(text);
    if (format === "jsonlog") return this.#maskJson(text);
    // PostgreSQL starts each continuation line of a message with a tab.
    return text.replace(/[^\n]+(?:\n\t[^\n]*)*/g, (message) => this.#maskStderr(message));
  }

  #maskStderr(message: string): string {
    if (message.startsWith("\t")) return MASK;
    const [leadingText, prefix = "", label = ""] =
      PREFIX_AND_LABEL.exec(message.split("\n", 1)[0] ?? "") ?? [];
    // A line without a label is the output of an external command, such as `archive_command`.
    return leadingText === undefined
      ? message
      : leadingText + this.#maskPart(label, message.slice(leadingText.length), prefix);
  }

  #maskCsv(record: string): string {
    const [leadingText, severity = ""] = CSV_LEADING_FIELDS.exec(record) ?? [];
    if (leadingText === undefined) return MASK;
    let column = 0;
    const rest = record.slice(leadingText.length).replace(/"((?:[^"]|"")*)"?|,/g, (field, text?: string) => {
      if (text === undefined) column += 1;
      const label = CSV_LABELS[column];
      if (text === undefined || label === undefined) return field;
      return `"${this.#maskPart(label || severity, text.replaceAll('""', '"')).replaceAll('"', '""')}"`;
    });
    return leadingText + rest;
  }

  #maskJson(record: string): string {
    const severity = /"error_severity":"(\w+)"/.exec(record)?.[1];
    if (severity === undefined) return MASK;
    return record.replace(JSON_TEXT_FIELD, (text, name: string) => {
      const label = name === "message" ? severity : name.toUpperCase();
      return this.#maskPart(label, text.replaceAll('\\"', '"')).replaceAll('"', '\\"');
    });
  }

  #maskPart(label: string, text: string, prefix = ""): string {
    if (/^(?:STATEMENT|LOCATION|BACKTRACE)$/.test(label)) return text;
    const isDetailOrHint = label === "DETAIL" || label === "HINT";
    const [isFatal, isLog] = [FATAL_SEVERITIES.has(severityOf(label)), LOG_SEVERITY.test(severityOf(label))];
    const isAboutServer = SERVER_MESSAGE_START.test(text);
    if (!isDetailOrHint) this.#lastServerMessagePrefix = isFatal || (isLog && isAboutServer) ? prefix : null;
    if (isLog || this.#lastServerMessagePrefix === prefix) return text;
    const safeStart = (isAboutServer ? /.*/ : SAFE_MESSAGE_START).exec(text)?.[0] ?? "";
    return safeStart === text ? text : `${safeStart.replace(/[^\s=]$/, "$& ")}${MASK}`;
  }
}
