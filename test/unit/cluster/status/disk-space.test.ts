import { expect, test } from "bun:test";
import { type DiskSpace, diskShortageOf } from "../../../../src/cluster/status/disk-space.ts";

const [MB, GB, TB] = [2 ** 20, 2 ** 30, 2 ** 40];

const room = (size: number, freeBytes: number, over: Partial<DiskSpace> = {}): DiskSpace => ({
  freeBytes,
  usedBytes: size - freeBytes,
  freeInodes: 0,
  totalInodes: 0,
  ...over,
});

test.each([
  [48 * MB, 12 * MB],
  [400 * MB, 64 * MB],
  [20 * GB, 2 * GB],
  [250 * GB, 10 * GB],
  [50 * TB, TB],
])("a disk of %d bytes is low under %d, and stays so until it has clearly more", (size, limit) => {
  expect([diskShortageOf(room(size, limit), false), diskShortageOf(room(size, limit - 1), false)]).toEqual([
    null,
    "bytes",
  ]);
  expect([diskShortageOf(room(size, limit), true), diskShortageOf(room(size, 1.25 * limit), true)]).toEqual([
    "bytes",
    null,
  ]);
});

test("inodes count where a file system has a limit of them, and one without a size lacks nothing", () => {
  const inodes = (totalInodes: number, freeInodes: number, freeBytes = 10 * GB) =>
    diskShortageOf(room(20 * GB, freeBytes, { totalInodes, freeInodes }), false);
  expect([inodes(1_000, 50), inodes(1_000, 49), inodes(1e9, 100_000)]).toEqual([null, "inodes", null]);
  expect([inodes(1_000, 49, GB), inodes(1_000, 0, GB)]).toEqual(["bytes", "inodes"]);
  expect(diskShortageOf(room(0, 0), false)).toBeNull();
});
