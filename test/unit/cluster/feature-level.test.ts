import { expect, test } from "bun:test";
import { defined } from "../../../src/base/assert.ts";
import { apply } from "../../../src/cluster/apply.ts";
import { FEATURE_LEVEL, OLDEST_LEVEL } from "../../../src/cluster/feature-level.ts";
import { command, formCommand } from "../store/sample.ts";

test("a log that begins below the oldest level stops the member, instead of giving it another state", () => {
  expect(() => apply(null, formCommand(undefined, undefined, OLDEST_LEVEL - 1))).toThrow();
  expect(apply(null, formCommand(undefined, undefined, OLDEST_LEVEL)).outcome.ok).toBe(true);
});

test("finishing the upgrade from the previous release changes only the level", () => {
  const before = defined(apply(null, formCommand(undefined, undefined, OLDEST_LEVEL)).state, "it is formed");
  const raise = command("raise", { kind: "raise-feature-level", level: FEATURE_LEVEL });
  expect(apply(before, raise).state).toEqual({ ...before, featureLevel: FEATURE_LEVEL });
});
