import { describe, expect, test } from "bun:test";
import type { StandbyStatus } from "../../../../src/cluster/observation.ts";
import { type EpochState, LEASED_SYNC_STANDBYS } from "../../../../src/cluster/safety/epoch-state.ts";
import type { MemberView } from "../../../../src/decision/member-view.ts";
import { decidePromotion, type PromotionFacts } from "../../../../src/decision/safety/promote-member.ts";
import { epoch, id, lsn, pledgedStandby, promises, reign, timeline } from "../../../support/situation.ts";
import { configuredWith, outline, settingsWith, viewIn } from "./member-plans.ts";

const settings = settingsWith({ k: 1, names: ["m3"] });
const disconnectedSettings = settingsWith({ k: 1, names: ["m1", "m3"] });
const CONFIGURED = configuredWith(settings);
/** The supervisor has accepted a promotion in epoch 2. */
const ASKED = { ...CONFIGURED, promises: promises({ walEpoch: epoch(2) }) };
const LEASED = { cohort: LEASED_SYNC_STANDBYS };
const PROMOTES = "promoting: promote";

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
  const known = { settings, disconnectedSettings, isReplayBlocked: false, ...facts };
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
    expect(plan({ facts: { takenTimeline: timeline(3) } }).actions).toEqual([
      { kind: "configure", ...fields, settings },
      { kind: "reload" },
      { kind: "checkpoint" },
      { kind: "promote", ...fields, needsLease: false, takenTimeline: timeline(3) },
    ]);
  });

  test("by a reload alone, if the server has a rule already or needs none", () => {
    for (const given of [
      { view: { hasRule: true } },
      { view: configuredWith(disconnectedSettings) },
      { facts: { settings: settingsWith(null) } },
      { view: { hasRule: true }, server: { whyShut: "no connection is free" } },
    ])
      expect(steps(given)).toBe("promoting: configure, reload, promote");
  });

  test("by a restart, if the server accepts no session for the checkpoint and has no promote signal yet", () => {
    const server = { whyShut: "no connection is free" };
    expect(steps({ server })).toBe("promoting: stop fast, configure, start");
    expect(steps({ server: { ...server, isPromoting: true } })).toBe(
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
      server: { damagedAtLsn: lsn(end) },
    });
  expect(damagedAt(99)).toBe("wal-damaged: wait calm");
  expect([damagedAt(100), damagedAt(99, LEASED), damagedAt(99, { appointedAt: null })]).toEqual([
    PROMOTES,
    PROMOTES,
    PROMOTES,
  ]);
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

test("a promotion that was requested is repeated after a second, and a blocked replay is freed", () => {
  expect(steps({ view: { ...ASKED, reignKnownMs: 999 } })).toBe("promoting: wait soon");
  expect(steps({ view: { ...ASKED, reignKnownMs: 1_000 } })).toBe(PROMOTES);
  expect(steps({ view: { ...CONFIGURED, reignKnownMs: 0 } })).toBe(PROMOTES);
  expect(steps({ view: ASKED, facts: { isReplayBlocked: true } })).toBe("promoting: free-replay");
  expect(steps({ view: CONFIGURED, facts: { isReplayBlocked: true } })).toBe(PROMOTES);
});
