import { fstatSync } from "node:fs";
import pino from "pino";
import type { Log, LogFields } from "../base/log.ts";
import { mapValues } from "../base/records.ts";
import { shortenMessage } from "../base/shortened.ts";
import { LogOutput } from "./log-output.ts";
import { sentenceOf } from "./log-sentences.ts";
import { jsonLogLineToText } from "./text-line.ts";

const LEVELS = ["debug", "info", "warn", "error"] as const;
export type LogLevel = (typeof LEVELS)[number];

export type LogFormat = "json" | "text";

/** The log of a process, which can also carry the messages of other programs. */
export interface ProcessLog extends Log {
  /**
   * Writes a message of another program. That program's settings decide what is logged, so the message is
   * written whatever this log's level is, and is not shortened.
   */
  forwarded(fields: LogFields): void;
  readonly output: LogOutput;
}

/**
 * Creates a log that writes one event per line to standard output, with `time`, `level`, `event`, and the
 * fields of the event.
 */
export function processLog(
  level: LogLevel,
  format: LogFormat,
  commonFields: Readonly<Record<string, unknown>>,
): ProcessLog {
  const output = new LogOutput((lines) =>
    logger.warn({ message: sentenceOf("log.dropped", { lines }), source: "guacamole", lines }, "log.dropped"),
  );
  process.once("exit", () => output.finish());
  const logger = pino(
    {
      level: "debug",
      base: commonFields,
      timestamp: pino.stdTimeFunctions.isoTime,
      messageKey: "event",
      formatters: { level: (label) => ({ level: label }) },
    },
    pinoDestinationOf(output, format, isJournal(process.env["JOURNAL_STREAM"])),
  );
  const writerFor = (lineLevel: LogLevel): Log["info"] =>
    LEVELS.indexOf(lineLevel) < LEVELS.indexOf(level)
      ? () => undefined
      : (event, fields) => logger[lineLevel](withShortTexts(fields ?? {}), event);
  return {
    error: writerFor("error"),
    warn: writerFor("warn"),
    info: writerFor("info"),
    debug: writerFor("debug"),
    forwarded: (fields) => logger.info(fields, "log.line"),
    output,
  };
}

function withShortTexts(fields: LogFields): LogFields {
  return mapValues(fields, (value) => (typeof value === "string" ? shortenMessage(value) : value));
}

/**
 * Checks whether standard output goes to systemd's journal.
 * @param stream the value of `JOURNAL_STREAM`, which has the device and inode of the journal's stream.
 */
function isJournal(stream: string | undefined): boolean {
  if (stream === undefined) return false;
  const { dev, ino } = fstatSync(1);
  return stream === `${dev}:${ino}`;
}

/**
 * Maps pino's level numbers to the priorities that syslog(3) calls debug, informational, warning and error.
 */
const SYSLOG_PRIORITIES: Readonly<Record<number, number>> = { 20: 7, 30: 6, 40: 4, 50: 3 };

/**
 * Returns the destination to which pino writes. For the journal, each line is prefixed with its priority
 * (sd-daemon(3)), so that `journalctl -p warning` finds the line.
 */
function pinoDestinationOf(output: { write(line: string): unknown }, format: LogFormat, isJournal: boolean) {
  return {
    // This flag makes pino set `lastLevel` to the level of each line before it writes the line.
    [Symbol.for("pino.metadata")]: true,
    lastLevel: 30,
    write(json: string): void {
      const line = format === "text" ? jsonLogLineToText(json) : json;
      output.write(isJournal ? `<${SYSLOG_PRIORITIES[this.lastLevel] ?? 6}>${line}` : line);
    },
  };
}
