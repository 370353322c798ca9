import { expect, test } from "bun:test";
import { planAdoption } from "../../../../src/cluster/adopt/plan.ts";
import { DEFAULT_SPEC, NEW_CLUSTER_CACHE } from "../../../../src/cluster/spec/spec.ts";
import { takeoverOf } from "../../../support/adopt/takeover.ts";

test("an adopted cluster warms its standbys only if somebody has asked for that", () => {
  const { spec } = planAdoption(takeoverOf());
  expect(spec({ ...DEFAULT_SPEC, cache: NEW_CLUSTER_CACHE })).not.toHaveProperty("cache");
  expect(spec({ ...DEFAULT_SPEC, cache: { warmStandbys: true } }).cache).toEqual({ warmStandbys: true });
});
