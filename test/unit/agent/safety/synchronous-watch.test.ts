import { describe, expect, test } from "bun:test";
import { SyncStandbyNamesWatch } from "../../../../src/agent/safety/synchronous-watch.ts";
import { type EpochState, epochFieldsOf } from "../../../../src/cluster/safety/epoch-state.ts";
import { type Action, act } from "../../../../src/decision/plan.ts";
import { PROVE_RULE } from "../../../../src/decision/safety/rule-settings.ts";
import { cohort, lsn, primary, reign } from "../../../support/situation.ts";
import { settingsWith } from "../../decision/safety/member-plans.ts";

const [M2, M3] = ['ANY 1 ("m2")', 'ANY 1 ("m3")'];

/** Each check finds the primary's WAL 10 bytes longer, and returns the setting with its position. */
function watching(present: EpochState = reign()) {
  const watch = new SyncStandbyNamesWatch();
  let writtenLsn = 0;
  const check = (setting: string, quorumName: string, isChanging = false, state = "streaming") => {
    writtenLsn += 10;
    const standbys = ["m2", "m3"].map((name) => ({
      ...{ name, state, pid: 1, role: "", client: "", replied: null, flushedLsn: null, replayedLsn: null },
      syncState: name === quorumName ? "quorum" : "async",
    }));
    const probed = {
      writtenLsn: lsn(writtenLsn),
      standbys,
      synchronousStandbyNames: setting,
      waitingCommits: [],
    };
    const { names, sinceLsn } = watch.observe({ ...primary(0, []), ...probed }, isChanging, present);
    return `${names} since ${sinceLsn}`;
  };
  const thrice = (...given: Parameters<typeof check>) => [1, 2, 3].map(() => check(...given)).at(-1);
  return { watch, check, thrice };
}

test("F1: each setting's position is that of the second check at which all WAL senders use it", () => {
  const { check, thrice } = watching();
  expect(thrice(M2, "m2")).toBe(`${M2} since 20`);
  expect(thrice(M3, "m3")).toBe(`${M3} since 50`);
  expect(check(M3, "m2")).toBe(`${M3} since 50`);
});

test("F1: the position advances while any streaming WAL sender has not read the setting", () => {
  const { check, thrice } = watching();
  check(M3, "m3");
  expect(thrice(M3, "nobody")).toBe(`${M3} since 40`);
  expect(thrice(M3, "m3")).toBe(`${M3} since 60`);
  expect(watching().thrice(M3, "m2", false, "catchup")).toBe(`${M3} since 20`);
});

test("F1: a new setting does not count until its plan, with the checkpoint, has finished", () => {
  const { check, thrice } = watching();
  expect(check(M2, "m2", true)).toBe(`${M2} since 10`);
  expect(check(M3, "m3", true)).toBe(`${M2} since 10`);
  expect(thrice(M3, "m3")).toBe(`${M3} since 40`);
});

test("a server that becomes the primary again starts afresh", () => {
  const { watch, thrice } = watching();
  thrice(M2, "m2");
  watch.forget();
  expect(thrice(M2, "m2")).toBe(`${M2} since 50`);
});

describe("F29: while the settled rule needs no standby, a new rule", () => {
  const FIRST_RULE = reign({ cohort: cohort(0), pendingCohort: cohort(1, "m2") });
  const configure = (k: number): Action => ({
    kind: "configure",
    ...epochFieldsOf(FIRST_RULE),
    settings: settingsWith(k === 0 ? null : { k, names: ["m2"] }),
  });
  const [reload, checkpoint] = [{ kind: "reload" }, { kind: "checkpoint" }] as const;
  const PROOF = act("configuring", configure(1), ...PROVE_RULE);

  test("is not reported by a new process, after a slow check, or after a plan that has not succeeded", () => {
    const { watch, thrice } = watching(FIRST_RULE);
    watch.recordPlanStart(PROOF);
    expect(thrice(M2, "m2", true)).toStartWith(" since");
    watch.forget();
    expect(thrice(M2, "m2", true)).toStartWith(" since");
    expect(thrice(M2, "m2")).toStartWith(" since");
  });

  test("is reported from a position after its checkpoint, also after a slow check", () => {
    const { watch, thrice } = watching(FIRST_RULE);
    thrice(M2, "m2");
    watch.recordPlanSuccess(PROOF);
    expect(thrice(M2, "m2")).toBe(`${M2} since 50`);
    watch.forget();
    watch.recordPlanStart(act("configuring", configure(1), reload));
    expect(thrice(M2, "m2")).toBe(`${M2} since 80`);
  });

  test("is not proven by a checkpoint without a reload of a rule before it", () => {
    for (const actions of [
      [checkpoint],
      [configure(1), reload],
      [configure(1), checkpoint, checkpoint],
      [configure(0), reload, checkpoint],
    ]) {
      const { watch, thrice } = watching(FIRST_RULE);
      watch.recordPlanSuccess(act("configuring", ...actions));
      expect(thrice(M2, "m2")).toStartWith(" since");
    }
  });

  test("needs another checkpoint once the setting may have been empty", () => {
    const [planned, seen] = [watching(FIRST_RULE), watching(FIRST_RULE)];
    for (const { watch } of [planned, seen]) watch.recordPlanSuccess(PROOF);
    planned.watch.recordPlanStart(act("configuring", configure(0), reload));
    seen.check("", "nobody");
    for (const { thrice } of [planned, seen]) expect(thrice(M2, "m2")).toStartWith(" since");
  });

  test("is the only setting that needs a checkpoint", () => {
    for (const ofEpoch of [{ pendingCohort: cohort(1, "m2") }, { cohort: cohort(0) }])
      expect(watching(reign(ofEpoch)).thrice(M2, "m2")).toBe(`${M2} since 20`);
  });
});
