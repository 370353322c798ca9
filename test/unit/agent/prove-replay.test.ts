/** What a pledged standby reports about WAL that it has received and not replayed. */
import { describe, expect, test } from "bun:test";
import { proveReplay, withoutTornRecord } from "../../../src/agent/replication/prove-replay.ts";
import type { SupervisorReport, SupervisorRequest } from "../../../src/supervisor/socket/protocol.ts";
import { lsn, pledgedStandby } from "../../support/situation.ts";

const PAGE = 8_192;
const STREAMED = { hasStreamed: true, isStalled: false };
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
  test("needs no files once a standby has replayed what it has streamed", async () => {
    expect(await proveReplay(lagging(100), STREAMED, answering())).toEqual(lagging(100));
  });

  test("is left to replay while much is left, and to the files once that replay stands still", async () => {
    const standby = lagging(5_000_000);
    expect(await proveReplay(standby, STREAMED, answering())).toEqual({ ...standby, isReplayUnproven: true });
    const stalled = { ...STREAMED, isStalled: true };
    expect(await proveReplay(standby, stalled, answering(endsAt(5_000_000)))).toEqual(standby);
  });

  test.each([
    ["the supervisor does not answer", ["no answer"]],
    ["the reading has not finished", [{}]],
    ["the files end before what is replayed", [endsAt(50)]],
    ["the files end early and the cause is unknown", [endsAt(200), "no answer"]],
    ["the files end early and an older supervisor names no cause", [endsAt(200), {}]],
  ])("is missing if %s", async (_, answers) => {
    expect(await proveReplay(lagging(500), STREAMED, answering(...answers))).toEqual({
      ...lagging(500),
      isReplayUnproven: true,
    });
  });

  test("keeps the received position of a standby whose files end at damage", async () => {
    for (const received of [500, PAGE])
      expect(await proveReplay(lagging(received), STREAMED, answering(endsAt(200), DAMAGE))).toEqual({
        ...lagging(received),
        damagedAtLsn: lsn(200),
      });
  });

  test("ends before a torn record", async () => {
    expect(await proveReplay(lagging(PAGE), STREAMED, answering(endsAt(200), {}))).toEqual(lagging(200));
  });

  test("takes records beyond a gap for acknowledged after a restart, unless a power cut explains the gap", async () => {
    const restarted = { ...STREAMED, hasStreamed: false };
    const proveWith = (isGapFlushed: boolean) =>
      proveReplay(
        lagging(100),
        restarted,
        answering({ ...endsAt(100), walBeyondGap: { endLsn: lsn(900), isGapFlushed } }),
      );
    expect(await proveWith(true)).toEqual({ ...lagging(900), damagedAtLsn: lsn(100) });
    expect(await proveWith(false)).toEqual(lagging(100));
  });
});

describe("a torn record", () => {
  test("is looked for only at the end of a page, and only files that show it shorten the WAL", async () => {
    expect(await withoutTornRecord(lagging(500), answering())).toEqual(lagging(500));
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
