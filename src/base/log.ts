export type LogFields = Readonly<Record<string, unknown>>;

/** A log line that has not been written yet, and that carries its own human-readable sentence in `text`. */
export type LogLine = LogFields & Readonly<{ level: keyof Log; event: string; text: string }>;

/**
 * The logger. Each line has a constant, dotted event name that one can search for, and fields whose names
 * include their units.
 *
 * `logging/log-sentences.ts` adds a human-readable sentence, unless the line already has one in `text`.
 *
 * The levels mean:
 * - `error`: An operation failed and had no effect.
 * - `warn`: An operation worked, but needs attention.
 * - `info`: A step was completed.
 */
export interface Log {
  error(event: string, fields?: LogFields): void;
  warn(event: string, fields?: LogFields): void;
  info(event: string, fields?: LogFields): void;
  debug(event: string, fields?: LogFields): void;
}
