/** When clones and rewinds are ended, and what follows from their failures. */
import { expect, test } from "bun:test";
import { ActionFailed } from "../../../../src/agent/execute.ts";
import type { LocalPostgres } from "../../../../src/agent/ports.ts";
import { CopyWatch } from "../../../../src/agent/replication/copy-watch.ts";
import type { Clock } from "../../../../src/base/clock.ts";
import type { Log } from "../../../../src/base/log.ts";
import {
  NO_SPACE_FOR_REWIND,
  PHASE_AWAITING_CHECKPOINT,
} from "../../../../src/cluster/replication/copy-status.ts";
import { type ClusterState, memberById } from "../../../../src/cluster/state.ts";
import { decideMember } from "../../../../src/decision/decide-member.ts";
import { upstreamOf } from "../../../../src/decision/desired-settings.ts";
import type { MemberView } from "../../../../src/decision/member-view.ts";
import { wait } from "../../../../src/decision/plan.ts";
import {
  type RunningCopy,
  whyCopyUnwanted,
  whyStalled,
} from "../../../../src/decision/replication/abort-copy.ts";
import {
  cancelReinit,
  failReinit,
  sourceAddressOf,
} from "../../../../src/decision/replication/failed-copies.ts";
import { accepted } from "../../../support/applied-commands.ts";
import {
  clusterState,
  cohort,
  epoch,
  id,
  lsn,
  member,
  memberView,
  NOW_MS,
  observation,
  primary,
  promises,
  reign,
  type Seen,
  standby,
  timeline,
} from "../../../support/situation.ts";
import { recorded } from "../../../support/wording/outputs.ts";
import { regex, wording } from "../../../support/wording/wording.ts";

const STATE = clusterState({
  members: ["m1", "m2", "m3"].map((name) => member(name, { postgresAddress: `${name}:5432` })),
});
const ASKED = accepted(STATE, { kind: "reinitialize-member", memberId: id("m2"), operationId: "anew" });
const [REINIT] = ASKED.operations;
const RELEASED = { ...ASKED, reign: reign({ cohort: cohort(1, "m3") }) };
const CHECKSUM =
  "pg_basebackup ended with exit code 1: 1/2 kB\npg_basebackup: error: checksum error occurred";
const MINUTE_MS = 60_000;

const seenAs = (seen: Record<string, Seen>) =>
  new Map(Object.entries(seen).map(([name, each]) => [id(name), observation(name, each)]));
const SOUND = seenAs({ m1: { postgres: primary(1, ["m3"]) }, m3: { postgres: standby() } });

function copy(extra: Partial<RunningCopy>): RunningCopy {
  const times = { stillMs: 0, workedMs: 0, heardMs: 600 * MINUTE_MS };
  const source = upstreamOf(STATE, id("m1"));
  return {
    kind: "clone",
    phase: "copying",
    source,
    reinitId: null,
    wasReinitRequested: false,
    ...times,
    ...extra,
  };
}

test.each<[string, Partial<RunningCopy>, boolean]>([
  ["advances for hours", { workedMs: 600 * MINUTE_MS }, false],
  ["stands still while its source's host answers", { stillMs: 31_000 }, true],
  ["pauses after hours of work", { stillMs: 5 * MINUTE_MS, workedMs: 120 * MINUTE_MS }, false],
  ["waits for a checkpoint", { stillMs: 20 * MINUTE_MS, phase: PHASE_AWAITING_CHECKPOINT }, false],
  ["waits for one for ever", { stillMs: 30 * MINUTE_MS, phase: PHASE_AWAITING_CHECKPOINT }, true],
  ["has no network", { stillMs: 2 * MINUTE_MS, heardMs: 0 }, false],
  ["waits for TCP after a minute's outage", { stillMs: 2 * MINUTE_MS, heardMs: MINUTE_MS }, false],
  ["does not go on after that", { stillMs: 3 * MINUTE_MS, heardMs: 2 * MINUTE_MS }, true],
])("a copy that %s", (_, extra, isEnded) => {
  const view = memberView({ state: STATE, observations: SOUND });
  expect(whyStalled(view, copy(extra), NOW_MS) !== null).toBe(isEnded);
});

