import { expect, test } from "bun:test";
import { defined } from "../../../src/base/assert.ts";
import type { LogIndex } from "../../../src/base/ids.ts";
import { apply } from "../../../src/cluster/apply.ts";
import { FEATURE_LEVEL, OLDEST_LEVEL } from "../../../src/cluster/feature-level.ts";
import type { OperationKind } from "../../../src/cluster/history/operation-kind.ts";
import { line } from "../../../src/cluster/history/operation-lines.ts";
import { beginOperation } from "../../../src/cluster/history/operations.ts";
import { type MigrationCandidate, whyNotMigrated } from "../../../src/migration/obstacles.ts";
import { command, formCommand, M1 } from "../store/sample.ts";
import { OLD_LEVEL, STAMP } from "./old-store.ts";

const STATE = { ...defined(apply(null, formCommand()).state, "it is formed"), featureLevel: OLD_LEVEL };
const why = (candidate: Partial<MigrationCandidate>) =>
  whyNotMigrated(
    { state: STATE, unapplied: [], lastIndex: 50 as LogIndex, answers: [], ...candidate },
    STAMP,
  );
const migratedAt = (logIndex: number) => ({
  name: "m2",
  featureLevel: FEATURE_LEVEL,
  logIndex: logIndex as LogIndex,
});
const during = (kind: OperationKind) =>
  beginOperation(STATE, formCommand(), {
    id: "op-1",
    kind,
    memberId: M1,
    phase: "stopping",
    line: line("operation.listed-again", {}),
  });

test("only a member of an earlier release that answers is an obstacle", () => {
  const migrated = migratedAt(1);
  expect([why({}), why({ answers: [migrated] })]).toEqual([null, null]);
  expect(why({ answers: [migrated, { name: "m3", featureLevel: OLDEST_LEVEL }] })).toMatch(/ m3\./);
});

test("a member whose log has the end of the upgrade to the previous release is not migrated", () => {
  const raise = (level: number) => [command("raise", { kind: "raise-feature-level", level })];
  expect(why({ unapplied: raise(OLDEST_LEVEL) })).toContain("0.9.0");
  expect(why({ unapplied: raise(OLDEST_LEVEL - 1) })).toBeNull();
});

test("a major upgrade is an obstacle, unless a migrated member has got further", () => {
  expect(why({ state: during("upgrade") })).toContain("major upgrade");
  expect(why({ state: during("upgrade"), answers: [migratedAt(49)] })).toContain("major upgrade");
  expect(why({ state: during("upgrade"), answers: [migratedAt(51)] })).toBeNull();
  expect(why({ state: during("backup") })).toBeNull();
});
