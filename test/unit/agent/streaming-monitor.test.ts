import { expect, test } from "bun:test";
import { StreamingMonitor } from "../../../src/agent/replication/streaming-monitor.ts";
import { primary, standby } from "../../support/situation.ts";

const STREAMING = standby();
const CUT = standby({ walReceiver: null });

test("a standby that receives nothing is checked after a second, and then once a second", () => {
  const streaming = new StreamingMonitor();
  const due: number[] = [];
  for (let nowMs = 10_000; nowMs <= 13_000; nowMs += 100) {
    streaming.observe(CUT, nowMs);
    if (streaming.isWalCheckDue(nowMs)) due.push(nowMs);
  }
  expect(due).toEqual([11_000, 12_000, 13_000]);
});

test("a standby that streams only for an instant between refusals still counts as starved; one that keeps streaming does not", () => {
  const streaming = new StreamingMonitor();
  for (let nowMs = 0; nowMs < 2_000; nowMs += 100)
    streaming.observe(nowMs % 500 === 0 ? STREAMING : CUT, nowMs);
  expect(streaming.isWalCheckDue(2_000)).toBe(true);
  for (let nowMs = 2_000; nowMs < 4_000; nowMs += 100) streaming.observe(STREAMING, nowMs);
  expect(streaming.isWalCheckDue(4_000)).toBe(false);
});

test("a starting standby counts as starved; a primary or a stopped server does not", () => {
  const streaming = new StreamingMonitor();
  streaming.observe({ kind: "starting", detail: "" }, 0);
  streaming.observe({ kind: "starting", detail: "" }, 5_000);
  expect(streaming.isWalCheckDue(5_000)).toBe(true);
  streaming.observe(primary(1, ["m2"]), 6_000);
  expect(streaming.isWalCheckDue(9_000)).toBe(false);
});

test("a standby that connects again and again and receives nothing counts as refused after a while", () => {
  const streaming = new StreamingMonitor();
  const flicker = (fromMs: number, toMs: number) => {
    for (let nowMs = fromMs; nowMs < toMs; nowMs += 100)
      streaming.observe(nowMs % 1_000 === 0 ? STREAMING : CUT, nowMs);
  };
  flicker(0, 14_000);
  expect(streaming.isRefused(14_000)).toBe(false);
  flicker(14_000, 16_000);
  expect(streaming.isRefused(16_000)).toBe(true);
  // Looks are rarer while a stream is seen.
  const seldom = new StreamingMonitor();
  for (let nowMs = 0; nowMs < 16_000; nowMs += 1_000) {
    seldom.observe(STREAMING, nowMs);
    seldom.observe(CUT, nowMs + 900);
  }
  expect(seldom.isRefused(16_000)).toBe(true);
  // One that cannot even connect waits for a network, not for WAL.
  const cutOff = new StreamingMonitor();
  for (let nowMs = 0; nowMs < 60_000; nowMs += 100) cutOff.observe(CUT, nowMs);
  expect(cutOff.isRefused(60_000)).toBe(false);
});

test("a standby that was refused is shown as streaming only once its stream has lasted", () => {
  const streaming = new StreamingMonitor();
  const shown = (from: typeof STREAMING, nowMs: number) => streaming.observe(from, nowMs).walReceiver?.status;
  // A stream that ends after a while was none that was refused.
  expect([0, 1_000].map((nowMs) => shown(STREAMING, nowMs))).toEqual(["streaming", "streaming"]);
  expect([shown(CUT, 1_100), shown(STREAMING, 1_200)]).toEqual([undefined, "streaming"]);
  expect(shown(CUT, 1_250)).toBe(undefined);
  expect([1_300, 1_500, 1_600].map((nowMs) => shown(STREAMING, nowMs))).toEqual([
    "starting",
    "starting",
    "streaming",
  ]);
});
