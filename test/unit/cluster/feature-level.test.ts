import { expect, test } from "bun:test";
import type { Epoch } from "../../../src/base/ids.ts";
import type { Lsn } from "../../../src/base/lsn.ts";
import { apply } from "../../../src/cluster/apply.ts";
import type { Change } from "../../../src/cluster/command.ts";
import { FEATURE_LEVEL, isUnderstoodByAll, OLDEST_LEVEL } from "../../../src/cluster/feature-level.ts";
import { formCommand } from "../store/sample.ts";

const FENCE = { kind: "fence", epoch: 1 as Epoch, reason: "test", preferredId: null } as const;

const understoodAtEachLevel = (change: Change) =>
  [OLDEST_LEVEL, FEATURE_LEVEL].map((featureLevel) => isUnderstoodByAll({ featureLevel }, change));

test("a field that the previous release does not know waits for the end of the upgrade", () => {
  expect(understoodAtEachLevel(FENCE)).toEqual([true, true]);
  expect(understoodAtEachLevel({ ...FENCE, primaryLsn: 1 as Lsn })).toEqual([false, true]);
});

test("a log that begins below the oldest level stops the member, instead of giving it another state", () => {
  expect(() => apply(null, formCommand(undefined, undefined, OLDEST_LEVEL - 1))).toThrow();
  expect(apply(null, formCommand(undefined, undefined, OLDEST_LEVEL)).outcome.ok).toBe(true);
});
