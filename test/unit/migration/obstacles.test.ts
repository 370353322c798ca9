import { expect, test } from "bun:test";
import { defined } from "../../../src/base/assert.ts";
import { apply } from "../../../src/cluster/apply.ts";
import { OLDEST_LEVEL } from "../../../src/cluster/feature-level.ts";
import type { OperationKind } from "../../../src/cluster/history/operation-kind.ts";
import { line } from "../../../src/cluster/history/operation-lines.ts";
import { beginOperation } from "../../../src/cluster/history/operations.ts";
import { type MigrationCandidate, whyNotMigrated } from "../../../src/migration/obstacles.ts";
import { command, formCommand, M1 } from "../store/sample.ts";
import { OLD_LEVEL, STAMP } from "./old-store.ts";

const STATE = { ...defined(apply(null, formCommand()).state, "it is formed"), featureLevel: OLD_LEVEL };
const why = (candidate: Partial<MigrationCandidate>) =>
  whyNotMigrated({ state: STATE, unapplied: [], answers: [], ...candidate }, STAMP);
const during = (kind: OperationKind) =>
  beginOperation(STATE, formCommand(), {
    id: "op-1",
    kind,
    memberId: M1,
    phase: "stopping",
    line: line("operation.listed-again", {}),
  });

test("only a member of an earlier release that answers is an obstacle", () => {
  const migrated = { name: "m2", runsThisRelease: true };
  expect([why({}), why({ answers: [migrated] })]).toEqual([null, null]);
  expect(why({ answers: [migrated, { name: "m3", runsThisRelease: false }] })).toMatch(/ m3\./);
});

test("a member whose log has the end of the upgrade to the previous release is not migrated", () => {
  const raise = (level: number) => [command("raise", { kind: "raise-feature-level", level })];
  expect(why({ unapplied: raise(OLDEST_LEVEL) })).toContain("0.8.0");
  expect(why({ unapplied: raise(OLDEST_LEVEL - 1) })).toBeNull();
});

test("a major upgrade is an obstacle, unless a migrated member answers", () => {
  expect(why({ state: during("upgrade") })).toContain("major upgrade");
  expect(why({ state: during("upgrade"), answers: [{ name: "m2", runsThisRelease: true }] })).toBeNull();
  expect(why({ state: during("backup") })).toBeNull();
});
