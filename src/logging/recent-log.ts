import type { Clock } from "../base/clock.ts";
import type { Log, LogFields } from "../base/log.ts";
import { shortened } from "../base/shortened.ts";

const KEPT_CHARACTERS = 512 * 1024;

/**
 * Wraps a log so that it remembers its latest lines for a support bundle. A member cannot read back a
 * container's output, and usually cannot read the journal either.
 */
export function rememberingLog(log: Log, clock: Clock): Log & { recent(): string } {
  const lines: string[] = [];
  let characters = 0;
  const remembering = (level: "error" | "warn" | "info") => (event: string, fields?: LogFields) => {
    log[level](event, fields);
    const line = lineOf({ level, time: new Date(clock.wallMs()).toISOString(), event }, fields);
    lines.push(line);
    characters += line.length;
    while (characters > KEPT_CHARACTERS) characters -= lines.shift()?.length ?? 0;
  };
  return {
    error: remembering("error"),
    warn: remembering("warn"),
    info: remembering("info"),
    debug: (event, fields) => log.debug(event, fields),
    recent: () => lines.join(""),
  };
}

function lineOf(head: LogFields, fields: LogFields = {}): string {
  try {
    return `${JSON.stringify({ ...head, ...fields, ...head }, shown)}\n`;
  } catch {
    // Fields with circular references must not stop the work that is being logged.
    return `${JSON.stringify(head)}\n`;
  }
}

function shown(_name: string, value: unknown): unknown {
  if (typeof value === "string") return shortened(value);
  return typeof value === "bigint" || value instanceof Error ? String(value) : value;
}
