import { describe, expect, test } from "bun:test";
import type { PostgresStatus, StandbyStatus } from "../../../../src/cluster/observation.ts";
import { type EpochState, LEASED_SYNC_STANDBYS } from "../../../../src/cluster/safety/epoch-state.ts";
import type { MemberView } from "../../../../src/decision/member-view.ts";
import {
  configureAndReload,
  decideFencing,
  decideStalledSupervisor,
  disconnectFromFormerPrimary,
} from "../../../../src/decision/safety/member-fencing.ts";
import {
  clusterState,
  epoch,
  id,
  lsn,
  observation,
  pledgedStandby,
  primary,
  promises,
  reign,
  type Seen,
  standby,
  timeline,
} from "../../../support/situation.ts";
import { configuredWith, outline, settingsWith, viewIn } from "./member-plans.ts";

const fence = { reason: "primary-failed", preferredId: null, fencedAtWallMs: 0 };
const OWN = { primaryId: id("m2") };
const PLEDGED = { promises: promises({ pledgedEpoch: epoch(1) }) };
const RUNS_AS_PRIMARY = { postgres: primary(1, []), hasStandbySignal: false };
const NO_EPOCH = { state: clusterState({ reign: null }) };
const STOP = "superseded: stop immediate";
const fencing = (ofEpoch: Partial<EpochState>, more: Partial<MemberView> = {}, isDataUnknown = false) =>
  outline(decideFencing(viewIn(ofEpoch, more), isDataUnknown));

describe("after a fence", () => {
  test("a standby pledges for that epoch, once", () => {
    expect(decideFencing(viewIn({ fence }), false)?.actions).toEqual([{ kind: "pledge", epoch: epoch(1) }]);
    expect([fencing({ fence }, PLEDGED), fencing({}), fencing({}, NO_EPOCH)]).toEqual([null, null, null]);
  });

  test("F5: a server that is or may become a primary is stopped before the pledge, and no other", () => {
    const unresponsive: PostgresStatus = { kind: "unresponsive", detail: "" };
    const starting: PostgresStatus = { kind: "starting", detail: "" };
    for (const server of [
      RUNS_AS_PRIMARY,
      { postgres: standby({ isPromoting: true }) },
      { postgres: unresponsive, hasStandbySignal: false },
      { postgres: starting, hasStandbySignal: false, instance: "1" },
    ])
      expect(fencing({ fence }, server)).toBe("pledging: stop immediate, pledge");
    for (const server of [
      { postgres: unresponsive },
      { postgres: starting, instance: "1" },
      { postgres: starting, hasStandbySignal: false },
      { postgres: { kind: "absent" } as const, hasStandbySignal: false, instance: "1" },
    ])
      expect(fencing({ fence }, server)).toBe("pledging: pledge");
  });

  const leased = { fence, cohort: LEASED_SYNC_STANDBYS };

  test("a primary under a lease gets a short time to send its last WAL", () => {
    const plan = decideFencing(viewIn(leased, RUNS_AS_PRIMARY), false);
    expect(plan?.actions[0]).toEqual({ kind: "stop", mode: "fast", withinMs: 1_500 });
  });

  test("a standby delays its pledge for a short time, while it receives from a primary under a lease", () => {
    const [waits, pledges] = ["draining: wait urgent", "pledging: pledge"];
    expect([null, 2_999, 3_000].map((fenceKnownMs) => fencing(leased, { fenceKnownMs }))).toEqual([
      waits,
      waits,
      pledges,
    ]);
    for (const more of [
      { primary: null },
      { postgres: pledgedStandby() },
      { postgres: { kind: "absent" } as const },
    ])
      expect(fencing(leased, more)).toBe(pledges);
    const behind = (seen: Partial<Seen>) =>
      fencing(leased, { primary: observation("m1", { postgres: primary(0, []), ...seen }) });
    const disk = {
      place: "data",
      lastSyncMs: null,
      pendingMs: 9,
      freeBytes: 1,
      totalBytes: 2,
      isFull: false,
    } as const;
    const unknown: PostgresStatus = { kind: "unknown", detail: "" };
    expect(behind({ postgres: unknown, more: { disks: [disk] }, isConnected: false })).toBe(waits);
    for (const seen of [
      PLEDGED,
      { isConnected: false },
      { postgres: unknown },
      { postgres: standby(), more: { disks: [disk] } },
    ])
      expect(behind(seen)).toBe(pledges);
  });
});