test("a copy from a silent member is given up early only if there is another", () => {
  const isEnded = (name: string, stillMs: number, silentMs: number, workedMs = 0) => {
    const observations = seenAs({
      m1: { postgres: primary(1, []) },
      [name]: { postgres: standby(), silentMs },
    });
    const running = copy({ source: upstreamOf(STATE, id(name)), stillMs, workedMs, heardMs: 0 });
    return whyStalled(memberView({ state: STATE, observations }), running, NOW_MS) !== null;
  };
  expect(isEnded("m3", 20_000, 20_000)).toBe(true);
  expect(isEnded("m3", 7_000, 20_000)).toBe(false);
  expect(isEnded("m3", 20_000, 10)).toBe(false);
  expect(isEnded("m1", 20_000, 20_000)).toBe(false);
  expect(isEnded("m3", MINUTE_MS, MINUTE_MS, 60 * MINUTE_MS)).toBe(false);
  expect(isEnded("m3", 2 * MINUTE_MS, 2 * MINUTE_MS, 60 * MINUTE_MS)).toBe(true);
});

test("operators end a copy by a stop, a new clone or a cancellation", () => {
  const isEnded = (state: ClusterState, extra: Partial<RunningCopy>, plan = wait("starting")) =>
    whyCopyUnwanted(memberView({ state }), plan, copy(extra)) !== null;
  expect(isEnded(STATE, {})).toBe(false);
  expect(isEnded(STATE, {}, wait("stopped-by-operator"))).toBe(true);
  expect(isEnded(STATE, { wasReinitRequested: true })).toBe(true);
  expect(isEnded(ASKED, { kind: "rewind" })).toBe(true);
  expect(isEnded(ASKED, { wasReinitRequested: true })).toBe(false);
  expect(isEnded(ASKED, { wasReinitRequested: true, stillMs: 10_000 })).toBe(true);
  expect(isEnded(ASKED, { wasReinitRequested: true, stillMs: 10_000, reinitId: "anew" })).toBe(false);
});

/** A member whose every copy ends with `error`. A turn gives the source's host, or the reason to wait. */
function failingMember(error: string | null, extra: Partial<MemberView> = {}) {
  const time = { nowMs: 0 };
  const watch = new CopyWatch(null, { nowMs: () => time.nowMs } as Clock, {} as Log);
  async function turn(state: ClusterState): Promise<string> {
    const seen = memberView({ state, observations: SOUND, ...extra });
    const view = { ...seen, failedCopies: watch.failures(seen, time.nowMs) };
    const plan = decideMember(view);
    watch.observe(view, plan, null, time.nowMs);
    const action = plan.actions.find((each) => each.kind === "clone" || each.kind === "rewind");
    if (action === undefined) return plan.reason;
    const result = async () => {
      if (error !== null) throw new ActionFailed(action.kind, "program-failed", error);
    };
    await Promise.allSettled([watch.perform(action, result)]);
    time.nowMs += 1;
    return `${action.kind} ${sourceAddressOf(action.source)}`;
  }
  async function turns(state: ClusterState, count: number): Promise<string[]> {
    const done: string[] = [];
    while (done.length < count) done.push(await turn(state));
    return done;
  }
  return { time, watch, turns };
}

test("after the same error twice a standby is copied, but only once no rule names the member", async () => {
  const { time, watch, turns } = failingMember(CHECKSUM);
  expect(await turns(ASKED, 3)).toEqual(["clone m1:5432", "clone m1:5432", "leaving-cohort"]);
  expect(watch.status.copyTrouble).toEqual({
    why: recorded("clone-from-has-failed-times"),
  });
  expect(await turns(RELEASED, 3)).toEqual(["clone m3:5432", "clone m3:5432", "clone-failed"]);
  expect(watch.status.copyTrouble?.failsOperationId).toBe("anew");
  expect(watch.status.copyTrouble?.why).toMatch(
    regex`${wording("was-given-up", "m1:5432")}.*${wording("has-failed-times", "m3:5432", "2")}`,
  );
  time.nowMs += 10_000;
  expect(await turns(RELEASED, 2)).toEqual(["clone m1:5432", "clone-failed"]);
  time.nowMs += 10_000;
  expect(await turns(RELEASED, 1)).toEqual(["clone-failed"]);
});

