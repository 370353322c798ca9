import { describe, expect, test } from "bun:test";
import { describeEvent } from "../../../../src/api/history/describe-event.ts";
import { operationLineText } from "../../../../src/api/http/line-sentences.ts";
import { outcomeProblem } from "../../../../src/api/http/problem.ts";
import type { RefusalCode } from "../../../../src/cluster/command.ts";
import { recorded } from "../../../support/wording/outputs.ts";
import { wording } from "../../../support/wording/wording.ts";

const AT = { id: 7, atMs: 0 };
const cohort = { epoch: 1, standbys: "m2, m3", k: 1, isLeased: false };
const scheduled = { from: "m1", to: null, dueAtMs: 9, operation: "s", by: "ann" };

describe("a code in the cluster state", () => {
  test("is shown as a sentence, with readable fields", () => {
    expect(describeEvent({ ...AT, name: "cohort.changed", fields: { ...cohort, by: "leader" } })).toEqual({
      id: 7,
      name: "cohort.changed",
      at: "1970-01-01T00:00:00.000Z",
      message: recorded("cohort-changed"),
      fields: { ...cohort, cohort: wording("any-of", "1", "m2, m3"), by: "leader" },
    });
    const { message, fields } = describeEvent({ ...AT, name: "switchover.scheduled", fields: scheduled });
    expect(message).toEqual(recorded("ann-scheduled-switchover"));
    expect(fields["to"]).toBe(wording("best-standby-at-that-time"));
    const changed = { generation: 2, durability: "sync", changed: "timing.leaseMs", unnamed: 3, by: "ann" };
    expect(describeEvent({ ...AT, name: "spec.changed", fields: changed }).fields["changed"]).toBe(
      wording("words-and-more", "timing.leaseMs", "3"),
    );
  });

  test("is shown unchanged if it was stored as a sentence", () => {
    const stored = { ...AT, name: "cohort.changed", message: "as it was", fields: { cohort: "none" } };
    expect(describeEvent(stored)).toMatchObject({ message: "as it was", fields: { cohort: "none" } });
    expect(operationLineText({ atMs: 0, message: "as it was" })).toBe("as it was");
    const refused = { ok: false, code: "not-paused", message: "as it was", hint: null } as const;
    expect(outcomeProblem(refused).toDocument()).toMatchObject({ status: 409, detail: "as it was" });
  });

  // The second is a property that every object has.
  test.each(["primary.blessed", "constructor"])(
    "is shown as the code if only a newer release knows it: %s",
    (code) => {
      const fields = { member: "m1", epoch: 3 };
      const shown = `${code} (member: m1, epoch: 3)`;
      expect(describeEvent({ ...AT, name: code, fields })).toMatchObject({ message: shown, fields });
      expect(operationLineText({ atMs: 0, code, fields })).toBe(shown);
      expect(operationLineText({ atMs: 0, code, fields: {} })).toBe(code);
      const problem = outcomeProblem({ ok: false, code: code as RefusalCode }).toDocument();
      expect(problem).toMatchObject({ status: 409, code, detail: wording("it-was-refused", code) });
    },
  );

  test("for an exception in the rules is an internal error, not the caller's", () => {
    const { status, code, hint } = outcomeProblem({ ok: false, code: "command-failed" }).toDocument();
    expect({ status, code, hint }).toEqual({
      status: 500,
      code: "command-failed",
      hint: expect.stringContaining(wording("each-member-log")),
    });
  });
});
