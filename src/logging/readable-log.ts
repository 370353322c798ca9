/** Makes a log readable for people: a line begins with a sentence, and a failure that repeats is logged at its beginning and its end. */
import type { Log, LogFields } from "../base/log.ts";
import { sentenceOf } from "./log-sentences.ts";

/** These events, and decisions with these reasons, only repeat what the lines beside them say. */
const CHATTER = /^(member\.acted|raft\.timing-changed)$/;
const BOOKKEEPING =
  /^(history-told|operation-(progress|done)|cohort-settl(ing|ed)|promotion-seen|not-leader)$/;
/** Failures are known by their names. Each line of the audit trail and of a hook is a record of its own. */
const FAILURE = /^(?!audit\.|hook\.).*[.-](not-.*|failed|refused|unknown|unreadable|problem)$/;
/** A failure has ended once it has not been repeated for so long. */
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
      // Collectors take a `text` beside a `source` for a line of that program.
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
