import { expect, test } from "bun:test";
import type { OperationKind } from "../../../../src/cluster/history/operation-kind.ts";
import { isDataToBeReplaced } from "../../../../src/cluster/member.ts";
import type { ClusterState, Operation } from "../../../../src/cluster/state.ts";
import { hold } from "../../../../src/decision/cluster-decision.ts";
import {
  decideOverdue,
  OPERATION_STALL_MS_MAX,
  SILENT_WORK_MS_MAX,
} from "../../../../src/decision/members/decide-overdue.ts";
import {
  msWithoutProgress,
  NO_OPERATION_WAITS,
  updateOperationWaits,
} from "../../../../src/decision/members/operation-waits.ts";
import {
  clusterState,
  clusterView,
  epoch,
  id,
  member,
  NOW_MS,
  primary,
  type Seen,
  standby,
} from "../../../support/situation.ts";
import { regex, wording } from "../../../support/wording/wording.ts";

function operation(kind: OperationKind): Operation {
  const times = { startedAtMs: 0, finishedAtMs: null };
  return {
    id: "op1",
    kind,
    memberId: id("m3"),
    by: "ann",
    ...times,
    status: "running",
    phase: "begun",
    log: [],
  };
}

const STUCK: Seen = {
  postgres: standby({ walReceiver: null }),
  more: { reason: "disk-full", detail: "no space" },
};

function copying(doneBytes: number | null): Seen {
  return { ...STUCK, more: { work: { kind: "clone", phase: "copying", doneBytes, totalBytes: 100 } } };
}

/** The message with which an operation about m3 ends after this time without progress. */
function say(
  kind: OperationKind,
  passedMs: number,
  m3: Seen = STUCK,
  extra: Partial<ClusterState> = {},
): string | null {
  const state = clusterState({ operations: [operation(kind)], ...extra });
  const view = clusterView(
    state,
    { m1: { postgres: primary(1, ["m2"]) }, m3 },
    { leadingSinceMs: NOW_MS - passedMs },
  );
  const waitsSeen = updateOperationWaits(NO_OPERATION_WAITS, state, view.observations, NOW_MS - passedMs);
  const decision = decideOverdue({ ...view, waitsSeen }, hold("steady"));
  if (decision?.kind !== "propose") return null;
  const { change } = decision;
  if (change.kind === "abort-switchover") return `aborted: ${change.reason}`;
  return change.kind === "finish-operation" ? `${change.status}: ${change.message}` : change.kind;
}

test.each(["switchover", "reinitialize", "remove", "stop", "start"] as const)(
  "an operation of the kind %s ends without progress, with what it waits for",
  (kind) => {
    expect(say(kind, OPERATION_STALL_MS_MAX - 1)).toBeNull();
    const overdue = wording("decide-overdue-no-progress-for", "180");
    const cause = wording("member-says-reason", "m3", wording("reasons-disk-is-full"));
    expect(say(kind, OPERATION_STALL_MS_MAX)).toMatch(regex`^failed: ${overdue}.*${cause} \(no space\)$`);
  },
);

test("a start that waits for an operator says so once, long before it is overdue", () => {
  const withoutState: Seen = { ...STUCK, more: { reason: "promises-missing", detail: "move it" } };
  const failing: Seen = { ...STUCK, more: { startProblem: "no memory" } };
  for (const seen of [withoutState, failing]) {
    expect(say("start", 0, seen)).toBe("progress-operation");
    const operations = [
      { ...operation("start"), log: [{ atMs: 0, message: "m3 reports: an earlier error" }] },
    ];
    expect(say("start", 5_000, seen, { operations })).toBeNull();
    expect(say("start", OPERATION_STALL_MS_MAX, seen, { operations })).toStartWith("failed");
  }
});

test("a switchover whose primary does not stop is taken back", () => {
  const switchover = { operationId: "op1", epoch: epoch(1), targetId: id("m3") };
  expect(say("switchover", OPERATION_STALL_MS_MAX, STUCK, { switchover })).toMatch(
    regex`^aborted: .*${wording("has-not-shut-down")}`,
  );
});

test("work that shows no progress, and an initialization, have longer", () => {
  for (const kind of ["reinitialize", "start", "initialize"] as const) {
    expect(say(kind, SILENT_WORK_MS_MAX - 1, copying(null))).toBeNull();
    expect(say(kind, SILENT_WORK_MS_MAX, copying(null))).toStartWith("failed");
  }
});

test("an initialization is undone only while it has made nothing", () => {
  const none = { systemIdentifier: null, reign: null };
  expect(say("initialize", SILENT_WORK_MS_MAX, { postgres: { kind: "absent" } }, none)).toContain(
    wording("can-be-initialized-again"),
  );
  expect(say("initialize", SILENT_WORK_MS_MAX, STUCK, none)).toBeNull();
});

test("a backup ends if it stands still or its host is gone, and is not said to have failed there", () => {
  expect(say("backup", SILENT_WORK_MS_MAX - 1)).toBeNull();
  expect(say("backup", SILENT_WORK_MS_MAX)).toContain(wording("stands-still"));
  expect(say("restore", SILENT_WORK_MS_MAX)).toBeNull();
  expect(say("backup", OPERATION_STALL_MS_MAX, { ...STUCK, silentMs: OPERATION_STALL_MS_MAX })).toContain(
    wording("result-is-not-known"),
  );
});

test("a copy that grows is progress, and one that begins again and again is not", () => {
  const state = clusterState({ operations: [operation("reinitialize")] });
  const waited = (...looks: readonly (number | null)[]) => {
    const waitsSeen = looks.reduce(
      (seen, bytes, at) =>
        updateOperationWaits(seen, state, clusterView(state, { m3: copying(bytes) }).observations, at),
      NO_OPERATION_WAITS,
    );
    return msWithoutProgress({ waitsSeen, nowMs: looks.length - 1 }, "op1");
  };
  expect(waited(0, 10, 20)).toBe(0);
  expect(waited(0, 10, 10, 10)).toBe(2);
  expect(waited(null, 0, null, 0)).toBe(3);
  const attempts = (count: number) => Array.from({ length: count }, () => [null, 0, 10, 20]).flat();
  expect(waited(...attempts(2))).toBe(0);
  expect(waited(...attempts(20))).toBeGreaterThan(40);
});

test("data is replaced on request also if an earlier copy that never streamed has left its old data", () => {
  const asked = member("m3", { data: "replace", givenUpDataId: "second" });
  expect(isDataToBeReplaced(asked, "second", true)).toBe(true);
  expect(isDataToBeReplaced(asked, "third", false)).toBe(false);
  expect(isDataToBeReplaced(member("m3", { data: "replace" }), "second", true)).toBe(false);
});
