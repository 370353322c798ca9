/** What a pledged standby reports about WAL that it has received and not replayed. */
import { describe, expect, test } from "bun:test";
import {
  proveReplay,
  withoutHarmlessGap,
  withoutTornRecord,
} from "../../../../src/agent/safety/prove-replay.ts";
import type { StandbyStatus } from "../../../../src/cluster/observation.ts";
import type { SupervisorReport, SupervisorRequest } from "../../../../src/supervisor/socket/protocol.ts";
import { lsn, pledgedStandby } from "../../../support/situation.ts";

const PAGE = 8_192;
const DAMAGE = { obstacle: { kind: "damaged-wal", atLsn: lsn(0) } } as const;

const lagging = (received: number, replayed = 100) =>
  pledgedStandby(received, { replayedLsn: lsn(replayed) });
const endsAt = (end: number) => ({ walEnd: { timeline: lagging(0).timeline, lsn: lsn(end) } });

/** A supervisor that gives these answers, one after the other. A further question fails the test. */
function answering(...answers: (Partial<SupervisorReport> | string)[]) {
  return async (_: SupervisorRequest<"look">) =>
    (answers.shift() ?? expect.unreachable()) as SupervisorReport | string;
}

describe("the proof", () => {
  /** The first answer is that the files have nothing beyond what PostgreSQL reports. */
  const prove = (standby: StandbyStatus, ...answers: (Partial<SupervisorReport> | string)[]) =>
    proveReplay(standby, false, answering({}, ...answers));

  test("needs no reading once a standby has replayed its WAL", async () => {
    expect(await prove(lagging(100))).toEqual(lagging(100));
  });

  test("is left to replay while much is left, and to the files once that replay stands still", async () => {
    const standby = lagging(5_000_000);
    expect(await prove(standby)).toEqual({ ...standby, isReplayUnproven: true });
    expect(await proveReplay(standby, true, answering({}, endsAt(5_000_000)))).toEqual(standby);
  });

  test.each([
    ["the supervisor does not answer", ["no answer"]],
    ["the reading has not finished", [{}]],
    ["the files end before what is replayed", [endsAt(50)]],
    ["the files end early and the damage is not recorded", [endsAt(200), "no answer"]],
  ])("is missing if %s", async (_, answers) => {
    expect(await prove(lagging(500), ...answers)).toEqual({ ...lagging(500), isReplayUnproven: true });
  });

  test("keeps the received position of a standby whose files end at damage", async () => {
    const damaged = (received: number) => ({ ...lagging(received), damagedAtLsn: lsn(200) });
    expect(await prove(lagging(PAGE), {}, endsAt(200), DAMAGE)).toEqual(damaged(PAGE));
    // A wrong length makes a record look unfinished, but WAL is torn only at the end of a page.
    expect(await prove(lagging(500), endsAt(200), {})).toEqual(damaged(500));
  });

  test("is read from the files at once if at most 64 KiB are left", async () => {
    const [most, more] = [lagging(100 + 65_536), lagging(101 + 65_536)];
    expect(await prove(most, endsAt(most.receivedLsn))).toEqual(most);
    expect(await prove(more)).toEqual({ ...more, isReplayUnproven: true });
  });

  test("F23: gives no position at all if the supervisor does not tell where the WAL ends", async () => {
    expect(await proveReplay(lagging(100), false, answering("no answer"))).toBe("no answer");
    expect(await prove(lagging(PAGE), "no answer")).toBe("no answer");
    expect(withoutHarmlessGap("no answer", true)).toBe("no answer");
  });

  test("asks what lies beyond the received WAL, where its last record ends, how far replay gets, and why", async () => {
    const asked: SupervisorRequest<"look">[] = [];
    const answer = answering({}, {}, endsAt(200), DAMAGE);
    await proveReplay(lagging(PAGE), false, (request) => {
      asked.push(request);
      return answer(request);
    });
    const received = endsAt(PAGE).walEnd;
    expect(asked).toEqual([
      { kind: "look", beyond: received },
      { kind: "look", wholeUpTo: received },
      { kind: "look", endFrom: lsn(100) },
      {
        kind: "look",
        standsAt: { timeline: received.timeline, replayedLsn: lsn(200), receivedLsn: lsn(PAGE) },
      },
    ]);
  });

  test("ends before a torn record", async () => {
    expect(await prove(lagging(PAGE), {}, endsAt(200), {})).toEqual(lagging(200));
  });

  test("counts the records beyond a gap as received", async () => {
    const beyond = { walBeyondGap: { endLsn: lsn(9_000_001) } };
    expect(await proveReplay(lagging(100), false, answering(beyond, endsAt(100), DAMAGE))).toEqual({
      ...lagging(9_000_001),
      damagedAtLsn: lsn(100),
    });
    const refetching = lagging(5_000_000);
    expect(await proveReplay(refetching, false, answering(beyond))).toEqual({
      ...lagging(9_000_001),
      isReplayUnproven: true,
    });
  });
});

test.each([
  [true, { endLsn: lsn(9), mayBeUnflushed: true }, false],
  [true, { endLsn: lsn(9) }, true],
  [false, { endLsn: lsn(9), mayBeUnflushed: true }, true],
])("only copy: %p; the gap %j counts: %p", (isOnlyCopy, walBeyondGap, counts) => {
  const report = withoutHarmlessGap({ walBeyondGap } as SupervisorReport, isOnlyCopy);
  expect(report as object).toEqual(counts ? { walBeyondGap } : {});
});

test("a report without a gap is left as it is", () => {
  expect(withoutHarmlessGap(endsAt(9) as SupervisorReport, true) as object).toEqual(endsAt(9));
});

describe("a torn record", () => {
  test("is looked for only at the end of a page, and only files that show it shorten the WAL", async () => {
    expect(await withoutTornRecord(lagging(500), answering())).toEqual(lagging(500));
    expect(await withoutTornRecord(lagging(PAGE, PAGE), answering())).toEqual(lagging(PAGE, PAGE));
    expect(await withoutTornRecord(lagging(PAGE), answering({}))).toEqual(lagging(PAGE));
    expect(await withoutTornRecord(lagging(PAGE), answering({ wholeLsn: lsn(500) }))).toEqual(lagging(500));
  });

  test("is not confused with a damaged one", async () => {
    const damaged = { ...lagging(PAGE), damagedAtLsn: lsn(500) };
    expect(await withoutTornRecord(damaged, answering({ wholeLsn: lsn(500) }))).toEqual(damaged);
    expect(await withoutTornRecord(damaged, answering({ wholeLsn: lsn(600) }))).toEqual({
      ...damaged,
      receivedLsn: lsn(600),
    });
  });
});
