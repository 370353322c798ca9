import { describe, expect, test } from "bun:test";
import { parseInstant } from "../../../../src/api/http/instant.ts";
import type { ProblemDocument } from "../../../../src/api/http/problem.ts";
import type {
  ClusterDocument,
  ScheduledSwitchoverDocument,
} from "../../../../src/api/status/cluster-documents.ts";
import { DEFAULT_TAGS } from "../../../../src/cluster/member.ts";
import { wording } from "../../../support/wording/wording.ts";
import {
  ADMIN,
  applyCommands,
  checkedApi,
  createFake,
  type Fake,
  M1,
  M2,
  M3,
  memberOf,
  OPERATOR,
  PRIMARY,
  reignOf,
  stateOf,
  VIEWER,
} from "../fixture.ts";

/** The fake's clock stands at 5 s. */
const SOON = "1970-01-01T01:00:10+01:00";

function living(over: Parameters<typeof stateOf>[0] = {}): Fake {
  const fake = createFake();
  fake.state = stateOf(over);
  applyCommands(fake);
  return fake;
}

function ask(
  fake: Fake,
  method: string,
  body?: unknown,
  token = ADMIN,
  key?: string,
  path = "/v1/switchover",
) {
  const request = new Request(`http://member.test${path}`, {
    method,
    headers: {
      authorization: `Bearer ${token}`,
      "content-type": "application/json",
      ...(key === undefined ? {} : { "idempotency-key": key }),
    },
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
  });
  return checkedApi(fake.ports).handle(request, "network");
}

const read = async <T>(response: Response | Promise<Response>) => (await (await response).json()) as T;

describe("a scheduled switchover", () => {
  test("is created, listed, shown with the cluster, and cancelled", async () => {
    const fake = living();
    const made = await ask(fake, "POST", { to: "m2", at: SOON }, OPERATOR);
    expect([made.status, made.headers.get("location")]).toEqual([201, "/v1/switchover"]);
    const { price, ...scheduled } = await read<ScheduledSwitchoverDocument>(made);
    expect(price?.kind).toBe("switchover");
    expect(scheduled).toEqual({
      id: expect.any(String),
      at: "1970-01-01T00:00:10.000Z",
      from: "m1",
      to: "m2",
      by: "operator-1",
      askedAt: "1970-01-01T00:00:05.000Z",
    });
    expect(await read<unknown>(ask(fake, "GET", undefined, VIEWER))).toEqual([scheduled]);
    const cluster = await read<ClusterDocument>(
      ask(fake, "GET", undefined, VIEWER, undefined, "/v1/cluster"),
    );
    expect(cluster.scheduledSwitchover).toEqual(scheduled);
    expect((await ask(fake, "DELETE", undefined, VIEWER)).status).toBe(403);
    expect(await read<unknown>(ask(fake, "DELETE", undefined, OPERATOR))).toEqual([]);
    const again = await read<ProblemDocument>(ask(fake, "DELETE", undefined, OPERATOR));
    expect([again.status, again.code]).toEqual([409, "not-scheduled"]);
  });

  test("is in the Patroni-compatible document in Patroni's form", async () => {
    const fake = living();
    const shown = () =>
      read<Record<string, unknown>>(ask(fake, "GET", undefined, ADMIN, undefined, "/cluster"));
    expect(await shown()).not.toHaveProperty("scheduled_switchover");
    await ask(fake, "POST", { at: SOON });
    expect((await shown())["scheduled_switchover"]).toEqual({ at: "1970-01-01T00:00:10+00:00", from: "m1" });
  });

  test("is one at a time; repeating the request, or its deletion, has no further effect", async () => {
    const fake = living();
    const { price: _price, ...first } = await read<ScheduledSwitchoverDocument>(
      ask(fake, "POST", { at: SOON }, ADMIN, "k1"),
    );
    expect(await read<unknown>(ask(fake, "POST", { at: SOON }, ADMIN, "k1"))).toEqual(first);
    const second = await read<ProblemDocument>(ask(fake, "POST", { to: "m3", at: SOON }));
    expect([second.status, second.code]).toEqual([409, "scheduled-already"]);
    expect((await ask(fake, "DELETE", undefined, ADMIN, "k2")).status).toBe(200);
    expect((await ask(fake, "DELETE", undefined, ADMIN, "k2")).status).toBe(200);
  });

  test("is refused in the past, and with a time without a zone", async () => {
    const fake = living();
    const problem = (at: string) => read<ProblemDocument>(ask(fake, "POST", { at }));
    expect(await problem("1970-01-01T00:00:05Z")).toMatchObject({ status: 422, code: "time-passed" });
    const zoneless = await problem("2027-01-31T03:00:00");
    expect([zoneless.status, zoneless.code]).toEqual([422, "invalid-request"]);
    expect(zoneless.detail).toContain(wording("has-no-time-zone"));
    expect((await problem("tomorrow")).detail).toContain(wording("is-not-time"));
    expect(fake.commands).toEqual([]);
  });

  test("is refused during a pause, and for members that can never take over", async () => {
    const code = async (fake: Fake, to: string) =>
      (await read<ProblemDocument>(ask(fake, "POST", { to, at: SOON }))).code;
    expect(await code(living({ pauses: [{ reason: "storage", by: "ann", atMs: 0 }] }), "m2")).toBe("paused");
    const barred = memberOf(M2, "m2", { tags: { ...DEFAULT_TAGS, isNoFailover: true } });
    const fake = living({ members: [memberOf(M1, "m1"), barred, memberOf(M3, "m3")] });
    expect(await code(fake, "m2")).toBe("member-unsuitable");
    expect(await code(fake, "m1")).toBe("member-unsuitable");
    expect(await code(fake, "m9")).toBe("member-unknown");
  });
});

