/**
 * Code that a subscription may run as the superuser is a warning for as long as it is there. Subscriptions are
 * corrected only where commits wait for standbys.
 */

import { expect, mock, test } from "bun:test";
import { SubscriptionWatch } from "../../../src/agent/replication/subscription-watch.ts";
import type { ClusterDocument } from "../../../src/api/status/cluster-documents.ts";
import type { Clock } from "../../../src/base/clock.ts";
import { err } from "../../../src/base/result.ts";
import type {
  SubscriptionProblem,
  TablesWithSuperuserCode,
} from "../../../src/cluster/replication/subscriptions.ts";
import { DEFAULT_ASYNC, DEFAULT_QUORUM, type Durability } from "../../../src/cluster/spec/spec.ts";
import { drive } from "../../support/drive.ts";
import { ownMember } from "../../support/own-member.ts";
import { wording } from "../../support/wording/wording.ts";
import { living, M1, PRIMARY, read, request, statusOf } from "../api/fixture.ts";

const SAMPLE = {
  id: 1,
  database: "copy",
  name: "all",
  isEnabled: true,
  pid: 7,
  silentMs: 0,
  waitsFor: null,
  errors: 0,
};
const FOUND = {
  here: [{ table: "copy.public.orders", role: "app" }],
  atSource: [{ table: "shop.public.orders", role: "etl" }],
};

/** @param looks what each look finds; undefined: it is not thorough. @returns the troubles after each. */
async function troublesAfter(looks: readonly (TablesWithSuperuserCode | undefined)[]) {
  const { ports } = living();
  const consensus = ports.consensus();
  if (consensus === null) throw new Error("the fixture has one");
  const seen: (readonly SubscriptionProblem[])[] = [];
  const done = Promise.withResolvers<void>();
  const clock: Clock = {
    nowMs: () => 0,
    wallMs: () => 0,
    sleep: () => new Promise((resolve) => setImmediate(resolve)),
  };
  const watch: SubscriptionWatch = new SubscriptionWatch({
    ...ownMember(consensus),
    catalog: {
      async sampleSubscriptions() {
        const exposed = looks[seen.length];
        if (seen.push(watch.troubles) > looks.length) done.resolve();
        return [exposed === undefined ? SAMPLE : { ...SAMPLE, exposed }];
      },
      makeSubscriptionsSynchronous: async () => [],
      slotHolders: async () => [],
      dropSlots: async () => err("none is left"),
      logTail: async () => [],
      close: async () => {},
    },
    status: () => statusOf(M1, PRIMARY),
    clock,
  });
  const driver = drive(watch, { consensus, clock, log: ports.log });
  await done.promise;
  await driver.stop();
  return seen.slice(1, looks.length + 1);
}

test("it lasts between thorough looks, and ends with the code", async () => {
  const seen = await troublesAfter([FOUND, undefined, { here: [], atSource: [] }]);
  expect(seen.map(({ length }) => length)).toEqual([2, 2, 0]);
});

test("the status names table, role and way out", async () => {
  const [subscriptionTroubles = []] = await troublesAfter([FOUND]);
  const fake = living();
  fake.local = statusOf(M1, PRIMARY, {
    declared: { revision: null, impossible: 0, drift: 0, pending: 0, subscriptionTroubles },
  });
  const { warnings } = await read<ClusterDocument>(await request(fake, "GET", "/v1/cluster"));
  const told = JSON.stringify(warnings);
  for (const part of [
    "copy.public.orders (role app)",
    "shop.public.orders (role etl)",
    wording("remove-that-code"),
  ])
    expect(told).toContain(part);
});

test("subscriptions are left alone under asynchronous replication, and corrected as soon as that ends", async () => {
  const { state } = living().ports.consensus() ?? {};
  if (state === undefined) throw new Error("the fixture has one");
  const consensus = { state: { ...state, spec: { ...state.spec, durability: DEFAULT_ASYNC as Durability } } };
  let corrections = 0;
  const watch = new SubscriptionWatch({
    ...ownMember(consensus),
    catalog: {
      sampleSubscriptions: async () => [],
      async makeSubscriptionsSynchronous() {
        corrections += 1;
        return [];
      },
      slotHolders: async () => [],
      dropSlots: async () => err("none is left"),
      logTail: async () => [],
      close: async () => {},
    },
    status: () => statusOf(M1, PRIMARY),
  });
  await watch.iterate();
  const idle = await watch.iterate();
  if (typeof idle === "number") throw new Error("the loop has no work");
  expect([corrections, idle.until()]).toEqual([0, false]);

  consensus.state.spec.durability = DEFAULT_QUORUM;
  expect(idle.until()).toBe(true);
  await watch.iterate();
  expect(corrections).toBe(1);
});

test.each([
  { refusal: undefined, closes: 0 },
  { refusal: { cause: "full", why: "sorry, too many clients already" } as const, closes: 1 },
])("it keeps its session only while the server has room: $closes", async ({ refusal, closes }) => {
  const { state } = living().ports.consensus() ?? {};
  if (state === undefined) throw new Error("the fixture has one");
  const close = mock(async () => {});
  const status = statusOf(M1, PRIMARY);
  const watch = new SubscriptionWatch({
    ...ownMember({ state }),
    catalog: {
      sampleSubscriptions: async () => [],
      makeSubscriptionsSynchronous: async () => [],
      slotHolders: async () => [],
      dropSlots: async () => err("none is left"),
      logTail: async () => [],
      close,
    },
    status: () => ({ ...status, checks: refusal && { ...status.checks, refusal } }) as typeof status,
  });
  await watch.iterate();
  expect(close).toHaveBeenCalledTimes(closes);
});
