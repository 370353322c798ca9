import { expect, test } from "bun:test";
import {
  clusterFingerprintOf,
  outageFingerprintOf,
} from "../../../src/console/client/cluster-fingerprint.ts";
import { statusBannerOf } from "../../../src/console/now/verdict.ts";
import { durabilityOf } from "../../../src/console/parts/durability.ts";
import { regex, wording } from "../../support/wording/wording.ts";
import { HEALTHY, memberWith } from "./cluster-of.ts";

const SINCE = { at: "2026-12-27T03:00:00.000Z", isExact: true };
const STOPPED = {
  ...HEALTHY,
  isWritable: false,
  writableReason: "the primary m1 cannot be reached",
  unwritableSince: SINCE,
};
const LEADERLESS = { ...HEALTHY.raft, leader: null };

test("a healthy cluster accepts writes, and its primary's name keeps its case", () => {
  expect(statusBannerOf(HEALTHY, false)).toMatchObject({
    tone: "good",
    headline: wording("writes-are-accepted"),
    reason: expect.stringMatching(regex`^${wording("accepts-writes-and-synchronous", "m1")}`),
  });
});

test("one that does not says since when, and why", () => {
  expect(statusBannerOf(STOPPED, false)).toEqual({
    tone: "bad",
    headline: wording("writes-are-not-accepted"),
    reason: "The primary m1 cannot be reached.",
    since: SINCE,
  });
});

test.each([
  ["paused", { pauses: ["storage"] }],
  ["without a leader", { raft: LEADERLESS }],
])("one that is %s accepts them, and is not called well", (_what, over) => {
  expect(statusBannerOf({ ...HEALTHY, ...over }, false)).toMatchObject({
    tone: "warn",
    headline: wording("writes-are-accepted"),
  });
});

test("X1: an old answer is neither yes nor no", () => {
  for (const cluster of [HEALTHY, STOPPED])
    expect(statusBannerOf(cluster, true)).toMatchObject({
      tone: "unknown",
      headline: expect.stringMatching(regex`^${wording("no-answer")}`),
    });
});

test("X1: a member that is cut off does not speak for the others", () => {
  const { headline, tone } = statusBannerOf({ ...STOPPED, raft: LEADERLESS, isCutOff: true }, false);
  expect(headline).toContain(wording("cannot-tell"));
  expect(tone).toBe("bad");
});

test.each([
  ["critical", "bad", "First."],
  ["warning", "warn", "First."],
  ["info", "good", wording("writes-are-accepted")],
] as const)(
  "the banner begins with the worst warning, and has its colour: %s",
  (severity, tone, headline) => {
    const warnings = [{ code: "disk-full" as const, severity, text: "First. Second.", hint: "" }];
    expect(statusBannerOf({ ...HEALTHY, warnings }, false)).toMatchObject({ tone, headline });
    expect(statusBannerOf({ ...STOPPED, warnings }, false).headline).toBe(wording("writes-are-not-accepted"));
  },
);

test("X1: a primary that is read-only by default is not said to accept writes", () => {
  expect(statusBannerOf({ ...HEALTHY, isReadOnlyByDefault: true }, false)).toMatchObject({
    tone: "bad",
    headline: wording("writes-are-refused-by-default"),
  });
});

test("a member whose state is not known, and commits that wait for nobody, are not called well", () => {
  const warnings = [{ code: "commits-unguarded" as const, text: "", hint: "" }];
  for (const over of [{ members: [memberWith("m2", { state: "unknown" })] }, { warnings }])
    expect(statusBannerOf({ ...HEALTHY, ...over }, false).tone).toBe("warn");
  expect(durabilityOf({ ...HEALTHY, warnings }).short).toBe(wording("some-on-one-host"));
});

const NO_FAILOVER = {
  code: "no-failover",
  severity: "warning",
  text: "No failover. Why.",
  hint: "",
} as const;
const AWAY = { by: "ann", at: SINCE.at, reason: null, isHostAway: true };

test.each([
  ["m3 is down. Writes continue.", { state: "unreachable" }],
  ["m3 is not responding. Writes continue.", { state: "unreachable", hasOpenStream: true }],
  ["m3 is in maintenance. Writes continue.", { state: "unreachable", stopped: AWAY }],
  ["PostgreSQL is stopped on m3. Writes continue.", { state: "stopped" }],
] as const)("the headline is '%s', and the worst warning follows it", (headline, over) => {
  const cluster = { ...HEALTHY, members: [memberWith("m3", over)], warnings: [NO_FAILOVER] };
  expect(statusBannerOf(cluster, false)).toMatchObject({
    tone: "warn",
    headline,
    reason: expect.stringMatching(/ No failover\.$/),
  });
});

test("members that are down are named in an outage, but a member without a leader only misses them", () => {
  const members = ["m2", "m3"].map((name) => memberWith(name, { state: "unreachable" }));
  const headlineOf = (over: object) => statusBannerOf({ ...STOPPED, members, ...over }, false).headline;
  expect(headlineOf({})).toBe("m2 and m3 are down. Writes are not accepted.");
  expect(headlineOf({ raft: LEADERLESS, isCutOff: true })).toStartWith("m1 cannot reach m2 and m3. ");
});

test("no warning displaces the doubt about writes", () => {
  expect(
    statusBannerOf({ ...HEALTHY, isWritableUnknown: true, warnings: [NO_FAILOVER] }, false),
  ).toMatchObject({
    tone: "warn",
    headline: "It is unknown whether writes continue.",
  });
});

test("a prediction is read again when its answer changes, but not when its downtime grows", () => {
  const fingerprintWith = (over: object) =>
    clusterFingerprintOf({ ...HEALTHY, ifLost: HEALTHY.ifLost?.map((each) => ({ ...each, ...over })) ?? [] });
  expect(fingerprintWith({ writes: "unknown" })).not.toBe(fingerprintWith({}));
  expect(fingerprintWith({ writableAfterMs: 9_000, sentence: "Later." })).toBe(fingerprintWith({}));
});

test("the remedy is read again when a member returns, but not at each of a standby's attempts to connect", () => {
  const fingerprintWith = (state: string) =>
    outageFingerprintOf({ ...STOPPED, members: [memberWith("m2", { state })] });
  expect(fingerprintWith("starting")).toBe(fingerprintWith("not-streaming"));
  expect(fingerprintWith("unreachable")).not.toBe(fingerprintWith("not-streaming"));
});

test.each([
  [1, [], "Each commit waits for 1 synchronous standby, but there is none."],
  [2, ["m2"], "Each commit waits for 2 synchronous standbys, but there is only m2."],
])("commits that need %d of the standbys %j say what is missing", (k, standbys, long) => {
  const reign = HEALTHY.reign && { ...HEALTHY.reign, cohort: { ...HEALTHY.reign.cohort, k, standbys } };
  expect(durabilityOf({ ...HEALTHY, reign }).long).toBe(long);
});
