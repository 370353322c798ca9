/**
 * Formats messages for syslog daemons in ASCII: either as RFC 5424 defines them, or as a host's local daemon
 * expects them.
 */

/** The severities of RFC 5424, table 2, that guacamole uses. */
export type SyslogSeverity = "error" | "warning" | "notice";

export interface SyslogMessage {
  /** The syslog facility's number, from 0 to 23. */
  readonly facility: number;
  readonly severity: SyslogSeverity;
  readonly atMs: number;
  /** The name of this host, or the empty string if it is unknown. */
  readonly hostName: string;
  readonly appName: string;
  readonly processId: number;
  /** The type of the message, by which receivers can filter. */
  readonly messageId: string;
  /** The release of guacamole. */
  readonly version: string;
  /**
   * The number of this message among the messages of this process, so that a receiver can notice missing
   * ones.
   */
  readonly sequence: number;
  /** The payload, which is written as JSON. */
  readonly content: unknown;
}

const SEVERITIES: Readonly<Record<SyslogSeverity, number>> = { error: 3, warning: 4, notice: 5 };
/** The largest `sequenceId`. After this value the sequence restarts at 1. */
const SEQUENCE_MAX = 2_147_483_647;

const MONTHS = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];

/**
 * Formats a message as a host's local daemon reads it from its socket. This is the format of `syslog(3)` (RFC
 * 3164, section 4.1, without a host name), because neither rsyslog nor journald accepts RFC 5424 on that
 * socket. The result is one line without a final line break.
 */
export function formatLocalSyslog(message: SyslogMessage): string {
  const { facility, severity, atMs, appName, processId, messageId } = message;
  const at = new Date(atMs);
  const twoDigits = (value: number) => String(value).padStart(2, "0");
  const day = String(at.getDate()).padStart(2, " ");
  const time = `${twoDigits(at.getHours())}:${twoDigits(at.getMinutes())}:${twoDigits(at.getSeconds())}`;
  const tag = headerField(appName.replace(/[:[\]]/g, ""), 32);
  const priority = facility * 8 + SEVERITIES[severity];
  const text = `${headerField(messageId, 32)} ${asciiJson(message.content)}`;
  return `<${priority}>${MONTHS[at.getMonth()]} ${day} ${time} ${tag}[${processId}]: ${text}`;
}

/** Formats a message according to RFC 5424. The result is one line without a final line break. */
export function formatSyslog(message: SyslogMessage): string {
  const { facility, severity, atMs, hostName, appName, processId, messageId } = message;
  const priority = facility * 8 + SEVERITIES[severity];
  const header = [
    `<${priority}>1`,
    new Date(atMs).toISOString(),
    headerField(hostName, 255),
    headerField(appName, 48),
    headerField(String(processId), 128),
    headerField(messageId, 32),
  ];
  const sequence = ((message.sequence - 1) % SEQUENCE_MAX) + 1;
  const meta = `[meta sequenceId="${sequence}"]`;
  const origin = `[origin software="${parameterValue(appName)}" swVersion="${parameterValue(message.version).slice(0, 32)}"]`;
  return `${header.join(" ")} ${meta}${origin} ${asciiJson(message.content)}`;
}

/**
 * Reduces a text to printable ASCII without spaces. Returns `-`, the protocol's empty value, if nothing
 * remains.
 */
function headerField(text: string, lengthMax: number): string {
  const printable = text.replace(/[^\x21-\x7e]/g, "").slice(0, lengthMax);
  return printable === "" ? "-" : printable;
}

/** Removes the characters that cannot appear unescaped in a quoted ASCII parameter of RFC 5424. */
function parameterValue(text: string): string {
  return text.replace(/[^\x20-\x7e]/g, "").replace(/["\\\]]/g, "");
}

/**
 * Serializes a value as JSON in which all non-ASCII characters are escaped. Without a byte order mark,
 * daemons agree only on ASCII.
 */
function asciiJson(value: unknown): string {
  return JSON.stringify(value).replace(
    /[\u007f-\uffff]/g,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}

/** Frames a message for a stream by prefixing its length (RFC 6587, section 3.4.1). */
export function withLengthPrefix(message: string): string {
  return `${message.length} ${message}`;
}

/** An audit entry with changed values. `untold` is the number of values that are omitted. */
export interface EntryWithValues {
  readonly values: readonly unknown[];
  readonly untold: number;
}

/** Returns the entry with as many of its values as fit into `lengthMax` characters of ASCII JSON. */
export function truncateEntryValues<Entry extends EntryWithValues>(entry: Entry, lengthMax: number): Entry {
  let shortened = entry;
  while (shortened.values.length > 0 && asciiJson(shortened).length > lengthMax)
    shortened = { ...shortened, values: shortened.values.slice(0, -1), untold: shortened.untold + 1 };
  return shortened;
}