test("GET /v1/hooks lists the hooks of each host, with their last results", async () => {
  const fake = living();
  const named = { program: "/usr/local/bin/tell", timeoutMs: 10_000, attempts: 3 };
  const result = {
    hook: "after-switchover",
    isOk: false,
    attempts: 3,
    detail: "no route",
    atMs: 4_000,
  } as const;
  const hooks = {
    guardsSwitchover: false,
    last: result,
    named: [
      { hook: "on-role-change", ...named },
      { hook: "after-switchover", ...named },
    ] as const,
    results: [result],
  };
  fake.local = fake.local && { ...fake.local, hooks };
  const told = {
    hook: "after-switchover",
    isOk: false,
    attempts: 3,
    detail: "no route",
    at: "1970-01-01T00:00:04.000Z",
  };
  expect(await read<unknown>(ask(fake, "GET", undefined, VIEWER, undefined, "/v1/hooks"))).toEqual([
    { member: "m1", hook: "on-role-change", ...named, last: null },
    { member: "m1", hook: "after-switchover", ...named, last: told },
  ]);
});

test("a time is read with its zone, to the millisecond, and never guessed", () => {
  const msOf = (text: string) => {
    const parsed = parseInstant(text);
    return parsed.ok ? parsed.value : parsed.error;
  };
  expect(msOf("1970-01-01T00:00:00Z")).toBe(0);
  expect(msOf("1970-01-01 02:00+02:00")).toBe(0);
  expect(msOf("1970-01-01t00:00:01.25z")).toBe(1_250);
  expect(msOf("1970-01-01T00:00:01.123456789Z")).toBe(1_123);
  for (const none of ["2027-02-30T00:00:00Z", "2027-13-01T00:00:00Z", "2027-01-01T25:00:00Z"])
    expect(msOf(none), none).toStartWith(wording("is-not-valid-time"));
  for (const none of ["", "now", "1769828400"]) expect(msOf(none), none).toStartWith(wording("is-not-time"));
  expect(msOf("2027-01-31")).toStartWith(wording("has-no-time-of-day"));
  // As PostgreSQL shows it, as `date` writes it, and as people add the zone.
  for (const text of ["2027-03-01 10:00:00+01", "2027-03-01T10:00:00+0100", "2027-03-01 09:00 UTC"])
    expect(msOf(text), text).toBe(Date.parse("2027-03-01T09:00:00Z"));
  expect(msOf("01/03/2027 10:00Z")).toStartWith(wording("could-be-or", "1", "March", "3", "January", "2027"));
  expect(msOf("12.01.2026")).toStartWith(wording("could-be-or", "12", "January", "1", "December", "2026"));
  expect(msOf("13.01.2026")).toStartWith(wording("is-not-time"));
  expect(msOf("2027-01-31T03:00:00")).toStartWith(wording("has-no-time-zone"));
});