test("a primary that lets nobody in just now is not passed over, but a standby is", async () => {
  const { turns } = failingMember(
    'error: connection to server at "m1", port 5432 failed: FATAL: too many clients',
  );
  expect(new Set(await turns(RELEASED, 6))).toEqual(new Set(["clone m1:5432"]));
  const members = RELEASED.members.map((each) => ({ ...each, tags: { ...each.tags, isCloneSource: true } }));
  expect(await turns({ ...RELEASED, members }, 3)).toEqual([
    "clone m3:5432",
    "clone m3:5432",
    "clone m1:5432",
  ]);
});

test("a clone that never begins beside a running standby is ended", async () => {
  const hungUp = Promise.withResolvers<{ ok: true }>();
  const requests: unknown[] = [];
  const request = (asked: unknown) => {
    requests.push(asked);
    return hungUp.promise;
  };
  const local = { supervisor: { request } } as unknown as LocalPostgres;
  const watch = new CopyWatch(local, { nowMs: () => 0 } as Clock, {} as Log);
  const view = memberView({ state: ASKED, observations: SOUND });
  const plan = decideMember(view);
  for (const action of plan.actions) void watch.perform(action, () => new Promise(() => {}));
  for (const minutes of [0, 28, 29]) watch.observe(view, plan, null, NOW_MS + minutes * MINUTE_MS);
  expect(requests).toEqual([]);
  for (const minutes of [30, 31]) watch.observe(view, plan, null, NOW_MS + minutes * MINUTE_MS);
  expect(requests).toEqual([{ kind: "hang-up", what: "copy" }]);
});

const FORKED = {
  postgres: standby({
    walReceiver: null,
    replayedLsn: lsn(900),
    receivedLsn: lsn(900),
    timeline: timeline(1),
  }),
  promises: promises({ pledgedEpoch: epoch(1) }),
  primary: observation("m1", { postgres: primary(1, ["m3"]), promises: { walEpoch: epoch(2) } }),
};

test("a rewind that has changed nothing is repeated before it becomes a clone", async () => {
  const { turns } = failingMember("pg_rewind: error: could not find previous WAL record", FORKED);
  expect(await turns({ ...STATE, reign: reign({ epoch: epoch(2) }) }, 3)).toEqual([
    "rewind m1:5432",
    "rewind m1:5432",
    "clone m1:5432",
  ]);
});

test("a rewind without space is tried for ten minutes before it becomes a clone", async () => {
  const state = { ...STATE, reign: reign({ epoch: epoch(2), cohort: cohort(1, "m3") }) };
  const { time, turns } = failingMember(NO_SPACE_FOR_REWIND, FORKED);
  expect(await turns(state, 3)).toEqual(["rewind m1:5432", "rewind m1:5432", "disk-full"]);
  let next: string | undefined = "disk-full";
  while (next === "disk-full" && time.nowMs < 20 * MINUTE_MS) {
    time.nowMs += 10_000;
    expect(await turns(state, 1)).toEqual(["rewind m1:5432"]);
    [next] = await turns(state, 1);
  }
  expect(next).toBe("clone m1:5432");
  expect(time.nowMs).toBeWithin(9 * MINUTE_MS, 11 * MINUTE_MS);
});

