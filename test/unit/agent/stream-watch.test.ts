import { expect, test } from "bun:test";
import { SMALL_ANSWERS_MS_MAX, StreamWatch } from "../../../src/agent/replication/stream-watch.ts";
import { failureTimeoutsOf } from "../../../src/cluster/failover/timeouts.ts";
import type { StandbyStatus } from "../../../src/cluster/observation.ts";
import { clusterState, lsn, standby } from "../../support/situation.ts";

const ADDRESS = "m1.test:5432";
const PATIENCE = { ...failureTimeoutsOf(clusterState().spec), hostMs: 1_000, streamMs: 2_000 };

interface Moment {
  readonly isHeard?: boolean;
  readonly answers?: boolean;
  readonly answersAtFullSize?: boolean;
  readonly isFar?: boolean;
  /** When the stream last delivered something. */
  readonly arrivedAtMs?: number;
  readonly hasMore?: boolean;
  readonly isBehind?: boolean;
  readonly isConnecting?: boolean;
  readonly isShut?: boolean;
  readonly waitsForDisk?: boolean;
  readonly unacknowledgedMs?: number;
}

/** Plays the time after the last WAL came, with a look every 50 ms. @returns when each thing happened first. */
function played(at: (nowMs: number) => Moment, forMs = 10_000) {
  const watch = new StreamWatch();
  const first: { asked?: number; silent?: number; redial?: number; unfed?: number; over?: number } = {};
  let heardAtMs = 0;
  for (let nowMs = 0; nowMs < forMs; nowMs += 50) {
    const { isHeard = true, answers = true, waitsForDisk = false, unacknowledgedMs = 0, ...is } = at(nowMs);
    if (isHeard) heardAtMs = nowMs;
    const quiet = is.isShut
      ? {}
      : { quiet: { forMs: nowMs - (is.arrivedAtMs ?? 0), isReplayed: !is.isBehind } };
    const postgres = standby({
      receivedLsn: lsn(100),
      replayedLsn: lsn(is.isBehind ? 50 : 100),
      walReceiver: is.isConnecting
        ? { upstream: "", status: "starting" }
        : { upstream: ADDRESS, status: "streaming", ...quiet },
    });
    const wal = isHeard ? { lsn: lsn(is.hasMore ? 200 : 100), atMs: nowMs } : null;
    const upstream = { address: ADDRESS, isFar: is.isFar === true, heardAtMs, wal, unacknowledgedMs };
    const verdict = watch.observe({ postgres, upstream, waitsForDisk, patience: PATIENCE }, nowMs);
    const { walReceiver, unfedMs = 0 } = verdict.postgres as StandbyStatus;
    expect(walReceiver?.quiet).toBeUndefined();
    if (verdict.shouldProbe) first.asked ??= nowMs;
    if (verdict.shouldProbe && answers) watch.recordProbeAnswer(ADDRESS, nowMs + 5);
    if (verdict.shouldProbeAtFullSize && answers && is.answersAtFullSize !== false)
      watch.recordFullSizeAnswer(ADDRESS, nowMs + 5);
    if (walReceiver?.silentMs !== undefined) first.silent ??= nowMs;
    if (walReceiver?.status === "silent") first.over ??= nowMs;
    if (verdict.whyReconnect !== null) first.redial ??= nowMs;
    if (unfedMs >= PATIENCE.streamMs) first.unfed ??= nowMs;
  }
  return first;
}

test("a quiet stream of a member that is heard costs nothing", () => {
  expect(played(() => ({}))).toEqual({});
});

test("without that member the port is asked, and its answers suffice", () => {
  expect(played(() => ({ isHeard: false }))).toEqual({ asked: 700 });
});

test.each([false, true])(
  "a dead host is silent within a second, and its stream stays (no session: %p)",
  (isShut) => {
    const first = played(() => ({ isHeard: false, answers: false, isShut }));
    expect(first).toEqual({ asked: 700, silent: 900, unfed: 2_000, over: 2_000 });
  },
);

test("a stream that keeps WAL back is silent, and is ended after the patience", () => {
  const first = played((nowMs) => ({ hasMore: nowMs > 5_000 }));
  expect(first).toEqual({ silent: 5_900, redial: 7_000, unfed: 7_000, over: 7_000 });
});

