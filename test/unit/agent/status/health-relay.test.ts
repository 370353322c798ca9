import { expect, test } from "bun:test";
import { LoopDriver } from "../../../../src/agent/side-loops.ts";
import { HealthRelay } from "../../../../src/agent/status/health-relay.ts";
import type { MemberStatus } from "../../../../src/cluster/observation.ts";
import type { HealthView } from "../../../../src/cluster/status/health.ts";
import type { LivenessSource } from "../../../../src/cluster/status/health-notice.ts";
import { CountingClock } from "../../../support/counting-clock.ts";
import { STATE } from "../../../support/resting-member.ts";

const QUIET = { error: () => {}, warn: () => {}, info: () => {}, debug: () => {} };

function relayTo(hearing: LivenessSource, clock: CountingClock, isPatient = true) {
  const timing = { ...STATE.spec.timing, suspectMs: 6_500, isPatient };
  const state = { ...STATE, spec: { ...STATE.spec, timing } } as typeof STATE;
  let status = { postgres: { kind: "standby", replayedLsn: 1 }, instance: "first" } as MemberStatus;
  const told: number[] = [];
  const relay = new HealthRelay({
    supervisor: { livenessSource: hearing, shareHealth: () => void told.push(clock.nowMs()) },
    listener: { place: { secure: null, plain: null } },
    health: () => ({ view: { self: { postgres: status.postgres } } as HealthView, body: {} }),
    state: () => state,
    status: () => status,
    clock,
  });
  const driver = new LoopDriver(relay, { clock, log: QUIET });
  driver.start(null);
  const look = (seen: object) => {
    relay.recordObservationRequest();
    status = { ...status, ...seen };
    relay.onChange();
  };
  return { told, look, [Symbol.asyncDispose]: () => driver.stop() };
}

test("another role or server is told at once, and positions are not", async () => {
  using clock = new CountingClock(0);
  await using relay = relayTo("looks", clock);
  for (const seen of [
    { postgres: { kind: "standby", replayedLsn: 2 } },
    { postgres: { kind: "primary" } },
    {},
    { instance: "second" },
  ]) {
    await clock.pass(1_000);
    relay.look(seen);
  }
  await clock.pass(1_000);
  expect(relay.told).toEqual([0, 2_000, 4_000]);
});

test.each([
  ["a member that does not look speaks a little after its pace", "looks", true, 1_500],
  ["an older supervisor is told five times a second", "notices", true, 200],
  ["so is any supervisor under an impatient timing", "looks", false, 200],
] as const)("%s", async (_, hearing, isPatient, everyMs) => {
  using clock = new CountingClock(0);
  await using relay = relayTo(hearing, clock, isPatient);
  await clock.pass(3 * everyMs);
  expect(relay.told).toEqual([0, everyMs, 2 * everyMs, 3 * everyMs]);
});
