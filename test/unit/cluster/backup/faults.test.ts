/** Which backup a restore takes after rehearsals have failed. */
import { expect, test } from "bun:test";
import { soundBackups, withRehearsed } from "../../../../src/cluster/backup/faults.ts";
import type { FaultKind, JobRecord } from "../../../../src/cluster/backup/job-records.ts";
import { backupAt, DAY } from "../../../support/backup/kept-backups.ts";

const BACKUPS = [1, 2, 3, 4].map((day) => backupAt(day * DAY));

function taken(story: string, backups = BACKUPS): string | undefined {
  const rehearsal = story.split(", ").reduce<JobRecord>((record, words) => {
    const [day, fault] = words.split(" ") as [string, FaultKind?];
    const rehearsed = { backup: `day-${day}`, backupAtMs: Number(day) * DAY, ...(fault && { fault }) };
    return withRehearsed(record, rehearsed, { operationId: words, atMs: 5 * DAY });
  }, {});
  return soundBackups({ jobs: { rehearsal } }, backups)
    .find((some) => some.length > 0)
    ?.at(-1)?.name;
}

// Rehearsals in their order: the day of the backup, and the fault.
test.each([
  ["4 files", "day-3"],
  ["1, 3 contents", "day-1"],
  ["3 contents", "day-2"],
  ["1 contents", undefined],
  ["1, 1 contents", "day-1"],
  ["1, 3 contents, 4", "day-4"],
])("after the rehearsals %s it is %s", (story, expected) => {
  expect(taken(story)).toBe(expected);
});

test("it is none with damaged pages", () => {
  expect(taken("1", BACKUPS.with(3, backupAt(4 * DAY, { hasDamagedPages: true })))).toBe("day-3");
});
