import { expect, test } from "bun:test";
import type { ParametersDocument } from "../../../../src/api/parameters/parameter-documents.ts";
import { type Layer, notInEffectErrorOf } from "../../../../src/cli/parameters/not-in-effect.ts";
import { regex, wording } from "../../../support/wording/wording.ts";

const DIFFERS = { member: "m2", role: "standby", desired: "9MB", source: "default", isDrifting: true };
const FULL = { unapplied: [{ member: "m2", why: "configuring: ENOSPC" }] };

function judge(value: object, others: Partial<ParametersDocument>, layer: Layer = {}) {
  const parameters = [{ name: "work_mem", members: [{ ...DIFFERS, pendingRestart: false, ...value }] }];
  return notInEffectErrorOf(
    { drift: "correct", fileErrors: [], parameters, ...others } as ParametersDocument,
    layer,
  );
}

test("6: a member has not applied a value, or its removal", () => {
  const error = {
    exitCode: 6,
    message: expect.stringMatching(regex`${wording("is-not-in-force-on", "work_mem", "m2")}.*ENOSPC`),
  };
  expect(judge({}, FULL)).toMatchObject(error);
  expect(judge({ desired: null, source: "guacamole", isDrifting: false }, FULL)).toMatchObject(error);
});

test("ALTER SYSTEM: 5 where it is kept, 6 while it is to be reverted", () => {
  expect(judge({ source: "alter-system" }, { drift: "report" })?.exitCode).toBe(5);
  expect(judge({ source: "alter-system" }, {})?.exitCode).toBe(6);
});

test("5: PostgreSQL rejects its files", () => {
  const fileErrors = [{ member: "m2", file: "own.conf", line: 3, name: null, error: "syntax error" }];
  expect(judge({}, { fileErrors })).toMatchObject({
    exitCode: 5,
    message: expect.stringContaining("own.conf:3"),
  });
});

test("no error: a restart is pending, the member is down or not meant, or PostgreSQL computes the value", () => {
  expect(judge({ pendingRestart: true, isDrifting: false }, FULL)).toBeNull();
  expect(judge({ source: null, isDrifting: false }, FULL)).toBeNull();
  expect(judge({}, FULL, { member: "m1" })).toBeNull();
  expect(judge({}, FULL, { role: "primary" })).toBeNull();
  expect(judge({ desired: "-1", source: "override" }, {})).toBeNull();
});
