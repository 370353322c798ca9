/** F28, by what `decideMember` does. m3 is the primary of epoch 2, whose history leaves timeline 2 at position 100. */
import { describe, expect, test } from "bun:test";
import {
  type PostgresStatus,
  REPLAYING_OWN_WAL,
  type StandbyStatus,
} from "../../../../src/cluster/observation.ts";
import { type EpochState, LEASED_SYNC_STANDBYS } from "../../../../src/cluster/safety/epoch-state.ts";
import { decideMember } from "../../../../src/decision/decide-member.ts";
import { standbySettings } from "../../../../src/decision/desired-settings.ts";
import type { MemberView } from "../../../../src/decision/member-view.ts";
import {
  clusterState,
  cohort,
  epoch,
  id,
  lsn,
  observation,
  pledgedStandby,
  primary,
  promises,
  reign,
  SHORT_SPEC,
  SYSTEM,
  timeline,
} from "../../../support/situation.ts";
import { configuredWith, viewIn } from "./member-plans.ts";

const timelines = [...reign().timelines, { timeline: timeline(2), epoch: epoch(1) }];
const ancestors = [...(reign().lineage?.ancestors ?? []), { timeline: timeline(2), endLsn: lsn(100) }];
const SECOND: Partial<EpochState> = {
  epoch: epoch(2),
  primaryId: id("m3"),
  cohort: cohort(1, "m2"),
  appointedAt: { timeline: timeline(2), lsn: lsn(100) },
  timelines,
  lineage: { timeline: timeline(3), ancestors },
};
const NOT_RECORDED = { lineage: null };
/** The member has recorded epoch 2, as a rewind or a delayed standby may have done. */
const RECORDED = { promises: promises({ pledgedEpoch: epoch(1), walEpoch: epoch(2), timelines }) };
const CONNECTED = { ...RECORDED, dialled: { host: "m3" }, settingsHash: "with an upstream" };

/** The primary has not finished its first checkpoint. `streaming` are the standbys that confirm its commits. */
function primaryWith(...streaming: readonly string[]) {
  const standbys = primary(1, streaming).standbys.map((each) => ({ ...each, flushedLsn: lsn(200) }));
  const postgres = primary(1, ["m2"], { timeline: timeline(3), ancestors, standbys });
  return { primary: observation("m3", { postgres, promises: { walEpoch: epoch(2) } }) };
}

/** Returns the upstream that the plan gives to the server, or else the plan's first action or its reason. */
function next(postgres: PostgresStatus, more: Partial<MemberView> = {}, ofEpoch: Partial<EpochState> = {}) {
  const pledged = { promises: promises({ pledgedEpoch: epoch(1) }), dialled: null, ...primaryWith("m2") };
  const view = viewIn({ ...SECOND, ...ofEpoch }, { postgres, ...pledged, ...more });
  const { actions, reason } = decideMember({
    ...view,
    ...configuredWith(standbySettings(view, null)),
    ...more,
  });
  const configure = actions.find((action) => action.kind === "configure");
  if (configure === undefined) return actions[0]?.kind ?? `waits: ${reason}`;
  return `upstream: ${configure.settings.upstream?.host ?? "none"}`;
}

const FOLLOWS = "upstream: m3";
const DISCONNECTS = "upstream: none";
const REPLAYS = "waits: configuring";
const received = (end: number, more: Partial<StandbyStatus> = {}) =>
  pledgedStandby(end, { replayedLsn: lsn(90), ...more });

