/** Declares the calls to a member's host that concern failovers and switchovers. */
import { parseMemberName } from "../../base/ids.ts";
import { hostCall, parseEmptyRequest, parseUnchecked } from "../host-call.ts";
import type { DivergedWal } from "./diverged-wal.ts";
import type { SessionsAndSlots, UnloggedTables } from "./impact-facts.ts";

/** Lists a former primary's diverged WAL, which it wrote and its successor never received. */
export const LIST_DIVERGED_WAL = hostCall({
  method: "list-forks",
  // Reading some minutes' worth of WAL takes seconds.
  deadlineMs: 8_000,
  request: parseEmptyRequest,
  answer: parseUnchecked<readonly DivergedWal[]>,
  answerField: "forks",
});

/** Lists the unlogged tables on a member's PostgreSQL. */
export const UNLOGGED_TABLES = hostCall({
  method: "unlogged-tables",
  // The deadline is short, because a user's command waits for the impact that is computed from the answer.
  deadlineMs: 2_500,
  request: parseEmptyRequest,
  answer: parseUnchecked<UnloggedTables>,
});

/** Counts the sessions and lists the replication slots on a member's PostgreSQL. */
export const LIST_SESSIONS_AND_SLOTS = hostCall({
  method: "server-users",
  deadlineMs: 2_000,
  request: parseEmptyRequest,
  answer: parseUnchecked<SessionsAndSlots>,
});

/**
 * Runs the hook `before-switchover` on the primary's host. The answer is the reason why the hook refuses, or
 * null if it agrees.
 */
export const BEFORE_SWITCHOVER = hostCall({
  method: "before-switchover",
  // The deadline is longer than a hook may take, and shorter than the API's client waits.
  deadlineMs: 25_000,
  request: (payload) => {
    const { to } = parseUnchecked<{ readonly to: unknown }>(payload);
    if (typeof to === "string" && parseMemberName(to).ok) return { to };
    throw new Error("a switchover goes to a member that has a name");
  },
  answer: parseUnchecked<string | null>,
  answerField: "why",
});
