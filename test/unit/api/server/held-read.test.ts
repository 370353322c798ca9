/** `X-Wait-Ms` holds a read while its change is pending, and the change's end wakes it. */
import { describe, expect, test } from "bun:test";
import { createApi } from "../../../../src/api/server/create-api.ts";
import type { Clock } from "../../../../src/base/clock.ts";
import type { Generation } from "../../../../src/base/ids.ts";
import type { MemberStatus } from "../../../../src/cluster/observation.ts";
import type { Operation } from "../../../../src/cluster/state.ts";
import { SHORT_SPEC } from "../../../support/situation.ts";
import { createFake, type Fake, M2, stateOf } from "../fixture.ts";

const RUNNING: Operation = {
  id: "op",
  kind: "switchover",
  memberId: M2,
  by: "local",
  startedAtMs: 0,
  finishedAtMs: null,
  status: "running",
  phase: "begun",
  log: [],
};

const PENDING = stateOf({
  generation: 2 as Generation,
  operations: [RUNNING],
  spec: {
    ...SHORT_SPEC,
    access: { revision: 2, hba: [] },
    declared: { revision: 2, roles: { app: { since: 2 } }, databases: { sales: { since: 2 } } },
  },
});

function report(fake: Fake, fields: Partial<MemberStatus>): void {
  if (fake.local !== null) fake.local = { ...fake.local, ...fields };
  for (const [id, seen] of fake.observations)
    fake.observations.set(id, { ...seen, status: { ...seen.status, ...fields } });
}

const applyDeclarations = (fake: Fake) => {
  fake.state = { ...PENDING, declaredInForce: 2 };
};

const ENDS: Readonly<Record<string, (fake: Fake) => void>> = {
  "/v1/access/roles/app": applyDeclarations,
  "/v1/access/databases/sales": applyDeclarations,
  "/v1/access/hba": (fake) => report(fake, { access: { revision: 2, askedRevision: 2, problem: null } }),
  "/v1/parameters": (fake) => report(fake, { spec: { generation: PENDING.generation, checksum: null } }),
  "/v1/operations/op": (fake) => {
    fake.state = { ...PENDING, operations: [{ ...RUNNING, status: "succeeded", finishedAtMs: 1 }] };
  },
};

/** A member with a pending change. Each wait of a held request takes the next step, or else lasts until its end. */
function pendingMember(...steps: ((fake: Fake) => void)[]) {
  let nowMs = 100;
  const clock: Clock = {
    nowMs: () => nowMs,
    wallMs: () => 5_000,
    sleep(durationMs, signal) {
      const step = steps.shift();
      if (step === undefined) {
        nowMs += durationMs;
        return Promise.resolve();
      }
      step(fake);
      fake.changed();
      return new Promise((_, reject) => signal?.addEventListener("abort", () => reject(signal.reason)));
    },
  };
  const fake = createFake({ clock });
  fake.state = PENDING;
  const api = createApi(fake.ports);
  const get = (path: string, headers: Record<string, string> = { "x-wait-ms": "200" }) =>
    api.handle(new Request(`http://localhost${path}`, { headers }), "local");
  return { fake, get, steps, waitedMs: () => nowMs - 100 };
}

describe.each(Object.entries(ENDS))("%s", (path, end) => {
  test("is woken by the end of its change, and not by another change", async () => {
    const { fake, get, steps, waitedMs } = pendingMember(() => {}, end);
    expect((await get(path)).status).toBe(200);
    expect([steps.length, waitedMs(), fake.listenerCount()]).toEqual([0, 0, 0]);
  });

  test("is answered when the time is over, and at once without the header", async () => {
    const { fake, get, waitedMs } = pendingMember();
    expect([(await get(path, {})).status, waitedMs()]).toEqual([200, 0]);
    expect([(await get(path)).status, waitedMs(), fake.listenerCount()]).toEqual([200, 200, 0]);
  });
});

test("the answer shows the state after the wait", async () => {
  const path = "/v1/operations/op";
  const { get } = pendingMember((fake) => ENDS[path]?.(fake));
  expect(await (await get(path)).json()).toMatchObject({ status: "succeeded" });
});

test("only the primary's report makes a role count as in effect", async () => {
  const { get } = pendingMember(applyDeclarations);
  expect(await (await get("/v1/access/roles/app")).json()).toMatchObject({ state: "pending" });
});

test.each(["1001", "-1", "1.5", "soon"])("X-Wait-Ms: %s is refused", async (value) => {
  const answer = await pendingMember().get("/v1/operations/op", { "x-wait-ms": value });
  expect(answer.status).toBe(422);
  expect(await answer.text()).toContain("X-Wait-Ms");
});
