import { describe, expect, test } from "bun:test";
import type { StandbyStatus } from "../../../../src/cluster/observation.ts";
import {
  ACCEPTED_LOSS_TEXT,
  type EpochState,
  LEASED_SYNC_STANDBYS,
} from "../../../../src/cluster/safety/epoch-state.ts";
import type { FailoverRecord } from "../../../../src/cluster/state.ts";
import type { MemberView } from "../../../../src/decision/member-view.ts";
import { decidePromotion, type PromotionFacts } from "../../../../src/decision/safety/promote-member.ts";
import {
  clusterState,
  epoch,
  id,
  lsn,
  pledgedStandby,
  promises,
  reign,
  timeline,
} from "../../../support/situation.ts";
import { configuredWith, outline, settingsWith, viewIn } from "./member-plans.ts";

const settings = settingsWith({ k: 1, names: ["m3"] });
const UNPROVEN = { hasRule: false };
const CONFIGURED = configuredWith(settings);
/** The supervisor has accepted a promotion in epoch 2. */
const ASKED = { ...CONFIGURED, promises: promises({ walEpoch: epoch(2) }) };
const LEASED = { cohort: LEASED_SYNC_STANDBYS };
/** Settings that are on disk may not be loaded, so the first request for a promotion comes after a reload. */
const PROMOTES = "promoting: reload, promote";
const PROMOTES_AGAIN = "promoting: promote";

interface Given {
  readonly ofEpoch?: Partial<EpochState>;
  readonly view?: Partial<MemberView>;
  readonly server?: Partial<StandbyStatus>;
  readonly facts?: Partial<PromotionFacts>;
}

/** The plan of m2, which was appointed for epoch 2 at position 100 of timeline 2. */
function plan({ ofEpoch, view, server, facts }: Given) {
  const appointedAt = { timeline: timeline(2), lsn: lsn(100) };
  const present = reign({ epoch: epoch(2), primaryId: id("m2"), appointedAt, lineage: null, ...ofEpoch });
  const known = { settings, isReplayBlocked: false, ...facts };
  return decidePromotion(viewIn(present, view), present, pledgedStandby(100, server), known);
}
const steps = (given: Given) => outline(plan(given));

test("F4: only the appointed member of an unfenced epoch is promoted", () => {
  const fence = { reason: "primary-failed", preferredId: null, fencedAtWallMs: 0 };
  for (const ofEpoch of [{ primaryId: id("m3") }, { fence }])
    expect(() => plan({ ofEpoch })).toThrow("only the appointed");
});

describe("F1: the rule is in effect before the promotion", () => {
  test("by a checkpoint, if commits did not wait for standbys before", () => {
    const fields = { epoch: epoch(2), timelines: reign().timelines };
    expect(plan({ view: UNPROVEN, facts: { takenTimeline: timeline(3) } }).actions).toEqual([
      { kind: "configure", ...fields, settings },
      { kind: "reload" },
      { kind: "checkpoint", provesRule: true },
      { kind: "promote", ...fields, needsLease: false, takenTimeline: timeline(3) },
    ]);
  });

  test("by a reload alone, if the server has a rule already or needs none", () => {
    for (const given of [
      { view: { hasRule: true } },
      { view: UNPROVEN, facts: { settings: settingsWith(null) } },
      { view: { hasRule: true }, server: { whyShut: "no connection is free" } },
    ])
      expect(steps(given)).toBe("promoting: configure, reload, promote");
  });

  test("once: a server that has had the promote signal is not asked for a checkpoint again", () => {
    expect(steps({ view: { ...CONFIGURED, ...UNPROVEN } })).toBe(
      "promoting: configure, reload, checkpoint, promote",
    );
    expect(steps({ view: { ...ASKED, ...UNPROVEN } })).toBe(PROMOTES_AGAIN);
  });

  test("by a restart, if the server accepts no session for the checkpoint and has no promote signal yet", () => {
    const server = { whyShut: "no connection is free" };
    expect(steps({ view: UNPROVEN, server })).toBe("promoting: stop fast, configure, start");
    expect(steps({ view: UNPROVEN, server: { ...server, isPromoting: true } })).toBe(
      "promoting: configure, reload, checkpoint, promote",
    );
  });
});

test("F2: a server that was promoted in this epoch and has crashed is not promoted again", () => {
  const waits = "waiting-for-primary: wait calm";
  const recorded = { lineage: { timeline: timeline(3), ancestors: [] } };
  expect(steps({ view: ASKED, server: { timeline: timeline(3) } })).toBe(waits);
  expect(steps({ view: ASKED, ofEpoch: recorded })).toBe(waits);
  expect(steps({ view: CONFIGURED, ofEpoch: recorded })).toBe(PROMOTES);
});

test("F23: WAL that is damaged before the appointed position is not promoted, except under a lease", () => {
  const damagedAt = (end: number, ofEpoch = {}) =>
    steps({
      ofEpoch,
      view: { ...CONFIGURED, lease: { epoch: epoch(2), remainingMs: 1 } },
      server: { damagedAtLsn: lsn(end), replayedLsn: lsn(end) },
    });
  expect(damagedAt(99)).toBe("wal-damaged: wait calm");
  expect([damagedAt(100), damagedAt(99, LEASED), damagedAt(99, { appointedAt: null })]).toEqual([
    PROMOTES,
    PROMOTES,
    PROMOTES,
  ]);
});

