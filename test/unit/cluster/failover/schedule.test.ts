import { describe, expect, test } from "bun:test";
import { eventText } from "../../../../src/api/history/describe-event.ts";
import { operationLineText } from "../../../../src/api/http/line-sentences.ts";
import { apply } from "../../../../src/cluster/apply.ts";
import type { Change } from "../../../../src/cluster/command.ts";
import type { ConfigDrift } from "../../../../src/cluster/observation.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { commandOf, refusal } from "../../../support/applied-commands.ts";
import { clusterState, epoch, id, member } from "../../../support/situation.ts";
import { recorded } from "../../../support/wording/outputs.ts";

const STATE = clusterState();
const WANTED = {
  kind: "schedule-switchover",
  scheduleId: "s1",
  primaryId: id("m1"),
  targetId: id("m3"),
  dueAtMs: 60_000,
} as const;
const BEGIN = {
  kind: "begin-switchover",
  targetId: id("m3"),
  operationId: "s1",
  epoch: epoch(1),
  scheduleId: "s1",
} as const;

function accepted(state: ClusterState, change: Change, by = "ann") {
  const applied = apply(state, commandOf(change, by));
  if (!applied.outcome.ok || applied.state === null) throw new Error("it was refused");
  return { state: applied.state, events: applied.events.map((each) => `${each.name}: ${eventText(each)}`) };
}

describe("a scheduled switchover", () => {
  test("is stored with its author, and ends with the first command that starts it", () => {
    const { state, events } = accepted(STATE, WANTED);
    expect(state.scheduledSwitchover).toMatchObject({ id: "s1", by: "ann", dueAtMs: 60_000, atMs: 1_000 });
    expect(events).toEqual([expect.stringContaining("switchover.scheduled: ")]);
    expect(events).toEqual([recorded("switchover-scheduled-switchover")]);
    const begun = accepted(state, BEGIN, "leader");
    expect(begun.state.scheduledSwitchover).toBeNull();
    expect(begun.state.switchover).toMatchObject({ operationId: "s1", targetId: id("m3") });
    expect(begun.state.operations.at(-1)).toMatchObject({ id: "s1", by: "ann", status: "running" });
    expect(begun.events).toEqual([expect.stringContaining("switchover.begun: ")]);
    expect(begun.events).toEqual([recorded("begun-as-scheduled")]);
    expect(refusal(begun.state, BEGIN)).toBe("not-scheduled");
  });

  test("is cancelled, and then cannot start", () => {
    const { state } = accepted(STATE, WANTED);
    const cancel = { kind: "cancel-switchover", scheduleId: "s1", reason: null } as const;
    const back = accepted(state, cancel, "bob");
    expect(back.state.scheduledSwitchover).toBeNull();
    expect(back.state.operations).toEqual([]);
    expect(back.events[0]).toContain("bob cancelled the scheduled switchover");
    expect(refusal(back.state, BEGIN)).toBe("not-scheduled");
    expect(refusal(back.state, cancel)).toBe("not-scheduled");
    expect(refusal(state, { ...cancel, scheduleId: "s0" })).toBe("not-scheduled");
  });

  test("that was not possible is a failed operation with its reason", () => {
    const { state } = accepted(STATE, WANTED);
    const cancel = { kind: "cancel-switchover", scheduleId: "s1", reason: "m3 does not stream" } as const;
    const ended = accepted(state, cancel, "leader");
    expect(ended.state.scheduledSwitchover).toBeNull();
    expect(ended.state.reign).toEqual(STATE.reign);
    const operation = ended.state.operations.at(-1);
    expect(operation).toMatchObject({ id: "s1", kind: "switchover", by: "ann", status: "failed" });
    expect(operation?.log.map(operationLineText).at(-1)).toEqual(recorded("it-was-not-done-does"));
    expect(ended.events).toEqual([expect.stringContaining("switchover.not-done: ")]);
    expect(ended.events).toEqual([recorded("switchover-not-done-scheduled-switchover")]);
  });

  test("is refused if it can never happen", () => {
    const { state } = accepted(STATE, WANTED);
    const refused = (over: Partial<typeof WANTED> | object, before: ClusterState = STATE) =>
      refusal(before, { ...WANTED, ...over });
    expect(refused({ scheduleId: "s2" }, state)).toBe("scheduled-already");
    expect(refused({ dueAtMs: 1_000 })).toBe("time-passed");
    expect(refused({ primaryId: id("m2") })).toBe("stale-epoch");
    expect(refused({ targetId: id("m1") })).toBe("member-unsuitable");
    expect(refused({ targetId: id("m9") })).toBe("member-unknown");
    expect(refused({}, { ...STATE, reign: null })).toBe("not-initialized");
    expect(refused({}, { ...STATE, pauses: [{ reason: "storage", by: "ann", atMs: 0 }] })).toBe("paused");
    const members = [member("m1"), member("m2"), member("m3", { isLeaving: true })];
    expect(refused({}, { ...STATE, members })).toBe("member-leaving");
  });

  test("records whose epoch should end, for the hooks that run afterwards", () => {
    const handsOver = { primaryId: id("m1"), epoch: epoch(1) };
    const { state } = accepted(STATE, WANTED);
    expect(accepted(state, BEGIN).state.operations.at(-1)).toMatchObject({ handsOver });
    const cancel = { kind: "cancel-switchover", scheduleId: "s1", reason: "m3 does not stream" } as const;
    expect(accepted(state, cancel).state.operations.at(-1)).toMatchObject({ handsOver });
  });
});

describe("the result of a hook", () => {
  const ran = {
    kind: "note-hook",
    hook: "after-switchover",
    isOk: false,
    attempts: 3,
    detail: "no route",
  } as const;

  test("is an event and nothing else", () => {
    const noted = accepted(STATE, { ...ran, memberId: id("m2") }, "m2");
    expect(noted.state).toBe(STATE);
    expect(noted.events).toEqual([expect.stringContaining("hook.failed: ")]);
    expect(noted.events).toEqual([recorded("hook-failed")]);
    const well = accepted(STATE, { ...ran, memberId: id("m2"), isOk: true, detail: "" }, "m2");
    expect(well.events).toEqual([expect.stringContaining("hook.ran: ")]);
    expect(well.events).toEqual([recorded("hook-ran")]);
  });

  test("is refused from an unknown member", () =>
    expect(refusal(STATE, { ...ran, memberId: id("m9") })).toBe("member-unknown"));
});

test("roles that gained superuser power during break-glass access are an event", () => {
  const change = { kind: "note-powerful-roles", role: "guacamole_bg_1", names: ["evil", "raised"] } as const;
  expect(accepted(STATE, change, "m1").events).toEqual([recorded("break-glass-left-behind-while")]);
});

test("a configuration that was changed by hand is an event, which says what happened to it", () => {
  const told = (drift: ConfigDrift) =>
    accepted(STATE, { kind: "note-drift", memberId: id("m2"), ...drift }, "m2").events[0];
  expect(told({ place: "alter-system", names: ["jit", "work_mem"], isLeft: true })).toStartWith(
    "config.drift: ",
  );
  expect(told({ place: "alter-system", names: ["jit", "work_mem"], isLeft: true })).toEqual(
    recorded("config-drift-alter-system-sets"),
  );
  expect(told({ place: "file", names: ["pg_hba.conf"], isLeft: false })).toStartWith("config.drift-undone: ");
  expect(told({ place: "file", names: ["pg_hba.conf"], isLeft: false })).toEqual(
    recorded("config-drift-undone-somebody-had"),
  );
});
