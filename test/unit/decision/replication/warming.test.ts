import { expect, test } from "bun:test";
import { withKernelCacheTier } from "../../../../src/cluster/replication/hot-blocks.ts";
import {
  bytesOf,
  minimumReadMsOf,
  planFileRangeReads,
} from "../../../../src/decision/replication/warming.ts";

const part = (...tiers: string[]) => ({ path: "base/5/9", offset: 1_000_000, blockBytes: 4_096, tiers });
const run = (block: number, count: number) => ({ offset: 1_000_000 + block * 4_096, bytes: count * 4_096 });

test("the last tier has the blocks that only the kernel has", () => {
  expect(withKernelCacheTier(part("1", "6"), { blockCount: 8, cached: "f5" }).tiers).toEqual([
    "1",
    "6",
    "f0",
  ]);
  expect(withKernelCacheTier(part("1", ""), { blockCount: 0, cached: "0" }).tiers).toEqual(["1", "", ""]);
});

test("adjacent blocks are one read, and cached ones are kept apart", () => {
  expect(planFileRangeReads(part("", "f7"), 1, { blockCount: 8, cached: "28" }, Infinity)).toEqual({
    path: "base/5/9",
    missing: [run(0, 3), run(4, 1), run(6, 2)],
    cached: [run(5, 1)],
    isCut: false,
  });
});

test("a plan ends with the file, or with the memory", () => {
  const plan = (blockCount: number, room: number) =>
    planFileRangeReads(part("ff"), 0, { blockCount, cached: "" }, room);
  expect(plan(0, 0)).toMatchObject({ missing: [], isCut: false });
  expect(plan(3, 3 * 4_096)).toMatchObject({ missing: [run(0, 3)], isCut: false });
  expect(plan(8, 3 * 4_096)).toMatchObject({ missing: [run(0, 3)], isCut: true });
});

test("the pace limits both bytes and reads", () => {
  const missing = (digit: string) =>
    planFileRangeReads(part(digit.repeat(256)), 0, { blockCount: 1_024, cached: "" }, Infinity).missing;
  expect(missing("f")).toHaveLength(16);
  expect(minimumReadMsOf(missing("f"))).toBeCloseTo(bytesOf(missing("f")) / 32_000);
  expect(minimumReadMsOf(missing("5"))).toBe(512);
});
