/**
 * Makes a log readable for people. A line starts with a sentence, and a failure that repeats is logged only
 * when it first occurs and when it has stopped.
 */
import type { Log, LogFields } from "../base/log.ts";
import { sentenceOf } from "./log-sentences.ts";

/**
 * These events, and decisions with the reasons in `BOOKKEEPING_REASONS`, only repeat what neighbouring lines say.
 * They are logged at the debug level.
 */
const REDUNDANT_EVENTS = /^(member\.acted|raft\.timing-changed)$/;
const BOOKKEEPING_REASONS =
  /^(history-told|operation-(progress|done)|cohort-settl(ing|ed)|promotion-seen|not-leader)$/;
/**
 * Matches the names of the events that are failures. Audit and hook events are excluded, because each of
 * their lines is a separate record.
 */
const FAILURE_EVENTS = /^(?!audit\.|hook\.).*[.-](not-.*|failed|refused|unknown|unreadable|problem)$/;
/** A failure is considered over once it has not been repeated for this time. */
const FAILURE_OVER_AFTER_MS = 60_000;

export function readableLog(log: Log): Log {
  const failures = new Map<string, { readonly repeats: number; readonly timer: Timer }>();
  const writerFor =
    (level: "error" | "warn" | "info") =>
    (event: string, fields: LogFields = {}): void => {
      const text = sentenceOf(event, fields);
      const key = FAILURE_EVENTS.test(event) ? [event, ...Object.values(fields)].join("\n") : null;
      const previous = key === null ? undefined : failures.get(key);
      const isRedundant = REDUNDANT_EVENTS.test(event) || BOOKKEEPING_REASONS.test(String(fields["reason"]));
      // Log collectors take a `text` field next to a `source` field for a line of that source program, so
      // this event uses `message`.
      const sentence = event === "log.dropped" ? { message: text } : { text };
      if (previous === undefined) log[isRedundant ? "debug" : level](event, { ...sentence, ...fields });
      if (key === null) return;
      const repeats = previous === undefined ? 0 : previous.repeats + 1;
      const logSummary = () => {
        failures.delete(key);
        const summary = `This occurred ${repeats + 1} times, and not for the last minute: ${text ?? event}`;
        if (repeats > 0) log[level]("log.repeats-ended", { text: summary, ...fields, of: event, repeats });
      };
      clearTimeout(previous?.timer);
      failures.set(key, { repeats, timer: setTimeout(logSummary, FAILURE_OVER_AFTER_MS).unref() });
    };
  return { ...log, error: writerFor("error"), warn: writerFor("warn"), info: writerFor("info") };
}
