import type { Clock } from "../base/clock.ts";
import type { Log, LogFields } from "../base/log.ts";
import { shortenMessage } from "../base/shortened.ts";

const REMEMBERED_CHARACTERS_MAX = 512 * 1024;

/**
 * Wraps a log so that it remembers its latest lines for a support bundle. A member cannot read back a
 * container's output, and usually cannot read the journal either.
 */
export function rememberingLog(log: Log, clock: Clock): Log & { recent(): string } {
  const lines: string[] = [];
  let characters = 0;
  const writerFor = (level: "error" | "warn" | "info") => (event: string, fields?: LogFields) => {
    log[level](event, fields);
    const line = lineOf({ level, time: new Date(clock.wallMs()).toISOString(), event }, fields);
    lines.push(line);
    characters += line.length;
    while (characters > REMEMBERED_CHARACTERS_MAX) characters -= lines.shift()?.length ?? 0;
  };
  return {
    error: writerFor("error"),
    warn: writerFor("warn"),
    info: writerFor("info"),
    debug: (event, fields) => log.debug(event, fields),
    recent: () => lines.join(""),
  };
}

function lineOf(fixedFields: LogFields, fields: LogFields = {}): string {
  try {
    return `${JSON.stringify({ ...fixedFields, ...fields, ...fixedFields }, jsonReplacer)}\n`;
  } catch {
    // Fields with circular references must not stop the work that is being logged.
    return `${JSON.stringify(fixedFields)}\n`;
  }
}

function jsonReplacer(_name: string, value: unknown): unknown {
  if (typeof value === "string") return shortenMessage(value);
  return typeof value === "bigint" || value instanceof Error ? String(value) : value;
}
