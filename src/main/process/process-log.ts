import { fstatSync } from "node:fs";
import pino from "pino";
import type { Log, LogFields } from "../../base/log.ts";
import { shortened } from "../../base/shortened.ts";
import { textLine } from "./text-line.ts";

export type LogLevel = "debug" | "info" | "warn" | "error";

/** Unwritten lines are tried again with the next one. Beyond this size new lines are dropped. */
const UNWRITTEN_BYTES_MAX = 1024 * 1024;

export type LogFormat = "json" | "text";

/** An event per line on standard output: `time`, `level`, `event`, and the fields of the event. */
export function processLog(
  level: LogLevel,
  format: LogFormat,
  bound: Readonly<Record<string, unknown>>,
): Log {
  // Synchronous: the line that says why a process ends must be written before it does.
  const output = pino.destination({ dest: 1, sync: true, maxLength: UNWRITTEN_BYTES_MAX });
  // A line that cannot be written, because the disk is full or gone, must not stop the work that it is about.
  output.on("error", () => undefined);
  const logger = pino(
    {
      level,
      base: bound,
      timestamp: pino.stdTimeFunctions.isoTime,
      messageKey: "event",
      formatters: { level: (label) => ({ level: label }), log: withShortTexts },
    },
    toLines(output, format, isJournal(process.env["JOURNAL_STREAM"])),
  );
  return {
    error: (event, fields) => logger.error(fields ?? {}, event),
    warn: (event, fields) => logger.warn(fields ?? {}, event),
    info: (event, fields) => logger.info(fields ?? {}, event),
    debug: (event, fields) => logger.debug(fields ?? {}, event),
  };
}

function withShortTexts(fields: LogFields): LogFields {
  return Object.fromEntries(
    Object.entries(fields).map(([name, value]) => [
      name,
      typeof value === "string" ? shortened(value) : value,
    ]),
  );
}

/** Whether standard output goes to systemd's journal, which the variable names by its device and inode. */
function isJournal(stream: string | undefined): boolean {
  if (stream === undefined) return false;
  const { dev, ino } = fstatSync(1);
  return stream === `${dev}:${ino}`;
}

/** By pino's numbers for its levels: what syslog(3) calls debug, informational, warning and error. */
const PRIORITIES: Readonly<Record<number, number>> = { 20: 7, 30: 6, 40: 4, 50: 3 };

/** The journal takes the priority from before the line (sd-daemon(3)), and `journalctl -p warning` finds it. */
function toLines(output: { write(line: string): unknown }, format: LogFormat, isJournal: boolean) {
  return {
    // pino notes the level of each line here before it writes it.
    [Symbol.for("pino.metadata")]: true,
    lastLevel: 30,
    write(json: string): void {
      const line = format === "text" ? textLine(json) : json;
      output.write(isJournal ? `<${PRIORITIES[this.lastLevel] ?? 6}>${line}` : line);
    },
  };
}
