import { describe, expect, test } from "bun:test";
import { restartStepOf } from "../../../../src/cluster/state.ts";
import { accepted, refusal } from "../../../support/applied-commands.ts";
import { clusterState, epoch, id, member } from "../../../support/situation.ts";

const STATE = clusterState();
const PLAN = {
  kind: "plan-restart",
  operationId: "op1",
  strategy: "auto",
  isPendingOnly: false,
  mayStall: false,
  timeoutMs: 60_000,
  targets: ["m1", "m2"].map((name) => ({ memberId: id(name), instance: `old-${name}` })),
} as const;
const BEGIN = {
  kind: "begin-restart-step",
  operationId: "op1",
  memberId: id("m2"),
  instance: "old-m2",
  method: "standby",
  epoch: epoch(1),
} as const;
const END = {
  kind: "end-restart-step",
  operationId: "op1",
  memberId: id("m2"),
  message: "m2 is back",
} as const;
const steer = (wish: "pause" | "resume" | "cancel") =>
  ({ kind: "steer-restart", operationId: "op1", wish }) as const;

describe("a planned restart", () => {
  test("is one at a time, for data members that stay, and is an operation", () => {
    const state = accepted(STATE, PLAN);
    expect(state.restart).toMatchObject({ operationId: "op1", step: null });
    expect(state.operations.at(-1)).toMatchObject({
      id: "op1",
      kind: "restart",
      status: "running",
      by: "ann",
    });
    expect(refusal(state, { ...PLAN, operationId: "op2" })).toBe("operation-running");
    expect(refusal(STATE, { ...PLAN, targets: [] })).toBe("member-unknown");
    const witness = clusterState({ members: [member("m1", { kind: "witness" })] });
    expect(refusal(witness, PLAN)).toBe("member-unsuitable");
  });

  test("takes one member after another, in the epoch in which it was decided", () => {
    const state = accepted(STATE, PLAN);
    expect(refusal(state, { ...BEGIN, epoch: epoch(2) })).toBe("stale-epoch");
    expect(refusal(state, { ...BEGIN, method: "in-place" })).toBe("member-unsuitable");
    const begun = accepted(state, BEGIN);
    expect(restartStepOf(begun, id("m2"))).toMatchObject({ instance: "old-m2" });
    expect(restartStepOf(begun, id("m1"))).toBeNull();
    expect(refusal(begun, { ...BEGIN, memberId: id("m3") })).toBe("operation-running");
    const switchover = {
      kind: "begin-switchover",
      targetId: id("m3"),
      operationId: "s",
      epoch: epoch(1),
    } as const;
    expect(refusal(begun, switchover)).toBe("operation-running");
    const ended = accepted(begun, END);
    expect(ended.restart?.targets.map(({ restarts }) => restarts)).toEqual([0, 1]);
    expect(refusal(ended, END)).toBe("stale-operation");
    const finish = {
      kind: "finish-operation",
      operationId: "op1",
      status: "succeeded",
      message: "done",
    } as const;
    expect(accepted(ended, finish)).toMatchObject({ restart: null });
  });

  test("can be paused and resumed; the member in progress is completed", () => {
    const held = accepted(STATE, PLAN, BEGIN, steer("pause"));
    const back = accepted(held, END);
    expect(back.operations.at(-1)?.phase).toBe("paused");
    expect(refusal(back, BEGIN)).toBe("operation-running");
    expect(accepted(back, steer("resume"), { ...BEGIN, memberId: id("m3") }).restart?.step).not.toBeNull();
  });

  test("is cancelled at once, or when the member in progress is back", () => {
    const idle = accepted(STATE, PLAN, steer("cancel"));
    expect([idle.restart, idle.operations.at(-1)?.status]).toEqual([null, "failed"]);
    const busy = accepted(STATE, PLAN, BEGIN, steer("cancel"));
    expect(busy.restart).toMatchObject({ cancelledBy: "ann", step: { memberId: id("m2") } });
    expect(refusal(accepted(busy, END), BEGIN)).toBe("operation-running");
  });

  test("does not keep a member from being removed, not even the one in progress", () => {
    const plan = { ...PLAN, targets: PLAN.targets.toReversed() };
    const remove = { kind: "remove-member", memberId: id("m2"), operationId: "op2" } as const;
    const planned = accepted(clusterState(), plan);
    expect(accepted(planned, remove).operations.at(-1)?.kind).toBe("remove");
    const { operations } = accepted(accepted(planned, BEGIN), remove);
    expect(operations.map(({ kind, status }) => `${kind} ${status}`)).toEqual([
      "restart running",
      "remove running",
    ]);
  });

  test("is the only operation that can be controlled", () => {
    const other = accepted(STATE, { kind: "reinitialize-member", memberId: id("m3"), operationId: "op1" });
    expect(refusal(other, steer("pause"))).toBe("not-steerable");
    expect(refusal(STATE, steer("cancel"))).toBe("stale-operation");
  });
});
