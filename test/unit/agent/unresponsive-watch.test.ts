import { expect, test } from "bun:test";
import { EMPTY_LOCAL_STATUS } from "../../../src/agent/local-status.ts";
import { UnresponsiveWatch } from "../../../src/agent/status/unresponsive-watch.ts";

test.each([
  [10_000, 0, 10_000],
  [10_000, 8_000, 2_000],
  [60_000, 55_000, 40_000],
])(
  "of %d ms without an answer and %d ms without a processor, PostgreSQL is blamed for %d",
  (passedMs, waitedMs, unansweredMs) => {
    const watch = new UnresponsiveWatch();
    const status = {
      ...EMPTY_LOCAL_STATUS,
      postgres: { kind: "unresponsive", detail: "no answer" },
    } as const;
    const began = { atMs: 1_000, waitedMs: 500 };
    const now = { atMs: began.atMs + passedMs, waitedMs: began.waitedMs + waitedMs };
    watch.recordProbe(status, began, began);
    expect(watch.recordProbe(status, now, now).unansweredMs).toBe(unansweredMs);
    expect(watch.status(now)).toEqual({ unansweredMs });
  },
);
