/** What a member says of its pooler while the supervisor is silent, or new. */

import { afterEach, expect, test } from "bun:test";
import { PoolerLoop } from "../../../../src/agent/pooler/pooler-loop.ts";
import type { SupervisorPort } from "../../../../src/agent/ports.ts";
import { LoopDriver } from "../../../../src/agent/side-loops.ts";
import { defined } from "../../../../src/base/assert.ts";
import type { Clock } from "../../../../src/base/clock.ts";
import { err } from "../../../../src/base/result.ts";
import type { PoolerState } from "../../../../src/cluster/pooler/pooler.ts";
import { ownMember } from "../../../support/own-member.ts";
import { createFake } from "../../api/fixture.ts";
import { REPORT } from "../../api/pooler/pooled.ts";

let loop: PoolerLoop;
let driver: LoopDriver;
afterEach(() => driver.stop());

/** @returns takes one turn, a second later, in which the supervisor says this (null: nothing), and gives the member's word. */
function startLoop(): (said: PoolerState | null) => Promise<PoolerState> {
  const fake = createFake();
  // Until it has all of the log it only asks.
  fake.barrier = { kind: "unknown", reason: "no leader" };
  let [nowMs, slept] = [0, Promise.withResolvers<() => void>()];
  let state: PoolerState | null = null;
  const clock: Clock = {
    nowMs: () => nowMs,
    wallMs: () => nowMs,
    sleep: (_ms, signal) =>
      new Promise((resolve) => {
        signal?.addEventListener("abort", () => resolve());
        slept.resolve(resolve);
      }),
  };
  const request = async () => {
    if (state === null) throw new Error("no answer");
    return { ok: true, pooler: { ...REPORT, version: "1.24.1", state } };
  };
  loop = new PoolerLoop({
    names: { addressesOf: () => undefined, fallbackAddressesOf: () => undefined },
    ...ownMember(defined(fake.ports.consensus(), "it is formed")),
    supervisor: { request } as unknown as SupervisorPort,
    host: { program: null, listen: { host: "m1", port: 6432 }, advertise: "m1:6432" },
    isRefusing: async () => false,
    accessFor: async () => err("not needed"),
    clock,
    log: fake.ports.log,
  });
  driver = new LoopDriver(loop, { clock, log: fake.ports.log });
  driver.start(fake.ports.consensus());
  return async (said) => {
    const goOn = await slept.promise;
    [state, nowMs, slept] = [said, nowMs + 1_000, Promise.withResolvers()];
    goOn();
    await slept.promise;
    return loop.status.state;
  };
}

test.each([
  [null, "unknown"],
  ["starting", "starting"],
] as const)("after `serving`, %p is believed only after five seconds", async (said, then) => {
  const turn = startLoop();
  expect([await turn(null), await turn("serving")]).toEqual(["unknown", "serving"]);
  for (let second = 1; second < 5; second += 1) expect(await turn(said)).toBe("serving");
  expect([await turn(said), await turn("serving"), await turn("down")]).toEqual([then, "serving", "down"]);
});
