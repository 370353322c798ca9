import { fstatSync } from "node:fs";
import pino from "pino";
import type { Log, LogFields } from "../base/log.ts";
import { shortened } from "../base/shortened.ts";
import { LogOutput } from "./log-output.ts";
import { sentenceOf } from "./log-sentences.ts";
import { textLine } from "./text-line.ts";

const LEVELS = ["debug", "info", "warn", "error"] as const;
export type LogLevel = (typeof LEVELS)[number];

export type LogFormat = "json" | "text";

/** The log of a process, which can carry those of other programs. */
export interface ProcessLog extends Log {
  /** A message of another program. That program's settings decide what is logged, so it is written at any level, and whole. */
  forwarded(fields: LogFields): void;
  readonly output: LogOutput;
}

/** An event per line on standard output: `time`, `level`, `event`, and the fields of the event. */
export function processLog(
  level: LogLevel,
  format: LogFormat,
  bound: Readonly<Record<string, unknown>>,
): ProcessLog {
  const output = new LogOutput((lines) =>
    logger.warn({ message: sentenceOf("log.dropped", { lines }), source: "guacamole", lines }, "log.dropped"),
  );
  process.once("exit", () => output.finish());
  const logger = pino(
    {
      level: "debug",
      base: bound,
      timestamp: pino.stdTimeFunctions.isoTime,
      messageKey: "event",
      formatters: { level: (label) => ({ level: label }) },
    },
    toLines(output, format, isJournal(process.env["JOURNAL_STREAM"])),
  );
  const writing = (own: LogLevel): Log["info"] =>
    LEVELS.indexOf(own) < LEVELS.indexOf(level)
      ? () => undefined
      : (event, fields) => logger[own](withShortTexts(fields ?? {}), event);
  return {
    error: writing("error"),
    warn: writing("warn"),
    info: writing("info"),
    debug: writing("debug"),
    forwarded: (fields) => logger.info(fields, "log.line"),
    output,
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
