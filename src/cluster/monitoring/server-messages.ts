/**
 * Parses PostgreSQL's log, and filters it for a support bundle. Any message may quote a statement, a row or a
 * command, and `RAISE` writes arbitrary text. So only messages that are known to be about the server itself
 * are kept, and the others are counted.
 */
import { parseJson } from "../../base/nesting.ts";
import { MASK } from "../spec/secrets.ts";

export interface Message {
  /**
   * The time and the process id. The rest of `log_line_prefix` is dropped, because it has texts that clients
   * choose.
   */
  readonly origin: string;
  readonly severity: string;
  readonly text: string;
}

/** Matches the start of the messages that are about the server itself, in PostgreSQL 15 to 18. */
export const SERVER_MESSAGE_START = new RegExp(
  `^(?:${[
    "starting (?:PostgreSQL|backup recovery|archive recovery|point-in-time recovery|logical decoding)",
    "listening on |ending log output|redirecting log output|Future log output",
    "(?:the )?database system |received (?:\\w+ shutdown|promote) request|received SIGHUP|shutting down",
    "aborting (?:any active transactions|startup)|abnormal database system|all server processes terminated",
    "terminating (?:any other|walsender|walreceiver|logical replication|connection (?:due to|because))",
    "issuing SIG|canceling (?:statement due to|(?:the )?wait for synchronous)",
    "[\\w -]+ \\(PID \\d+\\) (?:was terminated|exited)",
    "(?:checkpoint|restartpoint) (?:starting|complete)|checkpoints are occurring|recovery restart point",
    "entering standby mode|redo (?:starts|done|is not|in progress)|consistent recovery state|completed backup recovery",
    "recovery (?:stopping|has paused|aborted|ended|still waiting|finished waiting)|archive recovery complete",
    "last completed transaction|Last completed transaction|selected new timeline|new (?:target )?timeline",
    "requested (?:timeline|starting point|WAL segment|recovery stop point)|highest timeline|fetching timeline history",
    "(?:re)?started (?:WAL )?streaming|replication terminated|primary server contains no more|waiting for WAL",
    "invalid (?:record length|magic number|resource manager|contrecord|primary checkpoint|checkpoint record|page in block)",
    "unexpected (?:pageaddr|timeline|EOF on standby)|record with incorrect|incorrect resource manager|page verification failed",
    'restored log file |standby "[^"]*" is now|(?:archive|restore) command (?:failed|was terminated)|archiving write-ahead log',
    "could not (?:connect to the primary|receive data from|send data to|start WAL streaming|locate a valid|fork|bind|map|resize)",
    "could not (?:open|read|write|fsync|extend|create|remove|rename|stat|access|truncate|restore|load) (?:to |from )?" +
      "(?:file|directory|block|log|lock file|WAL|shared memory|any TCP|server certificate|private key|library|status of)",
    'streaming replication receiver "|replication slot "|invalidating (?:obsolete replication )?slot|out of (?:shared )?memory',
    'parameter "[\\w.]+" (?:changed|cannot be changed|removed)|configuration file "|hot standby is not possible',
    'logical replication \\w+(?: \\w+)? worker for subscription "|logical decoding found|deadlock detected',
    "process \\d+ (?:still waiting for|acquired) |sorry, too many clients|remaining connection slots|number of requested standby",
    "End of WAL reached|Latest checkpoint (?:is|in)|This server's history|The slot's restart_lsn|max_\\w+ = \\d+ is a lower",
    'database (?:is not accepting commands|"[^"]*" must be vacuumed)|could not flush dirty data|missing chunk number \\d',
    "The transaction has already committed locally|Consistent recovery state",
  ].join("|")})`,
);
/** After these words, even a message about the server quotes a command, a value or a connection string. */
const SENSITIVE_TAIL =
  /((?<!"synchronous_standby_names" )changed to |command (?=")|connection (?:string|option)|invalid URI|invalid \w+ value).*/;
/**
 * These severities terminate a process, and SQL cannot raise them. So apart from quoted texts, such a message
 * has only PostgreSQL's own words.
 */
export const FATAL_SEVERITIES: ReadonlySet<string> = new Set(["FATAL", "PANIC"]);
/** The labels of lines that belong to the preceding message. */
const SUPPLEMENT_LABELS = /^(?:DETAIL|HINT|CONTEXT|STATEMENT|QUERY|LOCATION|BACKTRACE)$/;

/**
 * Matches a severity in any language, and the SQLSTATE that follows it with `log_error_verbosity = verbose`.
 */
const SEVERITY = /(?<!\p{Lu})(\p{Lu}{3,14}|[\p{Lo}\p{sc=Georgian}]{1,16}) ?: {2}(?:[0-9A-Z]{5}: )?/u;
/** The severities in PostgreSQL's translations. Only `jsonlog` always has the severity in English. */
const SEVERITY_TRANSLATIONS = Object.entries({
  LOG: /^(?:LOGG|СООБЩЕНИЕ|ЗАПИСУВАННЯ|ჟურნალი|로그|日志)$/,
  WARNING: /^(?:WARNUNG|ATTEN[TZ]IONE?|VARNING|ПРЕДУПРЕЖДЕНИЕ|ПОПЕРЕДЖЕННЯ|გაფრთხილება|경고|警告)$/,
  ERROR: /^(?:FEHLER|ERREUR|ERRORE?|ERRO|FEL|ОШИБКА|ПОМИЛКА|შეცდომა|오류|错误)$/,
  FATAL: /^(?:FATAL[ET]|ВАЖНО|ФАТАЛЬНО|ფატალური|치명적오류|致命错误)$/,
  PANIC: /^(?:PANI(?:CO|K)|ПАН[ИІ]КА|პანიკა|손상|比致命错误.*)$/,
});
const TIME = /\d{4}-\d\d-\d\d \d\d:\d\d:\d\d(?:\.\d+)?(?: (?:[A-Z]{2,5}\b|[+-]\d+))?/;
/**
 * Matches a log whose lines have a prefix. In such a log, a line that starts with a severity is the output of
 * an external command.
 */
const PREFIXED_LINE = /^[^\t\n].* \p{Lu}{3,14} ?: {2}/mu;
const CSV_RECORD_BOUNDARY = /\n(?=\d{4}-\d\d-\d\d [\d:.]+ [^\s,]+,)/;

/** The format of PostgreSQL's log, as named in `log_destination`. */
export type LogFormat = "stderr" | "csvlog" | "jsonlog";

/** Translates a severity into English. Any other label, such as `DETAIL`, is returned unchanged. */
export function severityOf(label: string): string {
  return SEVERITY_TRANSLATIONS.find(([, translated]) => translated.test(label))?.[0] ?? label;
}

/**
 * Returns each message of a log, with an English severity. A detail, hint or context is a separate entry. The
 * texts are not masked, and may quote anything.
 */
export function parseServerLog(log: string, format: LogFormat): readonly Message[] {
  return LOG_PARSERS_BY_FORMAT[format](log).map((each) => ({ ...each, severity: severityOf(each.severity) }));
}

/**
 * Returns the messages about the server itself, one on each line, and counts of the others. The log may start
 * in the middle of a message.
 */
export function filterServerLog(log: string, format: LogFormat): string {
  const lines: string[] = [];
  const omittedCounts = new Map<string, number>();
  let firstOmittedOrigin = "";
  const flushOmittedCounts = (): void => {
    const counts = [...omittedCounts].map(([severity, count]) => `${count} ${severity}`);
    if (counts.length > 0) lines.push(`${firstOmittedOrigin}(left out: ${counts.join(", ")})\n`);
    omittedCounts.clear();
  };
  let wasKept = false;
  for (const message of LOG_PARSERS_BY_FORMAT[format](log)) {
    const { origin, severity } = message;
    const text = safeTextOf(message);
    if (SUPPLEMENT_LABELS.test(severity)) {
      if (wasKept && text !== null) lines.push(`${origin}${severity}:  ${text}\n`);
      continue;
    }
    wasKept = text !== null;
    if (wasKept) {
      flushOmittedCounts();
      lines.push(`${origin}${severity}:  ${text}\n`);
    } else {
      if (omittedCounts.size === 0) firstOmittedOrigin = origin;
      omittedCounts.set(severity, (omittedCounts.get(severity) ?? 0) + 1);
    }
  }
  flushOmittedCounts();
  return lines.join("");
}

/**
 * Filters the PostgreSQL messages in a text of guacamole's that ends with lines of PostgreSQL's log, or with
 * the output of one of PostgreSQL's programs.
 */
export function filterEmbeddedServerLog(text: string): string {
  const severityIndex = text.search(SEVERITY);
  if (severityIndex === -1) return text;
  // The first message's prefix stays with the preceding text. A space stands in for it, so that the line is
  // not taken for the output of a command.
  const prefix = severityIndex === 0 || text[severityIndex - 1] === "\n" ? "" : " ";
  return (
    text.slice(0, severityIndex) + filterServerLog(prefix + text.slice(severityIndex), "stderr").trimEnd()
  );
}

/** Returns the part of a message that is safe to show, or null if the whole message is left out. */
function safeTextOf({ severity, text }: Message): string | null {
  const [line = ""] = text.split("\n", 1);
  if (severity === "CONTEXT") return /^WAL redo at [0-9A-F/]+ for [\w/+]+/.exec(line)?.[0] ?? null;
  if (severity === "STATEMENT" || severity === "QUERY") return null;
  if (SERVER_MESSAGE_START.test(line)) return line.replace(SENSITIVE_TAIL, `$1${MASK}`);
  if (!FATAL_SEVERITIES.has(severity)) return null;
  // The quoted text is masked, but the reason that often follows a file name is kept. After a colon the text
  // may be anybody's, so it is kept only if it looks like an error message of the operating system.
  const [, before, after] = /^([^"'«»„“]*)"[^"]*"((?: [a-z ]+)?(?:: [A-Z][a-z/ -]+)?)$/.exec(text) ?? [];
  return before === undefined ? line.replace(/["'«»„“].*/, MASK) : `${before}${MASK}${after}`;
}

const JSON_FIELDS = ["timestamp", "pid", "error_severity", "message", "detail", "hint", "context"];

const LOG_PARSERS_BY_FORMAT: Readonly<Record<LogFormat, (log: string) => readonly Message[]>> = {
  stderr: (log) => {
    const hasPrefix = PREFIXED_LINE.test(log);
    return log.split("\n").flatMap((line) => {
      // PostgreSQL starts each continuation line of a message with a tab. Lines without a severity are the
      // output of external commands.
      const severityMatch = line.startsWith("\t") ? null : SEVERITY.exec(line);
      if (severityMatch === null || (severityMatch.index === 0 && hasPrefix)) return [];
      const prefix = line.slice(0, severityMatch.index);
      const origin = originOf(prefix, /\[(\d+)[\]-]/.exec(prefix)?.[1]);
      return [
        {
          origin,
          severity: severityMatch[1] ?? "",
          text: line.slice(severityMatch.index + severityMatch[0].length),
        },
      ];
    });
  },
  csvlog: (log) =>
    log.split(CSV_RECORD_BOUNDARY).flatMap((record) => {
      const fields = [...record.matchAll(/(?:"([^"]*(?:""[^"]*)*)"|([^,"]*)),/gy)].map(
        ([, quoted, plain]) => quoted?.replaceAll('""', '"') ?? plain,
      );
      return messagesOf([0, 3, 11, 13, 14, 15, 18].map((column) => fields[column]));
    }),
  jsonlog: (log) =>
    log.split("\n").flatMap((line) => {
      try {
        const record = parseJson(line) as Record<string, unknown>;
        return messagesOf(JSON_FIELDS.map((name) => record[name]));
      } catch {
        // The first line may lack its beginning, and the last line its end, so they may not be valid JSON.
        return [];
      }
    }),
};

function messagesOf([time, pid, severity, ...texts]: readonly unknown[]): readonly Message[] {
  if (typeof severity !== "string" || !/^[^\P{L}a-z]{2,16}$/u.test(severity)) return [];
  const origin = originOf(String(time), /^\d+$/.exec(String(pid))?.[0]);
  return [severity, "DETAIL", "HINT", "CONTEXT"].flatMap((label, index) =>
    texts[index] ? [{ origin, severity: label, text: String(texts[index]) }] : [],
  );
}

/**
 * Returns the id of the process that logged a message. Returns undefined if `log_line_prefix` has no `%p`.
 */
export const pidOf = ({ origin }: Message): string | undefined => /\[(\d+)\]/.exec(origin)?.[1];

function originOf(prefix: string, pid: string | undefined): string {
  const time = TIME.exec(prefix)?.[0];
  return `${time === undefined ? "" : `${time} `}${pid === undefined ? "" : `[${pid}] `}`;
}
