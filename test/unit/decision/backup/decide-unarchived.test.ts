/** A former primary with WAL that it had not archived. Its successor has the WAL from segment 5 on, and goes on with timeline 3 from 85 on. */
import { expect, test } from "bun:test";
import {
  decideUnarchivedWalSteps,
  type UnarchivedView,
} from "../../../../src/decision/backup/decide-unarchived.ts";
import { lsn, timeline } from "../../../support/situation.ts";

const nameOf = (segment: number, of = 2) => `0000000${of}000000000000000${segment}`;
const view = (extra: Partial<UnarchivedView> = {}): UnarchivedView => ({
  files: [3, 4, 5, 8].map((segment) => ({
    wal: nameOf(segment),
    timeline: timeline(2),
    endLsn: lsn(10 * segment + 10),
  })),
  lineage: { timeline: timeline(3), ancestors: [{ timeline: timeline(2), endLsn: lsn(85) }] },
  archive: { lastWal: nameOf(9, 3), fromWal: nameOf(5) },
  triedAtMs: new Map(),
  nowMs: 100_000,
  ...extra,
});
const steps = (extra?: Partial<UnarchivedView>) =>
  decideUnarchivedWalSteps(view(extra)).map(({ wal, what }) => `${what} ${wal.at(-1)}`);

test("archives only what its successor had removed, and nothing that was left behind", () => {
  expect(steps()).toEqual(["archive 3", "archive 4", "forget 5", "forget 8"]);
});

test("keeps what its successor is archiving, and everything while nothing is known of the archive", () => {
  expect(steps({ archive: { lastWal: nameOf(4), fromWal: nameOf(1) } })).toEqual([
    "forget 3",
    "forget 4",
    "forget 8",
  ]);
  expect(steps({ archive: { lastWal: null } })).toEqual(["forget 8"]);
});

test("tries an archive that refused a file again after a while", () => {
  const triedAtMs = new Map([[nameOf(3), 95_000]]);
  expect(steps({ triedAtMs })).toEqual(["forget 5", "forget 8"]);
  expect(steps({ triedAtMs, nowMs: 106_000 })[0]).toBe("archive 3");
});
