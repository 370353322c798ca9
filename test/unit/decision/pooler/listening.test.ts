/** When a pooler closes its port, and what it goes by. */

import { expect, test } from "bun:test";
import { decideListening, type ListeningView } from "../../../../src/cluster/pooler/listening.ts";
import { areRulesStale } from "../../../../src/cluster/pooler/published-rules.ts";
import { judgeOtherPoolers, type OtherPoolersView } from "../../../../src/decision/pooler/other-poolers.ts";
import { ALL_LOGINS, ReadOnlyWatch } from "../../../../src/supervisor/pooler/read-only-watch.ts";

const FAILURE = { sinceMs: 0, borneMs: 5_000, kind: "other", crowdedUntilMs: null } as const;
const FAILED: ListeningView = {
  closedFor: null,
  holdsWriters: false,
  servedReadersAtMs: null,
  isPaused: false,
  check: FAILURE,
  others: "serve",
  othersFailedAtMs: Number.NEGATIVE_INFINITY,
  rulesStaleSinceMs: null,
  patienceMs: 6_500,
  nowMs: 6_500,
};
const CLOSED = { closedFor: "cut-off" } as const;
const READ = { others: "unheard", servedReadersAtMs: 6_000 } as const;
const HANGS = { others: "unheard", isCutOff: true, check: { ...FAILURE, borneMs: 10_500 } } as const;
const FENCED = { ...HANGS, check: { ...FAILURE, kind: "read-only" }, nowMs: 1_000 } as const;

test.each<[string, Partial<ListeningView>, boolean, string]>([
  ["it has failed for the patience", {}, false, "another-serves"],
  ["for less", { nowMs: 6_499 }, true, "borne"],
  ["a silence is borne for longer", { check: { ...FAILURE, borneMs: 10_500 } }, true, "borne"],
  ["it holds clients", { isPaused: true, rulesStaleSinceMs: 0 }, true, "holds-clients"],
  ["all fail alike", { others: "fail" }, true, "none-better"],
  ["the others wait for a primary", { others: "wait" }, true, "none-better"],
  ["another is the first to recover", { othersFailedAtMs: 5_000 }, true, "borne"],
  ["the server is full", { check: { ...FAILURE, kind: "crowded" } }, true, "none-better"],
  ["a full server has changed its message", { check: { ...FAILURE, crowdedUntilMs: 1_000 } }, true, "borne"],
  [
    "the new message has another cause",
    { check: { ...FAILURE, crowdedUntilMs: 1_000 }, nowMs: 7_500 },
    false,
    "another-serves",
  ],
  ["it is cut off", { others: "unheard" }, false, "cut-off"],
  ["its member is cut off, and has waited already", HANGS, false, "cut-off"],
  ["its member is not cut off for long yet", { ...HANGS, isCutOff: false }, true, "borne"],
  ["its queries passed long after the member's cut", { ...HANGS, nowMs: 6_499 }, true, "borne"],
  ["its member is cut off, and readers may be there", { ...HANGS, mayHaveReaders: true }, true, "readers"],
  ["no reader was served in the end", { ...HANGS, mayHaveReaders: true, nowMs: 10_500 }, false, "cut-off"],
  ["the last one's member is cut off", { ...HANGS, others: "unheard-before" }, true, "last"],
  ["its own primary is fenced", FENCED, false, "cut-off"],
  ["no load balancer knows of the fence yet", { ...FENCED, nowMs: 999 }, true, "borne"],
  ["the fence is about to end", { ...FENCED, others: "serve" }, true, "borne"],
  ["it is cut off, and serves readers", READ, true, "readers"],
  ["their server has failed too", { ...READ, servedReadersAtMs: 0 }, false, "cut-off"],
  ["readers have another pooler", { ...READ, others: "serve" }, false, "another-serves"],
  ["readers would meet old rules", { ...READ, rulesStaleSinceMs: 0 }, false, "stale-rules"],
  ["closed, and left alone with readers", { ...CLOSED, ...READ }, true, "readers"],
  ["opened for readers", { ...READ, holdsWriters: true, check: "none-yet" }, true, "readers"],
  ["its cut has just ended", { holdsWriters: true, othersFailedAtMs: 6_000 }, true, "readers"],
  ["the last is cut off", { others: "unheard-before" }, true, "last"],
  [
    "its password is old",
    { others: "unheard-before", check: { ...FAILURE, kind: "refused" } },
    false,
    "login-refused",
  ],
  ["its rules are old", { check: "passed", others: "fail", rulesStaleSinceMs: 0 }, false, "stale-rules"],
  ["its member restarts as the rules change", { check: "passed", rulesStaleSinceMs: 1_000 }, true, "serves"],
  ["its member is merely down", { check: "passed", others: "unheard" }, true, "serves"],
  ["closed, and a query passes", { ...CLOSED, check: "passed" }, true, "serves"],
  ["closed, and no query has ended", { ...CLOSED, check: "none-yet" }, false, "cut-off"],
  ["closed, and its new process fails", { ...CLOSED, nowMs: 1 }, false, "another-serves"],
  ["closed in a switchover", { ...CLOSED, others: "wait" }, false, "cut-off"],
  ["closed, and no other can serve", { ...CLOSED, others: "fail" }, true, "none-better"],
  ["closed, with old rules", { ...CLOSED, others: "fail", rulesStaleSinceMs: 6_000 }, false, "stale-rules"],
])("%s", (_, view, listens, reason) => {
  expect<unknown>(decideListening({ ...FAILED, ...view })).toEqual({ listens, reason });
});

