import { expect, test } from "bun:test";
import { leaseEndMs } from "../../../../src/decision/safety/lease.ts";

test("F6: a lease can last from the election or the last grant, whichever is later, with 2 % for the clocks", () => {
  expect(leaseEndMs(1_000, null, 5_000)).toBe(6_100);
  expect(leaseEndMs(1_000, 999, 5_000)).toBe(6_100);
  expect(leaseEndMs(1_000, 1_001, 5_000)).toBe(6_101);
});
