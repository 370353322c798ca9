import { describe, expect, test } from "bun:test";
import type { PostgresStatus, StandbyStatus } from "../../../../src/cluster/observation.ts";
import { type DelayedStatus, STAY_IN_PLACE_MS } from "../../../../src/cluster/replication/delayed-status.ts";
import { DELAY_MS_MAX } from "../../../../src/cluster/replication/delays.ts";
import type { Delay } from "../../../../src/cluster/spec/spec.ts";
import {
  effectiveDelayOf,
  followingSettings,
  standbySettings,
} from "../../../../src/decision/desired-settings.ts";
import type { MemberView } from "../../../../src/decision/member-view.ts";
import { decideDelayedStandby } from "../../../../src/decision/replication/decide-delayed.ts";
import {
  clusterState,
  cohort,
  epoch,
  id,
  lsn,
  memberView,
  observation,
  primary,
  promises,
  reign,
  SHORT_SPEC,
  SYSTEM,
  standby,
  timeline,
} from "../../../support/situation.ts";
import { wording } from "../../../support/wording/wording.ts";

const HOUR_MS = 3_600_000;
const LATE: Delay = { ms: HOUR_MS };
const UNTIL: Delay = { ms: HOUR_MS, untilMs: 501 };
const FETCH = "cp /wal/%f %p";
const FAILOVER_AT_MS = 400;

const late = (extra: Partial<DelayedStatus> = {}, others: Partial<StandbyStatus> = {}): StandbyStatus =>
  standby({
    walReceiver: null,
    late: { untilMs: null, replayedAtMs: 300, knownTimeline: timeline(2), upMs: 0, ...extra },
    ...others,
  });

const stopped = (on: number): PostgresStatus => ({
  kind: "stopped",
  systemIdentifier: SYSTEM,
  timeline: timeline(on),
  checkpointLsn: lsn(40),
  isClean: true,
});

/** m2 is delayed. The primary is on timeline 2, and the archive has WAL of timeline `archived`. */
function view(
  postgres: PostgresStatus,
  delay: Delay,
  extra: Partial<MemberView> = {},
  archived = 2,
): MemberView {
  const spec = {
    ...SHORT_SPEC,
    postgres: { parameters: { cluster: { restore_command: FETCH } } },
    replication: { delays: { m2: delay } },
  };
  const seen = observation("m1", { postgres: primary(1, ["m3"]) });
  const archive = { lastWal: `0000000${archived}0000000000000003` };
  return memberView({
    state: clusterState({
      spec,
      reign: reign({ cohort: cohort(1, "m3"), appointedAtWallMs: FAILOVER_AT_MS }),
    }),
    postgres,
    primary: { ...seen, status: { ...seen.status, archive } },
    ...extra,
  });
}

const replayOf = (seen: MemberView) => followingSettings(seen, id("m1")).late;
const AHEAD = { restoreCommand: FETCH };
const HALTED = { ms: DELAY_MS_MAX, restoreCommand: "exit 1" };

function told(postgres: StandbyStatus, delay: Delay | null): string | null {
  const plan = decideDelayedStandby(postgres, delay);
  return plan === null || plan === "restart" ? plan : plan.detail;
}

const PAST = wording("it-is-past-chosen-moment");
const THERE = { untilMs: 501, replayedAtMs: 501, knownTimeline: timeline(2), upMs: 0 };

test.each<readonly [string, StandbyStatus, Delay | null, string | null]>([
  ["replays at once", standby(), null, null],
  ["still streams", standby(), LATE, wording("its-delay-begins-with-next")],
  ["is late", late(), LATE, wording("delay-late", "1h")],
  ["goes to a moment", late(), UNTIL, "restart"],
  ["has replayed no commit since its start", late({ replayedAtMs: null }), UNTIL, "restart"],
  ["is on its way there", late({ untilMs: 501 }), UNTIL, wording("replays-up-to-chosen-moment")],
  ["is there", late(THERE, { isPaused: true }), UNTIL, wording("stays-at-chosen-moment")],
  [
    "is there, in the middle of a DROP",
    late({ ...THERE, hasLocks: true }, { isPaused: true }),
    UNTIL,
    wording("decide-delayed-stays-at-chosen-moment", wording("open-transaction-locks-table")),
  ],
  [
    "is short of it, before a lock",
    late({ ...THERE, replayedAtMs: 301, shortOfXid: 7 }, { isPaused: true }),
    UNTIL,
    wording("stays-before-chosen-moment-where", " 200ms"),
  ],
  [
    "lacks its WAL",
    late({ untilMs: 501, lacksWal: "still" }),
    UNTIL,
    wording("waits-until-archive-has-chosen"),
  ],
  ["has got that WAL", late({ untilMs: 501, lacksWal: "no-more" }, { isPaused: true }), UNTIL, "restart"],
  ["replays on", late(THERE), LATE, "restart"],
  ["ends its delay there", late(THERE), null, "restart"],
  ["is past the moment", late({ replayedAtMs: 501 }), UNTIL, PAST],
  ["was not late before", standby(), UNTIL, PAST],
])("a standby that %s", (_title, seen, delay, wanted) => {
  expect(told(seen, delay)).toBe(wanted);
});

test("a standby that becomes delayed streams until it has a commit to wait at", () => {
  const upstreamOf = (postgres: StandbyStatus) => followingSettings(view(postgres, LATE), id("m1")).upstream;
  const { walReceiver } = standby();
  expect(upstreamOf(standby())).not.toBeNull();
  expect(upstreamOf(late({}, { walReceiver }))).not.toBeNull();
  expect(upstreamOf(late({ isWaiting: true }, { walReceiver }))).toBeNull();
  expect(upstreamOf(late())).toBeNull();
});

