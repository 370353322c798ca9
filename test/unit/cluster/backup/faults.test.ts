/** What counts as restorable after rehearsals have failed, and which backup a restore takes. */
import { expect, test } from "bun:test";
import { assessBackups } from "../../../../src/cluster/backup/faults.ts";
import { restoreExpectationOf } from "../../../../src/cluster/backup/restore-plan.ts";
import {
  type BackupOnHost,
  chooseForRestore,
  LATEST_TARGET,
} from "../../../../src/decision/backup/choose-copy.ts";
import { backupAt, DAY, rehearsed, stateWith } from "../../../support/backup/kept-backups.ts";

const BACKUPS = [1, 2, 3, 4].map((day) => backupAt(day * DAY));

/** The backup of a restore to the present with its trust, and the days whose backups count for the range. */
function outcome(story: string, backups = BACKUPS): readonly [string, string] {
  const state = stateWith({}, { jobs: { rehearsal: rehearsed(story) } });
  const copies = backups.map((backup) => ({ backup }) as BackupOnHost);
  const chosen = chooseForRestore(
    state,
    copies,
    { aim: LATEST_TARGET, expected: restoreExpectationOf(state, LATEST_TARGET, null) },
    null,
  );
  const restorable = assessBackups(state, backups).filter(({ isRestorable }) => isRestorable);
  return [
    `${chosen?.backup.name} ${chosen?.trust}`,
    restorable.map(({ backup }) => backup.endedAtMs / DAY).join(""),
  ];
}

test.each([
  ["4 files", "day-3 sound", "123"],
  ["2 wal", "day-4 sound", "34"],
  ["1, 3 contents", "day-1 sound", "12"],
  ["3 contents", "day-2 doubted", "12"],
  ["1 contents", "day-4 damaged", ""],
  ["1, 1 contents", "day-1 sound", "1"],
  ["1, 3 contents, 4", "day-4 sound", "124"],
  // Faults may have been stored without evidence.
  ["4 files?", "day-3 sound", "1234"],
  ["4 wal?", "day-4 sound", "1234"],
  ["1 contents?", "day-4 suspected", "1234"],
  ["1 contents?, 4 files", "day-3 suspected", "123"],
  ["1 contents?, 1 contents", "day-4 damaged", ""],
])("after the rehearsals %s a restore takes %s, and '%s' are restorable", (story, taken, restorable) => {
  expect(outcome(story)).toEqual([taken, restorable]);
});

test("a backup with damaged pages is neither taken nor restorable", () => {
  const backups = BACKUPS.with(3, backupAt(4 * DAY, { hasDamagedPages: true }));
  expect(outcome("1", backups)).toEqual(["day-3 sound", "123"]);
});
