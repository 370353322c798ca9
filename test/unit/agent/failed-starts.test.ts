/** Which exits of the postmaster count as failed starts. */
import { expect, test } from "bun:test";
import { FailedStarts } from "../../../src/agent/failed-starts.ts";

const STARTED = { kind: "postmaster-started", pid: 7 } as const;
const EXITED = { kind: "postmaster-exited", code: 1, signal: null } as const;

test("a start counts although it failed before any status showed it", () => {
  const starts = new FailedStarts();
  for (const event of [STARTED, EXITED, STARTED, EXITED]) starts.recordEvent(event, false, false);
  expect(starts.seen.failedStarts).toBe(2);
});

test("the exit of a server that was seen up does not count", () => {
  const starts = new FailedStarts();
  starts.recordEvent(STARTED, false, false);
  starts.reset();
  starts.recordEvent(EXITED, false, false);
  expect(starts.seen.failedStarts).toBe(0);
});