describe("a preferred zone", () => {
  const inZone = (zone: string) => ({ tags: { ...DEFAULT_TAGS, zone } });
  const zoned = () =>
    living({
      reign: reignOf({ lineage: { timeline: PRIMARY.timeline, ancestors: [] } }),
      members: [
        memberOf(M1, "m1", inZone("b")),
        memberOf(M2, "m2", inZone("b")),
        memberOf(M3, "m3", inZone("a")),
      ],
    });
  const set = (fake: Fake, body: unknown) => ask(fake, "PATCH", body, OPERATOR, undefined, "/v1/topology");
  const detailOf = async (answer: Promise<Response>) => (await read<ProblemDocument>(answer)).detail;
  const warningsOf = async (fake: Fake) =>
    (
      await read<ClusterDocument>(ask(fake, "GET", undefined, VIEWER, undefined, "/v1/cluster"))
    ).warnings.filter(({ code }) => code.includes("zone"));

  test("is set and removed with its return, and needs a member there", async () => {
    const fake = zoned();
    expect(await detailOf(set(fake, { returnAfterMs: 5_000 }))).toContain(wording("no-preferred-zone"));
    expect(await detailOf(set(fake, { preferredZone: "c" }))).toContain(
      wording("no-member-with-postgresql-is-in-zone", `c${wording("only-in", "a, b")}`),
    );
    expect((await set(fake, { preferredZone: "a b" })).status).toBe(422);
    await set(fake, { preferredZone: "b", returnAfterMs: 5_000 });
    await set(fake, { preferredZone: "a" });
    expect(fake.state?.spec.placement).toEqual({ preferredZone: "a", returnAfterMs: 5_000 });
    await set(fake, { preferredZone: null });
    expect(fake.state?.spec).not.toContainKey("placement");
  });

  test("is warned of while the primary is elsewhere, or nobody is left there", async () => {
    const fake = zoned();
    await set(fake, { preferredZone: "a" });
    expect(await warningsOf(fake)).toMatchObject([{ code: "outside-preferred-zone" }]);
    await ask(fake, "PATCH", { isNoFailover: true }, ADMIN, undefined, "/v1/members/m3");
    expect(await warningsOf(fake)).toMatchObject([{ code: "preferred-zone-empty" }]);
  });

  test.each([
    [{}, M3],
    [{ zone: "a" }, M3],
  ])("gets the primary at a switchover with %j", async (body, targetId) => {
    const fake = zoned();
    if (!("zone" in body)) await set(fake, { preferredZone: "a" });
    expect((await ask(fake, "POST", body)).status).toBe(202);
    expect(fake.state?.switchover?.targetId).toBe(targetId);
  });

  test.each([
    [{ zone: "b" }, wording("primary-is-there-already", "m1")],
    [{ zone: "c" }, wording("no-member-with-postgresql", "c")],
    [{ zone: "a", to: "m2" }, wording("not-both")],
    [{ zone: "a", at: SOON }, wording("scheduled-switchover-goes-to-named")],
  ])("refuses a switchover with %j", async (body, why) => {
    expect(await detailOf(ask(zoned(), "POST", body))).toContain(why);
  });
});
