export type LogFields = Readonly<Record<string, unknown>>;

/** A line with its own sentence, before it is written. */
export type LogLine = LogFields & Readonly<{ level: keyof Log; event: string; text: string }>;

/**
 * Logging: a constant event name with dots, which one can search for, and fields with units.
 *
 * `logging/log-sentences.ts` adds a sentence for people, unless the line has its own in `text`.
 *
 * error = an operation failed and had no effect · warn = it worked, but needs attention · info = a step was done.
 */
export interface Log {
  error(event: string, fields?: LogFields): void;
  warn(event: string, fields?: LogFields): void;
  info(event: string, fields?: LogFields): void;
  debug(event: string, fields?: LogFields): void;
}
