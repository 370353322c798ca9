/**
 * Makes a log readable for people. A line starts with a sentence, and a failure that repeats is logged only
 * when it first occurs and when it has stopped.
 */
import type { Log, LogFields } from "../base/log.ts";
import { sentenceOf } from "./log-sentences.ts";

/**
 * These events, and decisions with the reasons in `BOOKKEEPING`, only repeat what neighbouring lines say.
 * They are logged at the debug level.
 */
const CHATTER = /^(member\.acted|raft\.timing-changed)$/;
const BOOKKEEPING =
  /^(history-told|operation-(progress|done)|cohort-settl(ing|ed)|promotion-seen|not-leader)$/;
/**
 * Matches the names of the events that are failures. Audit and hook events are excluded, because each of
 * their lines is a separate record.
 */
const FAILURE = /^(?!audit\.|hook\.).*[.-](not-.*|failed|refused|unknown|unreadable|problem)$/;
/** A failure is considered over once it has not been repeated for this time. */
const QUIET_MS = 60_000;

export function readableLog(log: Log): Log {
  const failures = new Map<string, { readonly repeats: number; readonly timer: Timer }>();
  const writing =
    (level: "error" | "warn" | "info") =>
    (event: string, fields: LogFields = {}): void => {
      const text = sentenceOf(event, fields);
      const key = FAILURE.test(event) ? [event, ...Object.values(fields)].join("\n") : null;
      const before = key === null ? undefined : failures.get(key);
      const isChatter = CHATTER.test(event) || BOOKKEEPING.test(String(fields["reason"]));
      // Log collectors take a `text` field next to a `source` field for a line of that source program, so
      // this event uses `message`.
      const sentence = event === "log.dropped" ? { message: text } : { text };
      if (before === undefined) log[isChatter ? "debug" : level](event, { ...sentence, ...fields });
      if (key === null) return;
      const repeats = before === undefined ? 0 : before.repeats + 1;
      const end = () => {
        failures.delete(key);
        const ended = `This occurred ${repeats + 1} times, and not for the last minute: ${text ?? event}`;
        if (repeats > 0) log[level]("log.repeats-ended", { text: ended, ...fields, of: event, repeats });
      };
      clearTimeout(before?.timer);
      failures.set(key, { repeats, timer: setTimeout(end, QUIET_MS).unref() });
    };
  return { ...log, error: writing("error"), warn: writing("warn"), info: writing("info") };
}
