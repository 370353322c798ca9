/** When the refusals of an upstream count as proof that a standby needs a clone. */
import { expect, test } from "bun:test";
import { StreamingMonitor, type UpstreamFacts } from "../../../src/agent/replication/streaming-monitor.ts";
import type { Message } from "../../../src/cluster/monitoring/server-messages.ts";
import { wasRefusedWalBetween } from "../../../src/postgres/last-fatal.ts";
import { standby } from "../../support/situation.ts";

const STREAMING = standby();
const CUT = standby({ walReceiver: null });

/** Checks the standby ten times a second, and returns the first second in which it counts as refused. */
function refusedAt(at: (second: number) => Partial<UpstreamFacts> & { isSeen?: boolean }): number | null {
  const monitor = new StreamingMonitor();
  let firstSecond: number | null = null;
  for (let nowMs = 0; nowMs < 120_000; nowMs += 100) {
    const second = Math.floor(nowMs / 1_000);
    const { isSeen = false, ...facts } = at(second);
    monitor.observe(isSeen && nowMs % 200 === 0 ? STREAMING : CUT, nowMs);
    monitor.observeUpstream({ key: "m1", isCopyingWal: false, isRefusalLogged: false, ...facts }, nowMs);
    firstSecond = monitor.isRefused(nowMs) ? (firstSecond ?? second) : null;
  }
  return firstSecond;
}

test("logged refusals count after 15 s, although no check sees a stream, and go on counting", () => {
  expect(refusedAt((second) => ({ isRefusalLogged: second >= 2 && second < 20 }))).toBe(17);
});

test("a refusal that the log does not repeat is no proof", () => {
  expect(refusedAt((second) => ({ isRefusalLogged: second < 5 }))).toBeNull();
});

test.each(["isRefusalLogged", "isSeen"])("with %s, each upstream gets its 15 s", (evidence) => {
  expect(refusedAt(() => ({ [evidence]: true }))).toBe(15);
  // The standby has had no primary for a minute.
  expect(refusedAt((second) => ({ [evidence]: second >= 60 }))).toBe(75);
  expect(refusedAt((second) => ({ [evidence]: true, key: second < 30 ? "m2" : "m1" }))).toBe(45);
  expect(refusedAt((second) => ({ [evidence]: true, isCopyingWal: second < 60 }))).toBe(75);
  expect(refusedAt((second) => ({ [evidence]: second < 60, isCopyingWal: second < 60 }))).toBeNull();
});

test("only a new error about a missing file shows a refusal", () => {
  const fatal = (origin: string, cause: string): Message => ({
    origin,
    severity: "FATAL",
    text: `could not receive data from WAL stream: ${cause}`,
  });
  const missing = "ERROR:  requested WAL segment 000000030000000000000005 has already been removed";
  const earlier = [fatal("[1]", missing)];
  expect(wasRefusedWalBetween(earlier, [...earlier, fatal("[2]", missing)])).toBe(true);
  expect(wasRefusedWalBetween(earlier, earlier)).toBe(false);
  expect(wasRefusedWalBetween(earlier, [...earlier, fatal("[2]", "server closed the connection")])).toBe(
    false,
  );
  // The first reading may have failed.
  expect(wasRefusedWalBetween([], earlier)).toBe(false);
});
