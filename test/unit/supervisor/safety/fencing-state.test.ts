import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Epoch, TimelineId } from "../../../../src/base/ids.ts";
import type { ManagedSettings } from "../../../../src/cluster/managed-settings.ts";
import {
  INITIAL_FENCING_STATE,
  mayUseSettingsBeforeFsync,
  refusePledged,
  refuseStale,
  withNewestEpoch,
  withPledge,
  withSettings,
  withWalEpoch,
} from "../../../../src/supervisor/safety/fencing-state.ts";
import { FencingStore } from "../../../../src/supervisor/safety/fencing-store.ts";
import { mountRefusal, TinyDisk } from "../../../support/hosts/small-disk.ts";
import { wording } from "../../../support/wording/wording.ts";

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

describe("pledges on disk", () => {
  let directory = "";
  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), "gcm-unit-"));
  });
  afterEach(() => rmSync(directory, { recursive: true, force: true }));

  test("F3: a recorded pledge is there after a crash", () => {
    const file = join(directory, "promises.json");
    new FencingStore(file).save(withPledge(INITIAL_FENCING_STATE, epoch(7)));
    expect(new FencingStore(file).current.pledgedEpoch).toBe(epoch(7));
    expect(existsSync(`${file}.new`)).toBe(false);
  });

  const noMount = mountRefusal();
  test.skipIf(noMount !== null)("can be written to a full disk, also repeatedly (needs mounts)", () => {
    const disk = TinyDisk.mount(join(directory, "full"), 1);
    try {
      const file = join(disk.directory, "promises.json");
      const book = new FencingStore(file);
      book.save(withNewestEpoch(book.current, epoch(1)));
      disk.fill();
      expect(() => writeFileSync(join(disk.directory, "more"), "x")).toThrow("ENOSPC");
      for (const value of [1, 2, 3, 4, 5]) {
        book.save(withPledge(book.current, epoch(value)));
        expect(new FencingStore(file).current.pledgedEpoch).toBe(epoch(value));
      }
    } finally {
      disk.unmount();
    }
  });

  test.each([
    "",
    "{",
    "null",
    "{}",
    '{"newestEpoch":1,"pledgedEpoch":-1,"walEpoch":0,"timelines":[]}',
    '{"newestEpoch":1,"pledgedEpoch":1,"walEpoch":1}',
  ])("that are damaged (%p) never count as none", (text) => {
    const file = join(directory, "promises.json");
    writeFileSync(file, text);
    expect(() => new FencingStore(file)).toThrow(wording("is-damaged-it-contains-promises"));
  });
});
