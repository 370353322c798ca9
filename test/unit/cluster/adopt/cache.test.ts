import { expect, test } from "bun:test";
import { planAdoption } from "../../../../src/cluster/adopt/plan.ts";
import { NEW_CLUSTER_CACHE } from "../../../../src/cluster/spec/spec.ts";
import { takeoverOf } from "../../../support/adopt/takeover.ts";
import { SHORT_SPEC } from "../../../support/situation.ts";

test("an adopted cluster warms its standbys only if somebody has asked for that", () => {
  const { spec } = planAdoption(takeoverOf());
  expect(spec({ ...SHORT_SPEC, cache: NEW_CLUSTER_CACHE })).not.toHaveProperty("cache");
  expect(spec({ ...SHORT_SPEC, cache: { warmStandbys: true } }).cache).toEqual({ warmStandbys: true });
});
