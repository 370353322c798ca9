import { describe, expect, test } from "bun:test";
import type { OperationDocument } from "../../../../src/api/http/operation-document.ts";
import type { ProblemDocument } from "../../../../src/api/http/problem.ts";
import { defined } from "../../../../src/base/assert.ts";
import type { Generation } from "../../../../src/base/ids.ts";
import { ok } from "../../../../src/base/result.ts";
import { apply } from "../../../../src/cluster/apply.ts";
import type { Command } from "../../../../src/cluster/command.ts";
import { closeOperation } from "../../../../src/cluster/history/operations.ts";
import type {
  MemberStatus,
  PostgresStatus,
  SharedLimitValues,
  StandbyStatus,
} from "../../../../src/cluster/observation.ts";
import { STANDBY_LIMITS } from "../../../../src/cluster/parameters/parameter-rules.ts";
import { operationStateOf } from "../../../../src/console/history/operation-state.ts";
import { recorded } from "../../../support/wording/outputs.ts";
import { wording } from "../../../support/wording/wording.ts";
import {
  ADMIN,
  applyCommands,
  CONNECTIONS,
  checkedApi,
  createFake,
  type Fake,
  M1,
  M2,
  M3,
  NO_FINDINGS,
  OPERATOR,
  observed,
  PRIMARY,
  pollingClock,
  read,
  reignOf,
  request,
  STANDBY,
  stateOf,
  statusOf,
  VIEWER,
} from "../fixture.ts";

function living(pending: readonly string[] = [], over: Parameters<typeof stateOf>[0] = {}): Fake {
  const fake = createFake();
  fake.state = stateOf(over);
  const servers = [
    [M1, PRIMARY],
    [M2, STANDBY],
    [M3, STANDBY],
  ] as const satisfies readonly (readonly [string, PostgresStatus])[];
  for (const [memberId, postgres] of servers) {
    const more: Partial<MemberStatus> = {
      instance: `old-${memberId}`,
      spec: { generation: 1, checksum: null },
    };
    const status = statusOf(
      memberId,
      postgres,
      memberId === M2 ? { ...more, pendingRestart: pending } : more,
    );
    fake.observations.set(memberId, observed(status));
    if (memberId === fake.selfId) fake.local = status;
  }
  setPendingOnServer(fake, pending);
  applyCommands(fake);
  return fake;
}

/** Sets the parameters for which the server of m2 itself says that a restart is pending. */
function setPendingOnServer(fake: Fake, pending: readonly string[]): void {
  const settings = pending.map((name) => ({ ...CONNECTIONS, name, pendingRestart: true }));
  fake.hosts["read-settings"] = (id) => ok({ settings: id === M2 ? settings : [], ...NO_FINDINGS });
}

async function ask<T = OperationDocument>(
  fake: Fake,
  path: string,
  body: unknown = {},
  token = OPERATOR,
): Promise<{ readonly status: number; readonly body: T }> {
  const request = new Request(`http://member.test/v1${path}`, {
    method: "POST",
    headers: {
      authorization: `Bearer ${token}`,
      "content-type": "application/json",
      "idempotency-key": JSON.stringify([path, body]).replaceAll(" ", ""),
    },
    body: JSON.stringify(body),
  });
  const answer = await checkedApi(fake.ports).handle(request, "network");
  return { status: answer.status, body: (await answer.json()) as T };
}

const codeOf = async (fake: Fake, path: string, body: unknown = {}, token = OPERATOR) => {
  const answer = await ask<ProblemDocument>(fake, path, body, token);
  return [answer.status, answer.body.code];
};

