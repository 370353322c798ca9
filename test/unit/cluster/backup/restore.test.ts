/** Which history and backup a restore takes, and which results it refuses (`roadmap/0020-restores.md`). */
import { describe, expect, test } from "bun:test";
import {
  chooseBackup,
  type ParsedTarget,
  restoreExpectationOf,
} from "../../../../src/cluster/backup/restore-plan.ts";
import { whyIncompleteRecovery, whyWrongRecovery } from "../../../../src/cluster/backup/restore-result.ts";
import type { TimelineLineage } from "../../../../src/cluster/safety/epoch-state.ts";
import {
  commandOutputIn,
  describeRecoveryFailure,
  recoveryResultIn,
} from "../../../../src/postgres/backup/recovery-log.ts";
import { position, timeline } from "../../../support/first-release/life.ts";
import { verbatim, wording } from "../../../support/wording/wording.ts";
import { reignOf, stateOf } from "../../api/fixture.ts";

const wal = (id: number, segment: number) =>
  `${String(id).padStart(8, "0")}${String(segment).padStart(16, "0")}`;
const lineage = (id: number, ...ends: (readonly [number, number])[]) =>
  ({
    timeline: id,
    ancestors: ends.map(([each, endLsn]) => ({ timeline: each, endLsn })),
  }) as unknown as TimelineLineage;
/** A failover at 500, and at 9 s a restore to position 300, whose recovery went along timeline 2. */
const FIRST = lineage(2, [1, 500]);
const PRESENT = lineage(4, [1, 500], [2, 300], [3, 320]);
const restored = { loss: "the data was restored to an earlier time", atMs: 8_990 };
const STATE = stateOf({
  systemIdentifier: null,
  reign: reignOf({ lineage: PRESENT }),
  replacedHistories: [{ ...FIRST, untilMs: 9_000 }],
  failovers: [{ loss: null, atMs: 5_000 }, restored] as never,
});
const time = (atMs: number): ParsedTarget => ({ kind: "time", value: "", atMs });
const LATEST: ParsedTarget = { kind: "latest", value: "" };

describe("the history (R1)", () => {
  test("of a time is the one that was the cluster's then", () => {
    expect(restoreExpectationOf(STATE, time(7_000), null)).toEqual({
      history: FIRST,
      atMs: 7_000,
      replacedAtMs: 8_990,
      takenTimeline: timeline(4),
    });
    expect(restoreExpectationOf(STATE, time(9_001), null)).toEqual({
      history: PRESENT,
      atMs: 9_001,
      takenTimeline: timeline(4),
    });
    expect(restoreExpectationOf(STATE, LATEST, null)).toEqual({
      history: PRESENT,
      takenTimeline: timeline(4),
    });
  });

  test("that an operator names is not questioned", () => {
    expect(restoreExpectationOf(STATE, time(7_000), timeline(1))).toEqual({
      history: lineage(1),
      atMs: 7_000,
      takenTimeline: timeline(4),
    });
    expect(restoreExpectationOf(STATE, LATEST, timeline(9)).history).toEqual(lineage(9));
  });

  test("of a primary that is not promoted yet counts its next number as taken (R4)", () => {
    const state = stateOf({ systemIdentifier: null, reign: reignOf({ appointedAt: position(6, 900) }) });
    expect(restoreExpectationOf(state, LATEST, null)).toEqual({
      history: lineage(6),
      takenTimeline: timeline(7),
    });
  });
});

