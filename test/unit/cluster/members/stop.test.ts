import { describe, expect, test } from "bun:test";
import { type ClusterState, memberById } from "../../../../src/cluster/state.ts";
import { accepted, refusal } from "../../../support/applied-commands.ts";
import { clusterState, cohort, epoch, id, member, reign, SHORT_SPEC } from "../../../support/situation.ts";

const HEALTHY = clusterState();
const stop = (name: string, operationId = "stop-1") =>
  ({ kind: "stop-member", memberId: id(name), operationId }) as const;
const start = (name: string, operationId = "start-1") =>
  ({ kind: "start-member", memberId: id(name), operationId }) as const;

const stoppedOf = (state: ClusterState, name: string) => memberById(state, id(name))?.stopped;
const operationsOf = ({ operations }: ClusterState) =>
  operations.map(({ kind, status }) => `${kind} ${status}`);

describe("a member that an operator stops", () => {
  test("is marked with who did it and why, until somebody starts it", () => {
    const stopped = accepted(HEALTHY, { ...stop("m2"), reason: "new disk", isHostAway: true });
    expect(stoppedOf(stopped, "m2")).toEqual({
      by: "ann",
      atMs: 1_000,
      reason: "new disk",
      isHostAway: true,
    });
    expect(refusal(stopped, stop("m2", "stop-2"))).toBe("member-stopped");
    const started = accepted(stopped, start("m2"));
    expect(stoppedOf(started, "m2")).toBeUndefined();
    expect(refusal(started, start("m2", "start-2"))).toBe("member-not-stopped");
  });

  test("can be started before it has stopped, and the other way round", () => {
    const turned = accepted(HEALTHY, stop("m2"), start("m2"), stop("m2", "stop-2"));
    expect(operationsOf(turned)).toEqual(["stop failed", "start failed", "stop running"]);
    expect(stoppedOf(turned, "m2")).toBeDefined();
  });

  test("runs again if the stop has failed", () => {
    const finish = { kind: "finish-operation", operationId: "stop-1", message: "" } as const;
    const stopped = accepted(HEALTHY, stop("m1"));
    expect(stoppedOf(accepted(stopped, { ...finish, status: "failed" }), "m1")).toBeUndefined();
    expect(stoppedOf(accepted(stopped, { ...finish, status: "succeeded" }), "m1")).toBeDefined();
  });

  test("runs after all if it is appointed primary", () => {
    const fence = { kind: "fence", epoch: epoch(1), reason: "member-lost", preferredId: null } as const;
    const appoint = {
      kind: "appoint",
      memberId: id("m2"),
      previousEpoch: epoch(1),
      cohort: cohort(1, "m3"),
      position: null,
      timelines: [],
      reason: "member-lost",
      passedOver: [],
    } as const;
    const appointed = accepted(HEALTHY, stop("m2"), fence, appoint);
    expect(stoppedOf(appointed, "m2")).toBeUndefined();
    expect(operationsOf(appointed)).toEqual(["stop failed"]);
  });

  test("is refused if commits would wait, or nobody were left", () => {
    const one = accepted(HEALTHY, stop("m3"));
    expect(refusal(one, stop("m2", "stop-2"))).toBe("stop-would-block");
    expect(refusal(one, stop("m1", "stop-2"))).toBe("stop-would-block");
    const durability = { mode: "quorum", synchronousStandbys: 1, onQuorumLoss: "degrade" } as const;
    const degrading: ClusterState = { ...one, spec: { ...SHORT_SPEC, durability } };
    expect(stoppedOf(accepted(degrading, stop("m2", "stop-2")), "m2")).toBeDefined();
    const alone = clusterState({
      members: [member("m1")],
      reign: reign({ cohort: cohort(0) }),
    });
    expect(refusal(alone, stop("m1"))).toBe("stop-would-block");
  });

  test("is refused for members that cannot be stopped, and during other operations except a clone, which it ends", () => {
    expect(refusal(HEALTHY, stop("m9"))).toBe("member-unknown");
    expect(refusal(clusterState({ reign: null }), stop("m2"))).toBe("not-initialized");
    const others = [member("m1"), member("m2", { kind: "witness" }), member("m3", { isLeaving: true })];
    const mixed = clusterState({ members: others });
    expect(refusal(mixed, stop("m2"))).toBe("member-unsuitable");
    expect(refusal(mixed, stop("m3"))).toBe("member-leaving");
    const reinitialize = { kind: "reinitialize-member", memberId: id("m2"), operationId: "op" } as const;
    const cloning = accepted(HEALTHY, reinitialize);
    expect(accepted(cloning, stop("m2")).operations.map(({ status }) => status)).toEqual([
      "failed",
      "running",
    ]);
    const stopped = accepted(HEALTHY, stop("m2"));
    expect(refusal(stopped, reinitialize)).toBe("member-stopped");
    const to = { kind: "begin-switchover", targetId: id("m2"), operationId: "s", epoch: epoch(1) } as const;
    expect(refusal(stopped, to)).toBe("operation-running");
    expect(refusal({ ...stopped, operations: [] }, to)).toBe("member-stopped");
    const restarting = accepted(HEALTHY, {
      kind: "plan-restart",
      operationId: "restart",
      strategy: "auto",
      isPendingOnly: false,
      mayStall: false,
      timeoutMs: 60_000,
      targets: [{ memberId: id("m3"), instance: "old" }],
    });
    expect(refusal(restarting, stop("m2"))).toBe("operation-running");
  });
});