describe("POST /v1/restart", () => {
  test("refuses a member with unknown data, which would never come back as a standby", async () => {
    const fake = living();
    fake.observations.set(M2, observed(statusOf(M2, STANDBY, { instance: "old", isRestored: true })));
    expect(await codeOf(fake, "/restart")).toEqual([409, "member-unsuitable"]);
  });

  test("plans a restart of all or of the named members, and shows the progress of each", async () => {
    const fake = living();
    const { status, body } = await ask(fake, "/restart", { strategy: "switchover" });
    expect(status).toBe(202);
    expect(body).toMatchObject({
      kind: "restart",
      status: "running",
      restart: { strategy: "switchover", isPaused: false },
    });
    expect(body.restart?.members).toEqual(["m1", "m2", "m3"].map((member) => ({ member, state: "waiting" })));
    expect(fake.state?.restart).toMatchObject({ timeoutMs: 120_000, isPendingOnly: false });
    expect((await ask(fake, "/restart", { strategy: "switchover" })).body.id).toBe(body.id);
    expect(await codeOf(fake, "/restart", { members: ["m2"] })).toEqual([409, "operation-running"]);
  });

  test("is refused during a stop, with the holder", async () => {
    const fake = living([]);
    const change = { kind: "stop-member", memberId: M3, operationId: "op-stop" } as const;
    fake.state = apply(fake.state, { id: "op-stop", atMs: 0, by: "ann", change }).state;
    expect((await ask(fake, "/restart", { members: ["m2"], allowStall: true })).body).toMatchObject({
      code: "operation-running",
      detail: recorded("nothing-was-changed-stop"),
      hint: expect.stringContaining(wording("guacamole-member-start-member-ends").replace("MEMBER", "m3")),
    });
  });

  test("is refused with onlyIfPending if no restart is pending", async () => {
    expect(await codeOf(living(), "/restart", { onlyIfPending: true })).toEqual([409, "not-pending"]);
    const waiting = await ask(living(["shared_buffers"]), "/restart", { onlyIfPending: true });
    expect(waiting.status).toBe(202);
  });

  test("with onlyIfPending, waits until the statuses show what the servers say", async () => {
    const lagging = (reported: readonly string[], real: readonly string[]) => {
      const fake = living(reported);
      setPendingOnServer(fake, real);
      const report = () => {
        fake.observations = living(real).observations;
      };
      Object.assign(fake.ports, { clock: pollingClock(report) });
      return fake;
    };
    const body = { onlyIfPending: true };
    expect((await ask(lagging([], ["shared_buffers"]), "/restart", body)).status).toBe(202);
    expect((await ask(lagging([], ["shared_buffers"]), "/members/m2/restart", body)).status).toBe(202);
    expect(await codeOf(lagging(["shared_buffers"], []), "/restart", body)).toEqual([409, "not-pending"]);
  });

  test.each([
    ["value", { running: 5, wanted: 9 }],
    ["use", { running: 5, wanted: 0, inUse: 1 }],
  ])("with onlyIfPending, waits for the present %s of a limit that was pending before", async (_, stale) => {
    const name = "max_prepared_transactions";
    const fake = living([name]);
    const settings = [{ ...CONNECTIONS, name, pendingRestart: true, wanted: 0, inUse: 0 }];
    fake.hosts["read-settings"] = (id) => ok({ settings: id === M2 ? settings : [], ...NO_FINDINGS });
    const { status } = defined(fake.observations.get(M2), "m2 has reported");
    const others = Object.fromEntries(STANDBY_LIMITS.map((each) => [each, { running: 10, wanted: 10 }]));
    const report = (limit: object) => {
      const limits = { ...others, [name]: limit } as SharedLimitValues;
      fake.observations.set(M2, observed({ ...status, limits }));
    };
    const present = { running: 5, wanted: 0 };
    report(stale);
    Object.assign(fake.ports, { clock: pollingClock(() => report(present)) });
    expect((await ask(fake, "/restart", { onlyIfPending: true })).status).toBe(202);
    expect(fake.observations.get(M2)?.status.limits?.[name]).toEqual(present);
  });

  test("with onlyIfPending, says to retry while a member has not applied the spec", async () => {
    const behind = (pending: readonly string[]) => {
      const fake = living(pending, { generation: 2 as Generation });
      const hearAll = () => {
        const nowMs = fake.ports.clock.nowMs();
        for (const [id, each] of fake.observations)
          fake.observations.set(id, { ...each, heardAtMs: nowMs, statusAtMs: nowMs });
      };
      Object.assign(fake.ports, { clock: pollingClock(hearAll) });
      return fake;
    };
    expect(await codeOf(behind([]), "/restart", { onlyIfPending: true })).toEqual([503, "pending-unknown"]);
    // A restart that is known to be pending may be what such a member needs.
    expect((await ask(behind(["shared_buffers"]), "/restart", { onlyIfPending: true })).status).toBe(202);
  });

  test("says beforehand that commits would wait", async () => {
    const k2 = { reign: reignOf({ cohort: { standbyIds: [M2, M3], k: 2 } }) };
    expect(await codeOf(living([], k2), "/restart")).toEqual([409, "restart-would-stall"]);
    expect((await ask(living([], k2), "/restart", { allowStall: true })).status).toBe(202);
    expect((await ask(living([], k2), "/members/m1/restart")).status).toBe(202);
  });

  test("waits for a standby that is about to become synchronous, as after a switchover, but not for ever", async () => {
    const alone = () => living([], { reign: reignOf({ cohort: { standbyIds: [M2], k: 1 } }) });
    const [joined, left] = [alone(), alone()];
    const admit = () => {
      joined.state = living().state;
    };
    Object.assign(joined.ports, { clock: pollingClock(admit) });
    Object.assign(left.ports, { clock: pollingClock() });
    expect((await ask(joined, "/members/m2/restart")).status).toBe(202);
    expect(await codeOf(left, "/members/m2/restart")).toEqual([409, "restart-would-stall"]);
  });

  test("counts on a standby that does not stream only if the same request restarts it", async () => {
    const withIdleStandby = (over: Partial<StandbyStatus> = {}) => {
      const fake = living([], { reign: reignOf({ cohort: { standbyIds: [M2], k: 1 } }) });
      const postgres = { ...STANDBY, replayedLsn: STANDBY.receivedLsn, walReceiver: null, ...over };
      fake.observations.set(M3, observed({ ...statusOf(M3, postgres), instance: "3" }));
      Object.assign(fake.ports, { clock: pollingClock() });
      return fake;
    };
    expect((await ask(withIdleStandby(), "/restart")).status).toBe(202);
    expect(await codeOf(withIdleStandby(), "/members/m2/restart")).toEqual([409, "restart-would-stall"]);
    expect(await codeOf(withIdleStandby({ isPaused: true }), "/restart")).toEqual([
      409,
      "restart-would-stall",
    ]);
  });

  test("refuses impossible requests, and callers without the scope", async () => {
    const fake = living();
    fake.observations.set(M3, observed(statusOf(M3, { kind: "absent" })));
    expect(await codeOf(fake, "/restart")).toEqual([409, "member-unsuitable"]);
    expect(await codeOf(fake, "/restart", { members: ["m9"] })).toEqual([409, "member-unknown"]);
    expect(await codeOf(fake, "/restart", { strategy: "gently" })).toEqual([422, "invalid-request"]);
    expect(await codeOf(fake, "/restart", {}, VIEWER)).toEqual([403, "scope-insufficient"]);
    expect(fake.commands).toEqual([]);
  });
});

