import { expect, test } from "bun:test";
import { TIMING_PROFILES, validateTiming } from "../../../../src/cluster/spec/spec.ts";
import { wording } from "../../../support/wording/wording.ts";

test.each(Object.entries(TIMING_PROFILES))("the profile %s is valid", (_name, timing) => {
  expect(validateTiming(timing)).toEqual({ ok: true, value: timing });
});

test.each(Object.entries(TIMING_PROFILES))(
  "%s: a member is suspected only after several missed heartbeats",
  (_name, timing) => {
    expect(timing.suspectMs).toBeGreaterThanOrEqual(5 * timing.heartbeatMs);
  },
);

test("an election timeout of a few heartbeats is refused, with the allowed value", () => {
  const { lan } = TIMING_PROFILES;
  expect(validateTiming({ ...lan, electionMsMin: 5 * lan.heartbeatMs - 1 })).toEqual({
    ok: false,
    error: wording("electionmsmin-must-be-at-least", "374", "75"),
  });
  expect(validateTiming({ ...lan, electionMsMax: lan.electionMsMin })).toEqual({
    ok: false,
    error: wording("electionmsmax-must-be-more", "500", "500"),
  });
});

test("with a profile, a lease lasts at least two heartbeat timeouts", () => {
  const { wan } = TIMING_PROFILES;
  expect(validateTiming({ ...wan, leaseMs: 12_000 }).ok).toBe(true);
  expect(validateTiming({ ...wan, leaseMs: 11_999 })).toEqual({
    ok: false,
    error: "leaseMs (11999) must be at least twice suspectMs (6000)",
  });
});