test("the backup is the newest of that history from before the target", () => {
  const backup = (name: string, endedAtMs: number, on: number, lsn: number) => ({
    name,
    endedAtMs,
    startWal: wal(on, lsn),
    end: position(on, lsn),
    member: "m2",
    startedAtMs: 0,
    bytes: 1,
    isVerified: true,
  });
  const backups = [
    backup("a", 1_000, 1, 100),
    backup("b", 2_000, 1, 200),
    backup("c", 4_000, 1, 400),
    backup("d", 6_000, 2, 600),
  ];
  const chosen = (aim: ParsedTarget, history: TimelineLineage, fromWal: string | null = null) =>
    chooseBackup(backups, aim, history, fromWal)?.name;
  expect([time(999), time(1_000), time(5_000), time(7_000)].map((aim) => chosen(aim, FIRST))).toEqual([
    undefined,
    "a",
    "c",
    "d",
  ]);
  expect(chosen(LATEST, PRESENT)).toBe("b");
  expect(chosen({ kind: "lsn", value: "", lsn: position(1, 450).lsn }, FIRST)).toBe("c");
  expect([null, wal(1, 150)].map((from) => chosen({ kind: "name", value: "before" }, FIRST, from))).toEqual([
    "a",
    "b",
  ]);
});

describe("a result", () => {
  const GOOD = {
    backupWal: wal(1, 1),
    backupTimeline: timeline(1),
    backupAtMs: 1_000,
    endWal: wal(2, 7),
    highestWal: wal(2, 7),
    lastCommitMs: 6_900,
    nextCommitMs: 7_100,
    hasReachedTarget: true,
    ancestors: lineage(5, [1, 500], [2, 700]).ancestors,
  };
  const EXPECTED = { history: FIRST, atMs: 7_000, replacedAtMs: 8_990 };

  test.each([
    [{}, null],
    [{ lastCommitMs: null }, null],
    [{ lastCommitMs: null, backupAtMs: 7_001 }, wording("backup-began-after-target")],
    [{ nextCommitMs: 9_500 }, wording("target-is")],
    [{ ancestors: lineage(5, [1, 480], [2, 700]).ancestors }, wording("another-server-history")],
    [{ endWal: wal(1, 7) }, wording("which-timeline-had-left-before", "2")],
    [{ endWal: wal(1, 4), ancestors: lineage(5, [1, 500], [2, 450]).ancestors }, null],
  ])("with %j is wrong: %j (R1)", (over, why) => {
    expect(whyWrongRecovery(EXPECTED, { ...GOOD, ...over })).toEqual(
      why === null ? null : expect.stringContaining(why),
    );
  });

  test.each([
    [{ lastWal: wal(2, 7) }, {}, null],
    [{ lastWal: wal(2, 8) }, {}, wording("but-archive-has-all-up-to")],
    [{ lastWal: null }, {}, wording("no-member-knows")],
    [{ lastWal: wal(2, 7), isEndUnknown: true as const }, {}, wording("no-primary-could-say")],
    [{ lastWal: wal(2, 7), endLsn: position(2, 700).lsn }, {}, null],
    [{ lastWal: wal(2, 7), endLsn: position(2, 701).lsn }, {}, wording("but-cluster-wal-goes-up")],
    [{}, { hasReachedTarget: false }, wording("target-was-not-reached")],
  ])("for %j with %j is short: %j (R2)", (expected, over, why) => {
    expect(whyIncompleteRecovery(expected, { ...GOOD, ...over })).toEqual(
      why === null ? null : expect.stringContaining(why),
    );
  });
});

test("the words of restore_command are kept apart from PostgreSQL's (R7)", () => {
  const own = (line: string) => `2027-01-31 15:00:00.123 UTC postgres ${line}`;
  const log = [
    "cp: cannot stat '00000002.history'",
    own(`LOG:  restored log file "${wal(1, 3)}" from archive`),
    own("LOG:  last completed transaction was at log time 2027-01-31 14:02:59.5+00"),
    own("FATAL:  recovery ended before configured recovery target was reached"),
    "tool FATAL:  the key hunter2 is refused",
  ].join("\n");
  expect(describeRecoveryFailure(log, "")).toBe(
    verbatim("recovery ended before configured recovery target was reached"),
  );
  expect(commandOutputIn(log)).toBe("tool FATAL:  the key hunter2 is refused\n");
  expect(recoveryResultIn(log)).toEqual({
    endWal: wal(1, 3),
    highestWal: wal(1, 3),
    lastCommitMs: Date.parse("2027-01-31T14:02:59.500Z"),
    nextCommitMs: null,
    hasReachedTarget: false,
  });
});