describe("a chosen moment", () => {
  test("is left out after a failed start, and then the server stays in place", () => {
    expect(replayOf(view(stopped(2), UNTIL))).toEqual({ ...UNTIL, restoreCommand: FETCH, ahead: AHEAD });
    const halted = { ms: DELAY_MS_MAX, restoreCommand: FETCH, ahead: AHEAD };
    expect(replayOf(view(stopped(2), UNTIL, { failedStarts: 1 }))).toEqual(halted);
    expect(replayOf(view(late({ replayedAtMs: 600 }), UNTIL))).toEqual(halted);
  });

  test("follows a stay in place, which no promotion ends", () => {
    const inPlace = (replayedAtMs: number) =>
      late({ untilMs: STAY_IN_PLACE_MS, replayedAtMs }, { isPaused: true });
    expect([told(inPlace(300), UNTIL), told(inPlace(600), UNTIL), told(inPlace(600), LATE)]).toEqual([
      "restart",
      PAST,
      "restart",
    ]);
    expect(replayOf(view(inPlace(300), UNTIL))?.restoreCommand).toBe(FETCH);
    expect(replayOf(view(inPlace(600), UNTIL))?.restoreCommand).toEndWith("exit 255");
    expect(replayOf(view(inPlace(600), LATE))?.restoreCommand).toBe(FETCH);
  });

  test("is not left by a promotion: there the archive's command fails, but not for a start", () => {
    const there = late(THERE, { isPaused: true });
    expect(replayOf(view(there, UNTIL))?.restoreCommand).toEndWith("exit 255");
    expect(replayOf(view(there, LATE))?.restoreCommand).toBe(FETCH);
    expect(replayOf(view(there, { ...UNTIL, untilMs: 900 }))?.restoreCommand).toBe(FETCH);
    const waiting = (lacksWal: "still" | "no-more") =>
      replayOf(view(late({ untilMs: 501, lacksWal }, { isPaused: true }), UNTIL));
    expect(waiting("still")).toMatchObject({
      restoreCommand: expect.stringMatching(/exit 255$/),
      ahead: AHEAD,
    });
    expect(waiting("no-more")?.restoreCommand).toBe(FETCH);
  });

  test("lets a later one pass a transaction only when the standby has stayed before that", () => {
    const short = { untilMs: 501, shortOfXid: 7 };
    const passed = (postgres: StandbyStatus, untilMs: number) =>
      replayOf(view(postgres, { ...UNTIL, untilMs }))?.ahead?.passesXid;
    expect([400, 501, 502].map((untilMs) => passed(late(short, { isPaused: true }), untilMs))).toEqual([
      undefined,
      undefined,
      7,
    ]);
    expect(passed(late(short), 502)).toBeUndefined();
  });
});

describe("a delayed standby whose timeline was left", () => {
  const behind = (extra: Partial<DelayedStatus> = {}, others: Partial<StandbyStatus> = {}) =>
    late({ knownTimeline: timeline(1), upMs: 60_000, ...extra }, { timeline: timeline(1), ...others });
  const stepOf = (seen: MemberView) => effectiveDelayOf(seen)?.fork ?? null;

  test("replays nothing until the archive has WAL of the new one", () => {
    for (const postgres of [behind(), behind({ knownTimeline: timeline(2) }), stopped(1)])
      expect(replayOf(view(postgres, LATE, {}, 1))).toEqual(HALTED);
    expect(replayOf(view(stopped(1), UNTIL, {}, 1))).toEqual({ ...HALTED, ahead: AHEAD });
    expect(standbySettings(view(stopped(1), LATE), null).late).toEqual({ ms: DELAY_MS_MAX });
  });

  test("is then restarted once, with the archive", () => {
    const known = { knownTimeline: timeline(2) };
    for (const postgres of [behind(), behind({ ...known, isHalted: true })]) {
      const seen = view(postgres, LATE);
      expect(decideDelayedStandby(postgres, effectiveDelayOf(seen))).toBe("restart");
      expect(replayOf(seen)).toEqual({ ...LATE, restoreCommand: FETCH });
    }
    expect(stepOf(view(behind(known), LATE))).toBeNull();
    expect(stepOf(view(behind({ ...known, isHalted: true }), { ms: DELAY_MS_MAX }))).toBeNull();
  });

  test("records the epoch first, if its member was away", () => {
    const away = { promises: promises({ walEpoch: epoch(0) }) };
    expect(replayOf(view(behind(), LATE, away))).toEqual(HALTED);
  });

  test("gets no WAL, and is restarted ever more rarely, while it does not find the new one", () => {
    expect(replayOf(view(behind({ upMs: 4_000 }), LATE))).toEqual({ ...LATE, restoreCommand: "exit 1" });
    expect(stepOf(view(behind({ upMs: 6_000 }), LATE))).toBe("restart");
    expect(stepOf(view(behind({ upMs: 6_000 }), LATE, { reignKnownMs: 20_000 }))).toBe("retry-later");
  });

  test("goes to a moment before the failover without waiting, and is left alone there", () => {
    const before = { ms: HOUR_MS, untilMs: FAILOVER_AT_MS - 1 };
    expect(replayOf(view(stopped(1), before, {}, 1))).toEqual({
      ...before,
      restoreCommand: FETCH,
      ahead: AHEAD,
    });
    expect(stepOf(view(behind({ untilMs: before.untilMs }, { isPaused: true }), before))).toBeNull();
  });
});
