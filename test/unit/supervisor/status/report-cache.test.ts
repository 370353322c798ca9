import { expect, test } from "bun:test";
import type { SupervisorReport } from "../../../../src/supervisor/socket/protocol.ts";
import { ReportCache } from "../../../../src/supervisor/status/report-cache.ts";

const REPORT = { postmaster: { state: "running" } } as SupervisorReport;

/** Looks each second. @returns the seconds in which the files were read. */
function readings(kept: ReportCache, from: number, to: number, sign = "a"): readonly number[] {
  return Array.from({ length: to - from }, (_, at) => from + at).filter((second) => {
    if (kept.validReport([sign], second * 1_000) !== null) return false;
    kept.storeIfSettled(REPORT, second * 1_000);
    return true;
  });
}

test("the files are read at each look for five seconds after a change, and then every ten", () => {
  const kept = new ReportCache();
  expect(readings(kept, 0, 27)).toEqual([0, 1, 2, 3, 4, 5, 15, 25]);
  expect(readings(kept, 27, 40, "b")).toEqual([27, 28, 29, 30, 31, 32]);
});

test("no report stands during a request, nor one that was begun before its end", async () => {
  const kept = new ReportCache();
  readings(kept, 0, 7);
  await kept.bypassDuring(async () => expect(readings(kept, 7, 9)).toEqual([7, 8]));
  expect(kept.validReport(["a"], 9_000)).toBeNull();
  kept.storeIfSettled(REPORT, 8_000);
  expect(kept.validReport(["a"], 14_000)).toBeNull();
});