test("F2: a primary runs only if it is appointed, unfenced, and was promoted in this epoch", () => {
  expect(fencing(OWN, RUNS_AS_PRIMARY)).toBeNull();
  expect(fencing({}, RUNS_AS_PRIMARY)).toBe(STOP);
  expect(fencing({ ...OWN, fence }, { ...RUNS_AS_PRIMARY, ...PLEDGED })).toBe(STOP);
  expect(fencing({ ...OWN, epoch: epoch(2) }, RUNS_AS_PRIMARY)).toBe(STOP);
  expect(fencing({}, { ...RUNS_AS_PRIMARY, ...NO_EPOCH })).toBe(STOP);
});

test("F1: the primary's member pledges without a fence if its data is unknown", () => {
  expect(fencing(OWN, {}, true)).toBe("pledging: pledge");
  expect([fencing(OWN, PLEDGED, true), fencing({}, {}, true), fencing(OWN)]).toEqual([null, null, null]);
});

test("while the supervisor waits for a disk, only a superseded primary is stopped", () => {
  const stalled = (ofEpoch: Partial<EpochState>, bySql = {}, more: Partial<MemberView> = {}) =>
    decideStalledSupervisor(viewIn(ofEpoch, { waitsForDisk: true, ...more }), {
      kind: "unknown",
      detail: "disk",
      ...bySql,
    });
  const asPrimary = { bySql: primary(1, []) };
  expect([stalled({ ...OWN, fence }), stalled({}, asPrimary)].map(outline)).toEqual([STOP, STOP]);
  expect([stalled(OWN, asPrimary), stalled({ fence }), stalled({}, { bySql: standby() })]).toEqual([
    null,
    null,
    null,
  ]);
  for (const more of [{ waitsForDisk: false }, NO_EPOCH, { promises: promises({ walEpoch: epoch(2) }) }])
    expect(stalled({}, asPrimary, more)).toBeNull();
});

describe("a standby of an earlier epoch", () => {
  const settings = settingsWith(null);
  const cutOff = configuredWith(settings);
  const disconnecting = (postgres: StandbyStatus, more: Partial<MemberView> = {}, number = 2) =>
    disconnectFromFormerPrimary(viewIn({}, more), reign({ epoch: epoch(number) }), postgres, () => settings);

  test("F1: loses its upstream first, unless a pledge has removed it", () => {
    expect(outline(disconnecting(pledgedStandby()))).toBe("configuring: configure, reload");
    expect(disconnecting(pledgedStandby(), PLEDGED)).toBeNull();
    expect(disconnecting(pledgedStandby(), cutOff)).toBeNull();
    expect(disconnecting(standby(), {}, 1)).toBeNull();
  });

  test("F1: waits until its WAL receiver has exited, and its own WAL is replayed unless that is delayed", () => {
    const late = { late: {} as NonNullable<StandbyStatus["late"]> };
    for (const postgres of [standby(), standby(late)]) {
      expect(outline(disconnecting(postgres, cutOff))).toBe("configuring: wait urgent");
      expect(disconnecting(postgres, cutOff)?.detail).toContain("WAL receiver");
    }
    const replaying = standby({ isReplayingOwnWal: true });
    expect(outline(disconnecting(replaying, cutOff))).toBe("configuring: wait urgent");
    expect(disconnecting(replaying, cutOff)?.detail).toContain("its own WAL");
    expect(disconnecting({ ...replaying, ...late }, cutOff)).toBeNull();
    expect(outline(disconnecting(replaying, PLEDGED))).toBe("configuring: wait urgent");
  });

  test("reloads again for a WAL receiver that has connected once more", () => {
    const waiting = standby({ walReceiver: { upstream: "m1:5432", status: "waiting" } });
    expect(outline(disconnecting(waiting, cutOff))).toBe("configuring: reload");
    expect(outline(disconnecting(waiting, PLEDGED))).toBe("configuring: wait urgent");
  });

  test("gets its settings with their epoch, and with the point at which the history left its timeline", () => {
    const fork = { timeline: timeline(1), lsn: lsn(50) };
    const configure = { kind: "configure", epoch: epoch(1), timelines: reign().timelines, settings } as const;
    expect(configureAndReload(reign(), settings).actions[0]).toEqual(configure);
    expect(configureAndReload(reign(), settings, fork).actions[0]).toEqual({ ...configure, fork });
  });
});
