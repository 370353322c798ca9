import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DATA_MARKER_FILE } from "../../../../src/postgres/data-conventions.ts";
import { createStateDirectory, statePaths } from "../../../../src/supervisor/state-directory.ts";
import { DiskProbe, PROBE_FILE } from "../../../../src/supervisor/status/disk-probe.ts";
import { DiskWatch } from "../../../../src/supervisor/status/disk-watch.ts";
import { FreezableDisk, freezeRefusal, mountRefusal, TinyDisk } from "../../../support/hosts/small-disk.ts";
import { realClock } from "../../../support/postgres/postgres-clock.ts";
import { until } from "../../../support/until.ts";

let root: string;
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "guacamole-disk-"));
});
afterEach(() => rmSync(root, { recursive: true, force: true }));

function probeOf(directory: string): DiskProbe {
  return new DiskProbe(
    { place: "data", directory, shouldTest: async () => existsSync(directory) },
    realClock,
  );
}

async function probed(probe: DiskProbe) {
  probe.startTest();
  await probe.awaitRunningTest();
  return probe.status;
}

test("a probe reports the duration of a sync and the free space, and leaves a file of one block", async () => {
  const status = await probed(probeOf(root));
  expect(status).toMatchObject({ place: "data", pendingMs: null, isFull: false });
  expect(status?.lastSyncMs).toBeGreaterThanOrEqual(0);
  expect(status?.freeBytes).toBeGreaterThan(0);
  expect(status?.totalBytes).toBeGreaterThanOrEqual(status?.freeBytes ?? Number.POSITIVE_INFINITY);
  expect(statSync(join(root, PROBE_FILE)).size).toBe(4_096);
});

test("without a directory nothing is written or reported", async () => {
  const probe = probeOf(join(root, "absent"));
  expect(await probed(probe)).toBeNull();
  expect(readdirSync(root)).toEqual([]);
  mkdirSync(join(root, "absent"));
  probe.requestThoroughTest();
  expect(await probed(probe)).not.toBeNull();
  rmSync(join(root, "absent"), { recursive: true });
  expect(await probed(probe)).toBeNull();
});

test("a foreign data directory is not written to, and the probe's file is removed at the end", async () => {
  const paths = statePaths(join(root, "data"));
  createStateDirectory(paths, "us");
  mkdirSync(paths.dataDirectory);
  writeFileSync(join(paths.dataDirectory, "precious"), "");
  const watch = new DiskWatch(paths, realClock);
  watch.start();
  await until("the state directory was probed", async () => (watch.status.length > 0 ? true : null));
  await watch.stop(10_000);
  expect(watch.status.map(({ place }) => place)).toEqual(["state"]);
  expect(readdirSync(paths.dataDirectory)).toEqual(["precious"]);
  expect(readdirSync(paths.stateDirectory)).toEqual(["forked"]);
});

test("two places on one device are tested once, and the second tests itself when the first is gone", async () => {
  const [first, second] = [join(root, "first"), join(root, "second")];
  for (const directory of [first, second]) mkdirSync(directory);
  const data = probeOf(first);
  const state = new DiskProbe(
    { place: "state", directory: second, shouldTest: async () => true },
    realClock,
    [data],
  );
  const status = await probed(data);
  expect(await probed(state)).toEqual(status && { ...status, place: "state" });
  expect(readdirSync(second)).toEqual([]);
  rmSync(first, { recursive: true });
  expect(await probed(data)).toBeNull();
  expect(await probed(state)).toMatchObject({ place: "state", pendingMs: null });
  expect(readdirSync(second)).toEqual([PROBE_FILE]);
});

test("WAL elsewhere is tested by itself, even on the data's device", async () => {
  const paths = statePaths(join(root, "data"));
  createStateDirectory(paths, "us");
  for (const directory of [paths.dataDirectory, join(root, "wal")]) mkdirSync(directory);
  writeFileSync(join(paths.dataDirectory, DATA_MARKER_FILE), "");
  symlinkSync(join(root, "wal"), join(paths.dataDirectory, "pg_wal"));
  const watch = new DiskWatch(paths, realClock);
  watch.start();
  await until("it is tested", async () => (existsSync(join(root, "wal", PROBE_FILE)) ? true : null)).finally(
    () => watch.stop(10_000),
  );
});

test("a test file that was removed is made again", async () => {
  const probe = probeOf(root);
  await probed(probe);
  rmSync(join(root, PROBE_FILE));
  expect(await probed(probe)).toMatchObject({ pendingMs: null, isFull: false });
  expect(readdirSync(root)).toEqual([PROBE_FILE]);
});

test("a directory that takes the place of the tested one is not written to", async () => {
  const directory = join(root, "data");
  mkdirSync(directory);
  let isOurs = true;
  const probe = new DiskProbe({ place: "data", directory, shouldTest: async () => isOurs }, realClock);
  expect(await probed(probe)).not.toBeNull();
  rmSync(directory, { recursive: true });
  mkdirSync(directory);
  isOurs = false;
  expect(await probed(probe)).toBeNull();
  expect(readdirSync(directory)).toEqual([]);
});

const noMount = mountRefusal();
describe.skipIf(noMount !== null)(`on disks of their own${noMount === null ? "" : ` (${noMount})`}`, () => {
  test("a full disk is reported as full until there is room", async () => {
    const disk = TinyDisk.mount(join(root, "tiny"), 1);
    try {
      const probe = probeOf(disk.directory);
      expect((await probed(probe))?.isFull).toBe(false);
      disk.fill();
      expect(await probed(probe)).toMatchObject({ isFull: true, freeBytes: 0 });
      disk.free();
      expect((await probed(probe))?.isFull).toBe(false);
    } finally {
      disk.unmount();
    }
  });

  test("a disk that refuses every write counts as stalled until it accepts one", async () => {
    const disk = TinyDisk.mount(join(root, "refusing"), 1);
    try {
      const probe = probeOf(disk.directory);
      expect(await probed(probe)).toMatchObject({ pendingMs: null });
      disk.refuseWrites();
      const failing = await until("it has been failing for a while", async () => {
        const pendingMs = (await probed(probe))?.pendingMs ?? 0;
        return pendingMs > 50 ? pendingMs : null;
      });
      expect((await probed(probe))?.pendingMs).toBeGreaterThanOrEqual(failing);
      disk.takeWrites();
      expect(await probed(probe)).toMatchObject({ pendingMs: null, isFull: false });
    } finally {
      disk.unmount();
    }
  });
});

const noFreeze = noMount ?? freezeRefusal();
describe.skipIf(noFreeze !== null)(`on a disk that hangs${noFreeze === null ? "" : ` (${noFreeze})`}`, () => {
  test("the present probe is reported as waiting, only one runs at a time, and nothing else waits", async () => {
    const disk = FreezableDisk.mount(join(root, "frozen"));
    const [hanging, other] = [probeOf(disk.directory), probeOf(root)];
    try {
      expect((await probed(hanging))?.pendingMs).toBeNull();
      disk.freeze();
      hanging.startTest();
      const waited = await until("the probe waits", async () => {
        hanging.startTest();
        const pendingMs = hanging.status?.pendingMs ?? 0;
        return pendingMs > 200 ? pendingMs : null;
      });
      expect((await probed(other))?.pendingMs).toBeNull();
      expect(hanging.status?.pendingMs).toBeGreaterThanOrEqual(waited);
    } finally {
      disk.thaw();
      await hanging.awaitRunningTest();
      disk.unmount();
    }
    expect(hanging.status).toMatchObject({ pendingMs: null });
  });
});