describe("F23: a successor that has not replayed up to its appointment", () => {
  const BEHIND = { replayedLsn: lsn(99) };
  const BLOCKED = { isReplayBlocked: true };
  const WAITS = "promoting: wait urgent";
  const stalled = (ms: number) => ({ ...CONFIGURED, replayBlockedMs: ms });

  test("gets no promote signal, also after a restart that has left it with less WAL", () => {
    for (const server of [BEHIND, { ...BEHIND, receivedLsn: lsn(99) }, { ...BEHIND, damagedAtLsn: lsn(100) }])
      for (const view of [CONFIGURED, ASKED, stalled(60_000), {}])
        expect(steps({ server, view })).toBe(WAITS);
  });

  test("does not wait for the rest of a torn record beyond the appointment", () => {
    expect(steps({ server: { receivedLsn: lsn(8_192) }, view: CONFIGURED })).toBe(PROMOTES);
  });

  test("has its replay unblocked, and is restarted if that does not help", () => {
    const blockedFor = (ms: number) => steps({ server: BEHIND, facts: BLOCKED, view: stalled(ms) });
    expect([blockedFor(9_999), blockedFor(10_000)]).toEqual([
      "promoting: free-replay",
      "promoting: stop immediate",
    ]);
  });

  test("is restarted soon if it is blocked and takes no SQL, counted from the appointment", () => {
    const blocked = (view: Partial<MemberView>) =>
      steps({ server: { ...BEHIND, whyShut: "a catalog is locked" }, facts: BLOCKED, view });
    expect([blocked(stalled(1_999)), blocked({ ...stalled(60_000), reignKnownMs: 1_999 })]).toEqual([
      WAITS,
      WAITS,
    ]);
    expect(blocked(stalled(2_000))).toBe("promoting: stop immediate");
  });

  test("is restarted once without a delay that it still has", () => {
    const server = {
      ...BEHIND,
      late: { untilMs: null, replayedAtMs: null, knownTimeline: timeline(2), upMs: 0 },
    };
    expect(steps({ server })).toBe("promoting: stop fast, configure, start");
    expect(steps({ server, view: CONFIGURED })).toBe(WAITS);
  });

  test("is promoted at once, even with damaged WAL, under a lease and after an accepted loss", () => {
    const server = { ...BEHIND, damagedAtLsn: lsn(99) };
    const planAfter = (loss: string | null, nextEpoch = 2) => {
      const failovers = [{ nextEpoch: epoch(nextEpoch), loss } as FailoverRecord];
      return steps({ server, view: { ...CONFIGURED, state: clusterState({ failovers }) } });
    };
    expect(planAfter(ACCEPTED_LOSS_TEXT)).toBe(PROMOTES);
    for (const plan of [
      planAfter(null),
      planAfter("synchronous_commit is lowered"),
      planAfter(ACCEPTED_LOSS_TEXT, 1),
    ])
      expect(plan).toBe("wal-damaged: wait calm");
    const lease = { epoch: epoch(2), remainingMs: 1 };
    expect(steps({ server, ofEpoch: LEASED, view: { ...CONFIGURED, lease } })).toBe(PROMOTES);
  });

  test("is promoted at once if it ends a standby cluster's replication, but only with an accepted loss", () => {
    const [server, ofEpoch] = [{ ...BEHIND, damagedAtLsn: lsn(99) }, { reason: "site-promoted" }];
    const forced = clusterState({ restorePause: { epoch: epoch(2), atMs: 0, declared: [] } });
    expect(steps({ server, ofEpoch, view: { ...CONFIGURED, state: forced } })).toBe(PROMOTES);
    expect(steps({ server, ofEpoch, view: CONFIGURED })).toBe("wal-damaged: wait calm");
  });

  test("goes on with a promotion that was signalled already", () => {
    expect(steps({ server: { ...BEHIND, isPromoting: true }, view: ASKED })).toBe(PROMOTES_AGAIN);
  });
});

test("F6: a primary that needs a lease is configured without it, but promoted only with it", () => {
  const lease = { epoch: epoch(2), remainingMs: 1 };
  expect(steps({ ofEpoch: LEASED, view: { hasRule: true } })).toBe("promoting: configure, reload");
  expect(steps({ ofEpoch: LEASED, view: CONFIGURED })).toBe("waiting-for-lease: wait urgent");
  for (const view of [{ lease }, { ...CONFIGURED, lease }])
    expect(plan({ ofEpoch: LEASED, view }).actions.at(-1)).toMatchObject({
      kind: "promote",
      needsLease: true,
    });
});

test("a server whose replay stays blocked after the promote signal is stopped", () => {
  const blockedFor = (replayBlockedMs: number) =>
    steps({
      server: { replayedLsn: lsn(99), isPromoting: true },
      view: { ...ASKED, replayBlockedMs },
      facts: { isReplayBlocked: true },
    });
  expect([blockedFor(9_999), blockedFor(10_000)]).toEqual([
    "promoting: free-replay",
    "promoting: stop immediate",
  ]);
});

test("a promotion that was requested is repeated after a second, and a blocked replay is freed", () => {
  expect(steps({ view: { ...ASKED, reignKnownMs: 999 } })).toBe("promoting: wait soon");
  expect(steps({ view: { ...ASKED, reignKnownMs: 1_000 } })).toBe(PROMOTES_AGAIN);
  expect(steps({ view: { ...CONFIGURED, reignKnownMs: 0 } })).toBe(PROMOTES);
  expect(steps({ view: ASKED, facts: { isReplayBlocked: true } })).toBe("promoting: free-replay");
  expect(steps({ view: CONFIGURED, facts: { isReplayBlocked: true } })).toBe(PROMOTES);
});