describe("POST /v1/members/{name}/restart", () => {
  test("restarts one member, in place, and only in the given role", async () => {
    const fake = living();
    expect(await codeOf(fake, "/members/m1/restart", { ifRole: "standby" })).toEqual([
      409,
      "condition-not-met",
    ]);
    const { body } = await ask(fake, "/members/m1/restart", { ifRole: "primary" });
    expect(body.restart).toEqual({
      strategy: "in-place",
      isPaused: false,
      members: [{ member: "m1", state: "waiting" }],
    });
  });
});

describe("POST /v1/members/{name}/reload", () => {
  test("is forwarded, and reports a member that did not get it", async () => {
    expect((await ask<{ name: string }>(living(), "/members/m2/reload")).body.name).toBe("m2");
    expect(await codeOf(living(), "/members/m3/reload")).toEqual([503, "member-unreachable"]);
  });

  test("is refused for a witness, without a word of a restart", async () => {
    const members = stateOf().members.map((each) =>
      each.id === M3 ? { ...each, kind: "witness" as const } : each,
    );
    const { body } = await ask<ProblemDocument>(living([], { members }), "/members/m3/reload");
    expect(body.code).toBe("member-unsuitable");
    expect(body.detail).not.toContain("restart");
  });
});

describe("POST /v1/operations/{id}/…", () => {
  test("pauses a planned restart, resumes it, and cancels it", async () => {
    const fake = living();
    const { id } = (await ask(fake, "/restart")).body;
    expect((await ask(fake, `/operations/${id}/pause`)).body).toMatchObject({
      phase: "paused",
      restart: { isPaused: true },
    });
    expect((await ask(fake, `/operations/${id}/resume`)).body.restart?.isPaused).toBe(false);
    expect((await ask(fake, `/operations/${id}/cancel`)).body).toMatchObject({ status: "failed" });
    expect(await codeOf(fake, `/operations/${id}/pause`, {}, ADMIN)).toEqual([409, "stale-operation"]);
  });
});

test("an operation says whether it was cancelled, since its status is that of a failure", async () => {
  const fake = living();
  const { id } = (await ask(fake, "/restart")).body;
  const paused = (await ask(fake, `/operations/${id}/pause`)).body;
  expect([paused.isCancelled, operationStateOf(paused).label]).toEqual([undefined, "Paused"]);
  const cancelled = (await ask(fake, `/operations/${id}/cancel`)).body;
  expect([cancelled.status, operationStateOf(cancelled).label]).toEqual(["failed", "Cancelled"]);
});

test.each([
  ["ann cancelled it", true],
  ["ann cancelled the restart", true],
  ["m2 did not come back", undefined],
])("an operation that has ended with '%s' is cancelled: %p", async (message, isCancelled) => {
  const fake = living();
  const { id } = (await ask(fake, "/restart")).body;
  fake.state = closeOperation(
    defined(fake.state, "there is a state"),
    { atMs: 0 } as Command,
    id,
    "failed",
    message,
  );
  const shown = await read<OperationDocument>(await request(fake, "GET", `/v1/operations/${id}`));
  expect<unknown>(shown.isCancelled).toBe(isCancelled);
});
