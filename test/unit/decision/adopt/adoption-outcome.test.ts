import { expect, test } from "bun:test";
import type { ClusterState, Operation } from "../../../../src/cluster/state.ts";
import { decideAdoptionOutcome } from "../../../../src/decision/adopt/adoption-outcome.ts";
import { type ClusterDecision, hold } from "../../../../src/decision/cluster-decision.ts";
import { decideOverdue } from "../../../../src/decision/members/decide-overdue.ts";
import {
  NO_OPERATION_WAITS,
  updateOperationWaits,
} from "../../../../src/decision/members/operation-waits.ts";
import { clusterState, clusterView, id, NOW_MS, type Seen, standby } from "../../../support/situation.ts";
import { regex, wording } from "../../../support/wording/wording.ts";

const OPERATION: Operation = {
  id: "op1",
  kind: "initialize",
  memberId: id("m1"),
  by: "ann",
  startedAtMs: 0,
  finishedAtMs: null,
  status: "running",
  phase: "cloning",
  log: [],
};

function viewOf(seen: Readonly<Record<string, Seen>>, passedMs: number, extra: Partial<ClusterState> = {}) {
  const state = clusterState({ operations: [OPERATION], ...extra });
  const view = clusterView(state, seen);
  return {
    ...view,
    waitsSeen: updateOperationWaits(NO_OPERATION_WAITS, state, view.observations, NOW_MS - passedMs),
  };
}

function said(decision: ClusterDecision | null): string | null {
  const change = decision?.kind === "propose" ? decision.change : null;
  if (change?.kind === "progress-operation") return change.message;
  return change?.kind === "finish-operation" ? `${change.status}: ${change.message}` : null;
}

/** Only members that are not named stream. */
function end(left: Readonly<Record<string, Seen>>, passedMs = 0): string | null {
  return said(decideAdoptionOutcome(viewOf(left, passedMs), OPERATION, ({ name }) => !(name in left), true));
}

function refusing(detail: string | null): Seen {
  const existing = {
    systemIdentifier: clusterState().systemIdentifier ?? "",
    serves: "standby",
    manager: null,
  } as const;
  return { postgres: { kind: "foreign", detail: "", existing }, more: { reason: "taking-over", detail } };
}

test("a takeover succeeds only with every member streaming", () => {
  expect(end({})).toBe(
    `succeeded: ${wording("takeover-end-accepts-writes", "m1")}${wording("and-streams-to", "m2, m3")}`,
  );
  expect(end({ m3: { postgres: standby() } })).toBeNull();
});

test("it fails at once with the reason why a standby is kept as it is, but not while another is on its way", () => {
  const m3 = refusing("/data is kept as it is: it was a primary itself");
  const left = wording("but-not-taken-over", wording("takeover-end-and-streams-to", "m2"), "m3", "is", "m3:");
  expect(end({ m3 })).toMatch(regex`^failed: .*${left}.*a primary itself`);
  expect(end({ m2: refusing(null), m3 })).toBeNull();
});

test("another failure, or silence, ends it only if it lasts", () => {
  const m3 = refusing("the primary was not asked: no route to host");
  expect(end({ m3 }, 59_000)).toBeNull();
  expect(end({ m3 }, 60_000)).toMatch(/^failed: .*no route to host/);
  expect(end({ m3: { ...m3, silentMs: 60_000 } })).toMatch(
    regex`^failed: .*${wording("decide-overdue-does-not-answer", "m3")}`,
  );
});

test("why the primary is not taken over is said once", () => {
  const options = { encoding: "UTF8", locale: "C", isExisting: true } as const;
  const begun = {
    initialization: { memberId: id("m1"), operationId: "op1", options },
    systemIdentifier: null,
  };
  const tell = (log: Operation["log"]) =>
    said(
      decideOverdue(
        viewOf({ m1: refusing("it does not end") }, 5_000, { ...begun, operations: [{ ...OPERATION, log }] }),
        hold("steady"),
      ),
    );
  const message = tell([]) ?? "";
  expect(message).toContain("it does not end");
  expect(tell([{ atMs: 0, message }])).toBeNull();
});
