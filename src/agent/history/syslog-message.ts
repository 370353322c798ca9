/** Messages for syslog daemons, in ASCII: in the form of the protocol (RFC 5424), and in that of a host's local daemon. */

/** RFC 5424, table 2: the ones used here. */
export type SyslogSeverity = "error" | "warning" | "notice";

export interface SyslogMessage {
  /** The protocol's number, 0 to 23. */
  readonly facility: number;
  readonly severity: SyslogSeverity;
  readonly atMs: number;
  /** Empty: unknown. */
  readonly hostName: string;
  readonly appName: string;
  readonly processId: number;
  /** The type of the message, for filters. */
  readonly messageId: string;
  /** The release of this program. */
  readonly version: string;
  /** Counts the messages of this process, so that a reader notices missing ones. */
  readonly sequence: number;
  /** Is written as JSON. */
  readonly content: unknown;
}

const SEVERITIES: Readonly<Record<SyslogSeverity, number>> = { error: 3, warning: 4, notice: 5 };
/** After this one, `sequenceId` starts again. */
const SEQUENCE_MAX = 2_147_483_647;

const MONTHS = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];

/**
 * The form that a host's local daemon reads from its socket, that of `syslog(3)` (RFC 3164, section 4.1, without a host): neither
 * rsyslog nor journald accepts RFC 5424 there. One line, without a line break at its end.
 */
export function formatLocalSyslog(message: SyslogMessage): string {
  const { facility, severity, atMs, appName, processId, messageId } = message;
  const at = new Date(atMs);
  const two = (value: number) => String(value).padStart(2, "0");
  const day = String(at.getDate()).padStart(2, " ");
  const time = `${two(at.getHours())}:${two(at.getMinutes())}:${two(at.getSeconds())}`;
  const tag = word(appName.replace(/[:[\]]/g, ""), 32);
  const priority = facility * 8 + SEVERITIES[severity];
  const text = `${word(messageId, 32)} ${asciiJson(message.content)}`;
  return `<${priority}>${MONTHS[at.getMonth()]} ${day} ${time} ${tag}[${processId}]: ${text}`;
}

/** The form of RFC 5424. One line, without a line break at its end. */
export function formatSyslog(message: SyslogMessage): string {
  const { facility, severity, atMs, hostName, appName, processId, messageId } = message;
  const priority = facility * 8 + SEVERITIES[severity];
  const header = [
    `<${priority}>1`,
    new Date(atMs).toISOString(),
    word(hostName, 255),
    word(appName, 48),
    word(String(processId), 128),
    word(messageId, 32),
  ];
  const sequence = ((message.sequence - 1) % SEQUENCE_MAX) + 1;
  const meta = `[meta sequenceId="${sequence}"]`;
  const origin = `[origin software="${quoted(appName)}" swVersion="${quoted(message.version).slice(0, 32)}"]`;
  return `${header.join(" ")} ${meta}${origin} ${asciiJson(message.content)}`;
}

/** Printable ASCII without blanks. If nothing is left: `-`, the protocol's empty value. */
function word(text: string, lengthMax: number): string {
  const printable = text.replace(/[^\x21-\x7e]/g, "").slice(0, lengthMax);
  return printable === "" ? "-" : printable;
}

function quoted(text: string): string {
  return text.replace(/[^\x20-\x7e]/g, "").replace(/["\\\]]/g, "");
}

/** Without a byte order mark, daemons agree only on ASCII. */
function asciiJson(value: unknown): string {
  return JSON.stringify(value).replace(
    /[\u007f-\uffff]/g,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}

/** A message in a stream: its length comes first (RFC 6587, section 3.4.1). */
export function framed(message: string): string {
  return `${message.length} ${message}`;
}

/** An entry with values, and the number of values left out. */
export interface WithValues {
  readonly values: readonly unknown[];
  readonly untold: number;
}

/** The same entry with as many of its values as fit into this length, as JSON in ASCII. */
export function withinLength<Entry extends WithValues>(entry: Entry, lengthMax: number): Entry {
  let fitting = entry;
  while (fitting.values.length > 0 && asciiJson(fitting).length > lengthMax)
    fitting = { ...fitting, values: fitting.values.slice(0, -1), untold: fitting.untold + 1 };
  return fitting;
}
