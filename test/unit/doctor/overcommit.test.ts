import { expect, test } from "bun:test";
import { judgeCommitLimit } from "../../../src/doctor/overcommit.ts";

const meminfo = (limitMb: number, committedMb: number) =>
  `MemTotal:        4000000 kB\nCommitLimit:     ${limitMb * 1024} kB\nCommitted_AS:    ${committedMb * 1024} kB\n`;

test("a host with room below its commit limit is good", () => {
  expect(judgeCommitLimit(meminfo(4096, 1024))).toMatchObject({
    state: "good",
    detail: expect.stringContaining("3.0 GB"),
  });
});

test("a host with little room is doubtful, and the hint has the runtime's sizes", () => {
  expect(judgeCommitLimit(meminfo(2000, 900))).toMatchObject({
    state: "doubtful",
    hint: expect.stringContaining("BUN_JSC_jitMemoryReservationSize="),
  });
});

test("a host that got the setting while it was beyond the limit has nothing left", () => {
  expect(judgeCommitLimit(meminfo(2000, 3000)).detail).toContain(" 0 B ");
});