describe("a standby that has not replayed all its WAL", () => {
  test("follows at once if that WAL ends at the fork, and otherwise replays first", () => {
    for (const more of [{}, RECORDED])
      expect([next(received(100), more), next(received(101), more)]).toEqual([FOLLOWS, REPLAYS]);
  });

  test("is compared with the appointment before the promotion is recorded", () => {
    expect(next(received(100), {}, NOT_RECORDED)).toBe(FOLLOWS);
    expect(next(received(101), {}, NOT_RECORDED)).toBe("waits: waiting-for-lineage");
  });

  test("waits for the record of a promotion that may stop short", () => {
    const leased = { cohort: LEASED_SYNC_STANDBYS };
    expect(next(received(100), {}, { ...leased, ...NOT_RECORDED })).toBe("waits: waiting-for-lineage");
    expect(next(received(100), {}, leased)).toBe(FOLLOWS);
  });

  test("waits while the end of its own WAL is unknown, unless it is on the primary's timeline", () => {
    const replaying = received(90, REPLAYING_OWN_WAL);
    for (const more of [{}, RECORDED]) expect(next(replaying, more)).toBe(REPLAYS);
    expect(next({ ...replaying, timeline: timeline(3) }, RECORDED)).toBe(FOLLOWS);
  });

  test("follows if damage ends its replay at the fork", () => {
    const damagedAt = (end: number) => next(received(200, { damagedAtLsn: lsn(end) }));
    expect([damagedAt(100), damagedAt(101)]).toEqual([FOLLOWS, REPLAYS]);
  });

  test("keeps a pause or a query until commits need the standby", () => {
    for (const blocked of [{ isPaused: true }, { isHeldUp: true }] as const) {
      expect(next(received(101, blocked))).toBe(REPLAYS);
      expect(next(received(101, blocked), primaryWith())).toBe("free-replay");
    }
  });

  test("is not disconnected again for a torn record, whose end it reports once it has a WAL receiver", () => {
    const connecting = received(8_192, { walReceiver: { upstream: "", status: "starting" } });
    expect(next(connecting, CONNECTED)).toBe(FOLLOWS);
  });
});

describe("a server that does not accept connections yet", () => {
  const starting = (onTimeline: number, more = {}): PostgresStatus => ({
    kind: "starting",
    detail: "",
    recovery: {
      consistentAt: { timeline: timeline(onTimeline), lsn: lsn(onTimeline === 3 ? 150 : 90) },
      newestTimeline: timeline(onTimeline),
    },
    ...more,
  });
  const reach = (end: number) => ({ reach: { timeline: timeline(2), lsn: lsn(end) } });

  test("gets no upstream for its minimum recovery point alone", () => {
    for (const more of [{}, RECORDED, reach(90), reach(500)])
      expect(next(starting(2), more)).toBe("waits: starting");
  });

  test("gets one if it lacks WAL, or was rewound onto the primary's timeline", () => {
    expect(next(starting(2, { isWaitingForWal: true }))).toBe(FOLLOWS);
    expect(next(starting(2), reach(89))).toBe(FOLLOWS);
    expect(next(starting(3), RECORDED)).toBe(FOLLOWS);
  });

  test("loses its upstream if its data has diverged", () => {
    const recovery = { consistentAt: { timeline: timeline(2), lsn: lsn(101) }, newestTimeline: timeline(2) };
    expect(next(starting(2, { recovery }), CONNECTED)).toBe(DISCONNECTS);
  });
});

describe("a standby that is found to have diverged", () => {
  const stopped = (onTimeline: number): PostgresStatus => ({
    kind: "stopped",
    systemIdentifier: SYSTEM,
    timeline: timeline(onTimeline),
    checkpointLsn: lsn(60),
    isClean: false,
  });

  test("loses its upstream at once, although its rewind must wait for the primary's checkpoint", () => {
    expect(next(pledgedStandby(101), CONNECTED)).toBe(DISCONNECTS);
    expect(next(pledgedStandby(101), RECORDED)).toBe("waits: waiting-for-primary");
  });

  test("does not get it back by a restart", () => {
    expect(next(stopped(2), RECORDED)).toBe(DISCONNECTS);
    expect([next(stopped(3), RECORDED), next(stopped(2), CONNECTED)]).toEqual([FOLLOWS, FOLLOWS]);
  });
});

test("a delayed standby that may have WAL beyond the fork reads the archive, and gets no upstream when its delay ends", () => {
  const late = {
    untilMs: null,
    replayedAtMs: null,
    knownTimeline: timeline(2),
    upMs: 0,
    isWaiting: true,
  } as const;
  const postgres = received(90, { ...REPLAYING_OWN_WAL, late });
  const spec = {
    ...SHORT_SPEC,
    postgres: { parameters: { cluster: { restore_command: "cp" } } },
    replication: { delays: { m2: { ms: 60_000 } } },
  };
  const state = clusterState({ spec, reign: reign({ ...SECOND, cohort: cohort(1, "m1") }) });
  const pledged = promises({ pledgedEpoch: epoch(1) });
  expect(
    decideMember(viewIn({}, { state, postgres, promises: pledged, dialled: null })).actions,
  ).toMatchObject([
    { kind: "configure", settings: { upstream: null, late: { restoreCommand: expect.any(String) } } },
    { kind: "reload" },
  ]);
  expect(next(postgres, { ...RECORDED, settingsHash: "with a delay" })).toBe(DISCONNECTS);
});