/** For each of m1, m2, …: `self`, `none` without a pooler, `silent`, `refusing`, `doubtful`, or its pooler's state. m1 is the primary. */
function viewOf(hosts: string, hasLeader: boolean): OtherPoolersView {
  const all = hosts.split(" ").map((word, at) => ({ id: `m${at + 1}`, word }));
  const observationOf = ({ id, word }: (typeof all)[number]) => {
    const state = word === "doubtful" ? { state: "serving", hasFailed: true } : { state: word };
    const isConnected = !["silent", "refusing", "none"].includes(word);
    return [id, { isConnected, heardAtMs: 0, status: { pooler: { address: id, ...state } } }] as const;
  };
  const members = all.map(({ id, word }) => ({ id, hasPooler: word !== "none" }));
  return {
    state: { members, reign: { primaryId: "m1" }, spec: { timing: { suspectMs: 1_000 } } },
    selfId: all.find(({ word }) => word === "self")?.id,
    observations: new Map(all.map(observationOf)),
    voterIds: all.map(({ id }) => id),
    refusing: new Set(all.filter(({ word }) => word === "refusing").map(({ id }) => id)),
    hasLeader,
    nowMs: 0,
  } as never;
}

test.each([
  ["self failing serving", true, "serve"],
  ["self read-only closed", true, "serve"],
  ["self doubtful failing", true, "wait"],
  ["self paused down", true, "wait"],
  ["self failing closed", true, "fail"],
  ["silent self failing", true, "fail"],
  ["self silent silent", false, "unheard"],
  ["silent self silent", false, "unheard"],
  ["silent silent self", false, "unheard-before"],
  ["self refusing refusing", false, "unheard-before"],
  ["self none none", false, "fail"],
  ["self silent", false, "fail"],
])("the others of %s, with a leader: %p", (hosts, hasLeader, others) => {
  expect<string>(judgeOtherPoolers(viewOf(hosts, hasLeader))).toBe(others);
});

test("a primary that is cut off does not go by the others' last statuses", () => {
  const view = viewOf("self serving serving", false);
  expect(judgeOtherPoolers(view)).toBe("serve");
  Object.assign(view.observations.get(view.selfId)?.status ?? {}, { reason: "cut-off" });
  expect([judgeOtherPoolers(view), judgeOtherPoolers({ ...view, hasLeader: true })]).toEqual([
    "unheard",
    "serve",
  ]);
});

test("only later rules of the same cluster make a pooler's stale", () => {
  const shown = [
    "rules 8 of ours",
    "rules 7 of ours",
    "rules 6 of ours",
    "rules 8 of theirs",
    "standard public schema",
  ];
  const own = { clusterId: "ours", rulesRevision: 7 };
  expect(shown.map((text) => areRulesStale(text, own, true))).toEqual([true, false, false, false, false]);
  expect([true, false].map((isAlone) => areRulesStale("rules 0 of ours", own, isAlone))).toEqual([
    true,
    false,
  ]);
});

test("the rules from before a reset, which the primary still shows, are not later ones", () => {
  const own = { clusterId: "ours", rulesRevision: null, generation: 9 };
  expect(["rules 7 of ours", "rules 10 of ours"].map((text) => areRulesStale(text, own, false))).toEqual([
    false,
    true,
  ]);
});

test("a read-only window is over by a check that began after it, and counts from the last one before it", () => {
  const [watch, shop] = [new ReadOnlyWatch(), { role: "", database: "shop" }];
  watch.record([], 1_010, 1_000);
  watch.record([ALL_LOGINS], 1_500);
  watch.record([], 1_600, 1_400);
  expect(watch.endedWindows).toEqual([]);
  watch.record([shop], 2_010, 2_000);
  expect(watch.endedWindows).toMatchObject([{ ...ALL_LOGINS, sinceMs: 1_000 }]);
  watch.forget(watch.endedWindows);
  watch.record([], 3_010, 3_000);
  const { endedWindows: ended } = watch;
  expect(ended).toMatchObject([{ ...shop, sinceMs: 1_400 }]);
  // It opens again while its traces are removed.
  watch.record([shop], 4_010, 4_000);
  watch.forget(ended);
  watch.record([], 5_010, 5_000);
  expect(watch.endedWindows).toMatchObject([shop]);
});