test("a member that commits may wait for tries a clone between rewinds without space", async () => {
  const state = { ...STATE, reign: reign({ epoch: epoch(2), cohort: cohort(1, "m2") }) };
  const { time, turns } = failingMember(NO_SPACE_FOR_REWIND, FORKED);
  expect(await turns(state, 3)).toEqual(["rewind m1:5432", "rewind m1:5432", "clone m1:5432"]);
  time.nowMs += 10_000;
  expect(await turns(state, 1)).toEqual(["rewind m1:5432"]);
});

test("a clone has its turn where commits lack a standby, also if the start after a rewind outlasts the pause", async () => {
  const state = { ...STATE, reign: reign({ epoch: epoch(2), cohort: cohort(1) }) };
  const { time, turns } = failingMember(NO_SPACE_FOR_REWIND, FORKED);
  await turns(state, 2);
  time.nowMs += 11_000;
  expect(await turns(state, 1)).toEqual(["clone m1:5432"]);
});

const TOO_MANY =
  'pg_rewind: error: connection to server at "m1", port 5432 failed: ВАЖНО:  слишком много клиентов';

test("a rewind that the primary keeps refusing becomes a clone beside the old data, and is reported", async () => {
  const state = { ...STATE, reign: reign({ epoch: epoch(2), cohort: cohort(1) }) };
  const { time, watch, turns } = failingMember(TOO_MANY, FORKED);
  expect(await turns(state, 3)).toEqual(["rewind m1:5432", "rewind m1:5432", "clone m1:5432"]);
  expect(watch.status.copyTrouble?.why).toEndWith(
    "refuses the connection of pg_rewind: слишком много клиентов",
  );

  const seen = memberView({ state, observations: SOUND, ...FORKED });
  const [clone] = decideMember({ ...seen, failedCopies: watch.failures(seen, time.nowMs) }).actions;
  if (clone?.kind !== "clone") throw new Error("a clone is due");
  expect(clone.mayRemoveFirst).toBeUndefined();

  const lacksSpace = () => Promise.reject(new ActionFailed("clone", "unavailable", "only 1 MB are free"));
  await expect(watch.perform(clone, lacksSpace)).rejects.toThrow("only 1 MB");
  expect(watch.status.copyTrouble?.needsConnection).toBeUndefined();
  time.nowMs += 10_000;
  expect(await turns(state, 1)).toEqual(["rewind m1:5432"]);
  expect(watch.status.copyTrouble?.needsConnection).toBe(true);
});

test("the second clone without a stream in between is a warning", async () => {
  const needsClone = "it needs WAL from 0/1";
  const { watch, turns } = failingMember(null, { needsClone });
  await turns(STATE, 2);
  expect(watch.status).toEqual({});
  await turns(STATE, 1);
  expect(watch.status.copyTrouble?.why).toEndWith(wording("replaced-by-another", needsClone));
});

test("a failed or cancelled clone is taken back only if the member has data to go on with", () => {
  if (REINIT === undefined) throw new Error("the operation has begun");
  const dataAfter = (m2: Seen, how: "failure" | "cancellation") => {
    const copyTrouble = { why: "checksum error occurred", failsOperationId: "anew" };
    const seen = { state: ASKED, observations: seenAs({ m2: { ...m2, more: { ...m2.more, copyTrouble } } }) };
    const change = how === "failure" ? failReinit(seen, REINIT) : cancelReinit(seen, REINIT, "ada");
    if (change === null) return null;
    const state = accepted(ASKED, change);
    expect(state.operations[0]?.log.at(-1)?.message).toContain(how === "failure" ? "switchover" : "ada");
    return memberById(state, id("m2"))?.data;
  };
  const restored = { postgres: standby(), more: { isRestored: true } } as const;
  expect(dataAfter({ postgres: standby() }, "failure")).toBe("ready");
  expect(dataAfter({ postgres: standby() }, "cancellation")).toBe("ready");
  expect(dataAfter(restored, "failure")).toBe("replace");
  expect(dataAfter({ postgres: { kind: "absent" } }, "cancellation")).toBe("replace");
  expect(dataAfter({ postgres: standby({ systemIdentifier: "1" }) }, "cancellation")).toBe("replace");
});