test.each([{ isBehind: true }, { waitsForDisk: true }])(
  "it stays, and nobody else is blamed, with %p",
  (own) => {
    expect(played(() => ({ hasMore: true, ...own }))).toEqual({
      silent: 900,
      ...("isBehind" in own ? { over: 2_000 } : {}),
    });
  },
);

test("after a long outage it dials at once, although the port answers before the member is heard", () => {
  const first = played((nowMs) => ({ isHeard: nowMs >= 6_000, answers: nowMs >= 5_000, hasMore: true }));
  expect(first.redial).toBe(6_200);
});

test("it dials again if only its acknowledgements are held up", () => {
  expect(played((nowMs) => ({ unacknowledgedMs: nowMs }))).toEqual({ redial: 2_000 });
});

test("a receiver that connects begins again when the port is back, and a slow login gets its time", () => {
  expect(played((nowMs) => ({ isConnecting: true, answers: nowMs >= 3_300 })).redial).toBe(3_350);
  expect(played(() => ({ isConnecting: true })).redial).toBe(5_000);
});

const HOUR_MS = 3_600_000;
const SMALL_ONLY = { isHeard: false, answersAtFullSize: false };

test("answers of full size keep a quiet stream alive for hours", () => {
  expect(played(() => ({ isHeard: false }), 2 * HOUR_MS)).toEqual({ asked: 700 });
});

test.each([false, true])(
  "small answers alone count for a limited time, and no stream is ended (no session: %p)",
  (isShut) => {
    const { silent = 0, over = 0, redial } = played(() => ({ ...SMALL_ONLY, isShut }), 60_000);
    expect(silent).toBeWithin(SMALL_ANSWERS_MS_MAX, SMALL_ANSWERS_MS_MAX + 1_500);
    expect(over).toBeWithin(silent, silent + PATIENCE.streamMs);
    expect(redial).toBeUndefined();
  },
);

test("three failed probes of full size in a row do no harm", () => {
  const at = (nowMs: number) => ({ isHeard: false, answersAtFullSize: nowMs % 60_000 > 16_000 });
  expect(played(at, 600_000)).toEqual({ asked: 700 });
});

test("whatever arrives on the stream renews the time of small answers", () => {
  const at = (nowMs: number) => ({ ...SMALL_ONLY, arrivedAtMs: nowMs - (nowMs % 20_000) });
  expect(played(at, 600_000)).toEqual({ asked: 700 });
});

test("small answers suffice for a server at another site", () => {
  expect(played(() => ({ ...SMALL_ONLY, isFar: true }), 600_000)).toEqual({ asked: 4_000 });
});

/** Returns a function that observes once, lets the port give a small answer or none, and says whether the stream was silent. */
function watchWithoutMember(watch: StreamWatch) {
  const upstream = { address: ADDRESS, isFar: false, heardAtMs: 0, wal: null, unacknowledgedMs: 0 };
  return (nowMs: number, answers: boolean): boolean => {
    const quiet = { forMs: nowMs, isReplayed: true };
    const postgres = standby({ walReceiver: { upstream: ADDRESS, status: "streaming", quiet } });
    const verdict = watch.observe({ postgres, upstream, waitsForDisk: false, patience: PATIENCE }, nowMs);
    if (verdict.shouldProbe && answers) watch.recordProbeAnswer(ADDRESS, nowMs);
    return (verdict.postgres as StandbyStatus).walReceiver?.silentMs !== undefined;
  };
}

test("the first small answer after a long outage counts", () => {
  const isSilentAt = watchWithoutMember(new StreamWatch());
  for (let nowMs = 0; nowMs < 100_000; nowMs += 500) isSilentAt(nowMs, false);
  expect([isSilentAt(100_000, true), isSilentAt(100_500, true)]).toEqual([true, false]);
});

test("a late answer of full size ends the silence, unless it comes from another server", () => {
  const watch = new StreamWatch();
  const isSilentAt = watchWithoutMember(watch);
  for (let nowMs = 0; nowMs < 40_000; nowMs += 500) isSilentAt(nowMs, true);
  watch.recordFullSizeAnswer("m3.test:5432", 40_000);
  expect(isSilentAt(40_000, true)).toBe(true);
  watch.recordFullSizeAnswer(ADDRESS, 40_400);
  expect([isSilentAt(40_500, true), isSilentAt(41_500, true), isSilentAt(42_500, true)]).not.toContain(true);
});
