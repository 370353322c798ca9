import { describe, expect, test } from "bun:test";
import type { Epoch, TimelineId } from "../../../../src/base/ids.ts";
import type { ManagedSettings } from "../../../../src/cluster/managed-settings.ts";
import {
  INITIAL_FENCING_STATE,
  mayUseSettingsBeforeFsync,
  refusePledged,
  refuseStale,
  withNewData,
  withNewestEpoch,
  withPledge,
  withSettings,
  withWalEpoch,
} from "../../../../src/supervisor/safety/fencing-state.ts";

const epoch = (value: number): Epoch => value as Epoch;

describe("the rules for pledges", () => {
  const timelines = [{ timeline: 2 as TimelineId, epoch: epoch(1) }];
  const pledged = withPledge(withWalEpoch(INITIAL_FENCING_STATE, { epoch: epoch(3), timelines }), epoch(5));

  test("a pledge also sets the newest epoch, and does not change the WAL's", () => {
    expect(pledged).toEqual({ newestEpoch: epoch(5), pledgedEpoch: epoch(5), walEpoch: epoch(3), timelines });
  });

  test.each([
    ["replace those that are pledged away", 5, 6, true],
    ["replace those of an epoch that may go on", 6, 7, false],
    ["change those of their own epoch, such as the cohort", 6, 6, false],
    ["are pledged away themselves", 5, 5, false],
    ["are the first", undefined, 6, false],
  ])("settings that %s (%p, then %p) may be synced later: %p", (_, kept, next, expected) => {
    expect(mayUseSettingsBeforeFsync(pledged, kept as Epoch | undefined, epoch(next))).toBe(expected);
  });

  test("settings leave their epoch to the promotion only after a pledge for all that is known", () => {
    const request = { epoch: epoch(7), timelines, settings: { upstream: null } as ManagedSettings };
    const promoting = { ...request, promotes: { needsLease: false } };
    expect(withSettings(pledged, promoting)).toEqual(pledged);
    expect(withSettings(pledged, request).newestEpoch).toBe(epoch(7));
    expect(withSettings(withNewestEpoch(pledged, epoch(6)), promoting).newestEpoch).toBe(epoch(7));
  });

  test("F1: only settings that let WAL in record the WAL's epoch, with its newest list of timelines", () => {
    const accepting = (number: number, upstream: ManagedSettings["upstream"]) =>
      withSettings(pledged, {
        epoch: epoch(number),
        timelines: [],
        settings: { upstream } as ManagedSettings,
      });
    expect(accepting(7, { host: "m1", port: 5432 })).toMatchObject({
      newestEpoch: 7,
      walEpoch: 7,
      timelines: [],
    });
    expect(accepting(7, null)).toMatchObject({ newestEpoch: 7, walEpoch: 3, timelines });
    expect(withWalEpoch(pledged, { epoch: epoch(3), timelines: [] }).timelines).toEqual([]);
  });

  test("epochs in pledges never go back", () => {
    expect(withPledge(pledged, epoch(1))).toEqual(pledged);
    expect(withWalEpoch(pledged, { epoch: epoch(1), timelines: [] })).toEqual(pledged);
    expect(withNewestEpoch(pledged, epoch(1))).toEqual(pledged);
  });

  test.each([
    [4, "stale-epoch", "stale-epoch"],
    [5, null, "pledged"],
    [6, null, null],
  ] as const)("in epoch %d: without WAL %p, with WAL %p", (value, withoutWal, taking) => {
    expect(refuseStale(pledged, epoch(value))?.code ?? null).toBe(withoutWal);
    expect(refusePledged(pledged, epoch(value))?.code ?? null).toBe(taking);
  });
});

test("a clone remembers the four newest directories that were replaced, including the one that the Raft log has", () => {
  expect(withNewData(INITIAL_FENCING_STATE, "a")).toStrictEqual({ ...INITIAL_FENCING_STATE, dataId: "a" });
  const cloned = { ...INITIAL_FENCING_STATE, dataId: "e", formerDataIds: ["a", "b", "c", "d"] };
  expect(withNewData(cloned, "f")).toMatchObject({ dataId: "f", formerDataIds: ["b", "c", "d", "e"] });
  expect(withNewData(cloned, "f", "a").formerDataIds).toEqual(["c", "d", "e", "a"]);
});
