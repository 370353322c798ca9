import { expect, test } from "bun:test";
import type { ProblemDocument } from "../../../src/api/http/problem.ts";
import { err, ok } from "../../../src/base/result.ts";
import { writeOutcomeOf } from "../../../src/console/acting/outcome.ts";
import { wording } from "../../support/wording/wording.ts";

const RESUME = { kind: "resume", reason: "a" } as const;
const problemOf = (status: number, over = {}): ProblemDocument => ({
  type: "",
  title: "",
  code: "",
  detail: "",
  status,
  ...over,
});

test.each([
  ["no answer", null, "unknown"],
  ["a commit that may still come", problemOf(504), "unknown"],
  ["a fault of the member", problemOf(500), "unknown"],
  ["a refusal after a first step", problemOf(409, { isPartlyDone: true }), "unknown"],
  ["a refusal", problemOf(409), "refused"],
  ["no leader", problemOf(503), "refused"],
] as const)("X4: %s", (_what, problem, kind) => {
  expect(writeOutcomeOf(RESUME, err({ problem, text: "" })).kind).toBe(kind);
});

test("failover is called on only if the answer has no pause", () => {
  expect(writeOutcomeOf(RESUME, ok([]))).toMatchObject({ text: wording("automatic-failover-is-on") });
  expect(writeOutcomeOf(RESUME, ok([{ reason: "b", by: "local", since: "" }]))).toMatchObject({
    text: wording("automatic-failover-is-paused", "b"),
  });
});

test("X4: a member without a leader does not end the doubt about an earlier attempt", () => {
  expect(writeOutcomeOf(RESUME, err({ problem: problemOf(503), text: "" }), true).kind).toBe("unknown");
});
