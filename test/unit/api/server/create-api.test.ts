import { describe, expect, test } from "bun:test";
import type { Origin } from "../../../../src/api/http/access.ts";
import { parseJoinToken } from "../../../../src/api/http/credential.ts";
import type { OperationDocument } from "../../../../src/api/http/operation-document.ts";
import type { ProblemDocument } from "../../../../src/api/http/problem.ts";
import type { JoinTokenDocument } from "../../../../src/api/members/setup-documents.ts";
import type { Api } from "../../../../src/api/server/create-api.ts";
import type { ClusterDocument } from "../../../../src/api/status/cluster-documents.ts";
import type { Epoch } from "../../../../src/base/ids.ts";
import { err, ok } from "../../../../src/base/result.ts";
import { FEATURE_LEVEL } from "../../../../src/cluster/feature-level.ts";
import { recorded } from "../../../support/wording/outputs.ts";
import { regex, wording } from "../../../support/wording/wording.ts";
import {
  ADMIN,
  beginOperation,
  checkedApi,
  createFake,
  type Fake,
  M1,
  M2,
  M3,
  OPERATOR,
  observed,
  PRIMARY,
  pollingClock,
  reignOf,
  SECRET,
  stateOf,
  statusOf,
  VIEWER,
} from "../fixture.ts";

interface Ask {
  readonly method?: string;
  readonly body?: string | Buffer<ArrayBuffer>;
  readonly token?: string | null;
  readonly origin?: Origin;
  readonly headers?: Record<string, string>;
  /** Absent: one that has answered nobody yet. */
  readonly api?: Api;
}

async function ask(fake: Fake, path: string, options: Ask = {}): Promise<Response> {
  const {
    method = options.body === undefined ? "GET" : "POST",
    body,
    token = ADMIN,
    origin = "network",
  } = options;
  const headers = new Headers(options.headers);
  if (token !== null) headers.set("authorization", `Bearer ${token}`);
  if (body !== undefined && !headers.has("content-type")) headers.set("content-type", "application/json");
  // A host name this short trips the router where the path is searched for from a fixed place.
  const request = new Request(`http://x${path}`, {
    method,
    headers,
    ...(body === undefined ? {} : { body }),
  });
  return (options.api ?? checkedApi(fake.ports)).handle(request, origin);
}

async function problemOf(response: Response): Promise<ProblemDocument> {
  expect(response.headers.get("content-type")).toBe("application/problem+json");
  return (await response.json()) as ProblemDocument;
}

const READS = [
  "/v1/cluster",
  "/v1/members",
  "/v1/topology",
  "/v1/operations",
  "/v1/events",
  "/v1/spec",
  "/metrics",
];

describe("access to the API", () => {
  test.each(READS)("%s needs a token", async (path) => {
    const response = await ask(createFake(), path, { token: null });
    expect(response.status).toBe(401);
    expect(response.headers.get("www-authenticate")).toContain("Bearer");
    expect((await problemOf(response)).code).toBe("token-missing");
  });

  test.each(READS)("%s can be read with a viewer's token", async (path) => {
    expect((await ask(createFake(), path, { token: VIEWER })).status).toBe(200);
  });

  test.each([
    "gcm_admin-1_wrong-wrong-wrong-wrong",
    "gcm_nobody_secret-secret-secret",
    "something",
    `${ADMIN}x`,
  ])("a wrong token is refused with the same answer for every error: %s", async (token) => {
    const response = await ask(createFake(), "/v1/cluster", { token });
    expect(response.status).toBe(401);
    const problem = await problemOf(response);
    expect(problem.code).toBe("token-invalid");
    expect(JSON.stringify(problem)).not.toContain(token);
  });

  test("a scope that is too small is refused with the needed one", async () => {
    for (const [token, path] of [
      [VIEWER, "/v1/switchover"],
      [OPERATOR, "/v1/cluster/initialize"],
      [OPERATOR, "/v1/members"],
    ] as const) {
      const fake = createFake();
      const response = await ask(fake, path, { token, body: "{}" });
      expect(response.status).toBe(403);
      expect((await problemOf(response)).code).toBe("scope-insufficient");
      expect(fake.commands).toEqual([]);
    }
  });

  test("the Unix socket needs no token, and form and join work only there", async () => {
    const fake = createFake();
    expect((await ask(fake, "/v1/cluster", { token: null, origin: "local" })).status).toBe(200);
    fake.state = null;
    for (const path of ["/v1/form", "/v1/join"]) {
      const refused = await ask(fake, path, { body: "{}" });
      expect([refused.status, (await problemOf(refused)).code]).toEqual([403, "local-only"]);
    }
    expect((await ask(fake, "/v1/form", { body: "{}", token: null, origin: "local" })).status).toBe(201);
  });

  test("only hashes of tokens leave the member, and never the CA's key", async () => {
    const fake = createFake();
    for (const path of [...READS, "/v1/tokens", "/v1/ca"]) {
      const text = await (await ask(fake, path)).text();
      expect(text).not.toContain("PRIVATE-KEY");
      expect(text).not.toContain(fake.state?.tokens[0]?.secretHash ?? "?");
    }
  });
});

describe("bad requests", () => {
  test("an unknown path is 404, a wrong method 405 with the allowed ones", async () => {
    expect((await problemOf(await ask(createFake(), "/v1/nothing", { token: null }))).status).toBe(404);
    const response = await ask(createFake(), "/v1/cluster", { method: "DELETE" });
    expect(response.status).toBe(405);
    expect(response.headers.get("allow")).toBe("GET");
  });

  const cases: readonly [string, string, number, string][] = [
    ["not JSON", '{"primary"', 400, "bad-json"],
    ["no object", '"m1"', 422, "invalid-request"],
    ["an array", "[]", 422, "invalid-request"],
    ["an unknown field", '{"primray":"hunter2"}', 422, "invalid-request"],
    ["a wrong type", '{"primary":{"a":"hunter2"}}', 422, "invalid-request"],
    ["a bad name", '{"primary":"HUNTER2"}', 422, "invalid-request"],
    ["a shell in the locale", '{"locale":"hunter2;rm"}', 422, "invalid-request"],
  ];
  test.each(cases)("%s is refused, and the answer does not repeat it", async (_name, body, status, code) => {
    const fake = createFake();
    const response = await ask(fake, "/v1/cluster/initialize", { body });
    expect(response.status).toBe(status);
    const problem = await problemOf(response);
    expect(problem.code).toBe(code);
    expect(JSON.stringify(problem).toLowerCase()).not.toContain("hunter2");
    expect(fake.commands).toEqual([]);
  });

  test("the answer names the wrong field", async () => {
    const problem = await problemOf(
      await ask(createFake(), "/v1/cluster/initialize", { body: '{"primray":"m1"}' }),
    );
    expect(problem.errors).toEqual([{ field: "primray", message: wording("there-is-no-such-field") }]);
    expect(problem.detail).toBe(`primray: ${wording("there-is-no-such-field")}`);
  });

  test("the answer describes the error and the limit in plain words", async () => {
    const why = wording("reason-shown-to-people-same");
    for (const [path, body, message] of [
      ["/v1/pause", { reason: "" }, `${wording("must-not-be-empty")} (${why})`],
      [
        "/v1/pause",
        { reason: "x".repeat(201) },
        `${wording("invalid-request-must-have-at-most-characters").replace("$1", "200")} (${why})`,
      ],
      ["/v1/pause", { reason: "two\nlines" }, `${wording("must-be-single-line")} (${why})`],
      ["/v1/pause", { reason: 7 }, `${wording("api-must-be").replace("$1", "string")} (${why})`],
    ] as const) {
      const problem = await problemOf(await ask(createFake(), path, { body: JSON.stringify(body) }));
      expect(problem.errors).toEqual([{ field: "reason", message }]);
    }
  });

  test("an object that cannot be converted to text is refused like any other", async () => {
    for (const value of [
      '{"toString":1}',
      '{"toString":{},"valueOf":{}}',
      '{"__proto__":null,"toString":"x"}',
    ]) {
      const body = `{"reason":${value}}`;
      const answer = await ask(createFake(), "/v1/pause", { body });
      expect(answer.status, body).toBe(422);
      expect(((await answer.json()) as ProblemDocument).code).toBe("invalid-request");
    }
  });

  test("a body of another type is 415, one over 1 MiB 413, with or without a Content-Length", async () => {
    const form = { "content-type": "application/x-www-form-urlencoded" };
    expect((await ask(createFake(), "/v1/switchover", { body: "to=m2", headers: form })).status).toBe(415);
    const large = JSON.stringify({ to: "m".repeat(1024 * 1024) });
    expect((await ask(createFake(), "/v1/switchover", { body: large })).status).toBe(413);
  });

  test("a body over 32 KiB from a client without a token is 413", async () => {
    const large = JSON.stringify({ name: "m".repeat(32 * 1024) });
    const answer = await ask(createFake(), "/v1/members/join", { body: large });
    expect([answer.status, answer.headers.get("connection")]).toEqual([413, "close"]);
  });

  test("a body that is not UTF-8 is 400, and no letter is guessed", async () => {
    const body = Buffer.from('{"to":"J\u00fcrgen"}', "latin1");
    const answer = await ask(createFake(), "/v1/switchover", { body });
    const { code, detail } = (await answer.json()) as ProblemDocument;
    expect([answer.status, code]).toEqual([400, "not-utf8"]);
    expect(detail).toContain(wording("body-is-invalid", wording("is-not-utf-in-line-save", "1")));
  });

  test("a body that does not arrive in time is 408, and nothing is proposed", async () => {
    const { clock } = createFake().ports;
    const fake = createFake({ clock: { ...clock, sleep: async () => {} } });
    const request = new Request("http://x/v1/switchover", {
      method: "POST",
      headers: { authorization: `Bearer ${ADMIN}`, "content-type": "application/json" },
      body: new ReadableStream<Uint8Array>({
        start: (controller) => controller.enqueue(new TextEncoder().encode('{"to"')),
      }),
    });
    const answer = await checkedApi(fake.ports).handle(request, "network");
    expect([answer.status, (await problemOf(answer)).code]).toEqual([408, "body-too-slow"]);
    expect(fake.commands).toEqual([]);
  });

  test("an empty body counts as an empty object", async () => {
    const fake = createFake();
    fake.onCommand = (command) => beginOperation(fake, command);
    expect((await ask(fake, "/v1/switchover", { method: "POST" })).status).toBe(202);
  });
});

/** Heartbeats go on while a route waits. */
function heardWhilePolling(): Fake {
  const clock = pollingClock(() => {
    for (const [id, seen] of fake.observations)
      fake.observations.set(id, { ...seen, heardAtMs: clock.nowMs() });
  });
  const fake: Fake = createFake({ clock });
  return fake;
}

/** A switchover that runs would hold back the next one. */
function endOperations(fake: ReturnType<typeof createFake>): void {
  const operations = fake.state?.operations.map((each) => ({ ...each, status: "succeeded" as const }));
  fake.state = stateOf({ ...fake.state, operations: operations ?? [] });
}

describe("write requests", () => {
  test("initialize proposes the named member and returns the operation", async () => {
    const fake = createFake();
    fake.onCommand = (command) => beginOperation(fake, command);
    const response = await ask(fake, "/v1/cluster/initialize", { body: '{"primary":"m2"}' });
    expect(response.status).toBe(202);
    const operation = (await response.json()) as OperationDocument;
    expect(response.headers.get("location")).toBe(`/v1/operations/${operation.id}`);
    expect(fake.commands[0]).toMatchObject({
      by: "admin-1",
      atMs: 5_000,
      change: {
        kind: "initialize",
        memberId: M2,
        options: { encoding: "UTF8", locale: "C.UTF-8", walSegmentMb: 4 },
      },
    });
    expect((await ask(fake, `/v1/operations/${operation.id}`)).status).toBe(200);
  });

  test("initialize is refused if a data directory is not empty, and nothing is proposed", async () => {
    const occupied = { kind: "foreign", detail: "/data holds files, but no PostgreSQL (notes.txt)" } as const;
    const empty = { kind: "absent" } as const;
    for (const [m1, m2, code, detail] of [
      [occupied, empty, "data-directory-not-empty", wording("cannot-be-created-on", "m1", occupied.detail)],
      [empty, occupied, "data-directory-not-empty", wording("cannot-be-created-on", "m2", occupied.detail)],
      [PRIMARY, empty, "data-directory-not-empty", wording("already-contains-data")],
      [empty, empty, null, null],
    ] as const) {
      const fake = createFake();
      fake.onCommand = (command) => beginOperation(fake, command);
      fake.state = stateOf({ initialization: null, reign: null, systemIdentifier: null });
      fake.local = statusOf(M1, m1);
      fake.observations = new Map([[M2, observed(statusOf(M2, m2))]]);
      const response = await ask(fake, "/v1/cluster/initialize", { body: "{}" });
      if (code === null) {
        expect(response.status).toBe(202);
        continue;
      }
      const problem = await problemOf(response);
      expect(problem).toMatchObject({ status: 409, code });
      expect(problem.detail).toContain(detail ?? "");
      expect(problem.hint).toContain(wording("nothing-was-changed-then-try-again"));
      expect(fake.commands).toEqual([]);
    }
  });

  test("initialize takes over the PostgreSQL on a member: its rules first, and nothing where it cannot be", async () => {
    const fake = createFake();
    fake.onCommand = (command) => beginOperation(fake, command);
    fake.state = stateOf({ initialization: null, reign: null, systemIdentifier: null });
    fake.local = statusOf(M1, { kind: "foreign", detail: "/data holds a PostgreSQL 17" });
    fake.observations = new Map([M2, M3].map((id) => [id, observed(statusOf(id, { kind: "absent" }))]));
    const body = JSON.stringify({ method: "existing", primary: "m1" });
    const refused = await problemOf(await ask(fake, "/v1/cluster/initialize", { body }));
    expect(refused).toMatchObject({ status: 409, code: "existing-server-unsuitable" });
    expect(fake.commands).toEqual([]);

    const server = {
      version: "17.5",
      isStandby: false,
      hasSuperuser: true,
      configFile: "/etc/postgresql.conf",
      hba: "# by hand\nhost orders app 10.9.0.0/16 scram-sha-256\n",
      ident: "",
      settings: [],
      databases: [],
      tablespaces: [],
      slots: [],
      standbys: [],
      extensions: [],
      refusedWal: null,
      service: null,
      manager: null,
    };
    fake.existing = ok({ ...server, isStandby: true });
    expect((await ask(fake, "/v1/cluster/initialize", { body })).status).toBe(409);
    expect(fake.commands).toEqual([]);
    fake.existing = ok(server);
    // A host whose data is unknown must not be planned as empty.
    const { observations } = fake;
    fake.observations = new Map([
      ...observations,
      [M2, observed(statusOf(M2, { kind: "unknown", detail: "" }))],
    ]);
    const unknown = await problemOf(await ask(fake, "/v1/cluster/initialize", { body }));
    expect(unknown).toMatchObject({
      code: "existing-server-unsuitable",
      detail: expect.stringContaining("m2"),
    });
    fake.observations = observations;
    expect((await ask(fake, "/v1/cluster/initialize", { body })).status).toBe(202);
    expect(fake.commands.map(({ change }) => change)).toMatchObject([
      { kind: "change-spec", spec: { access: { hba: [{ databases: ["orders"], users: ["app"] }] } } },
      { kind: "initialize", memberId: M1, options: { isExisting: true } },
    ]);
  });

  test("the same Idempotency-Key means the same request for one caller, and another request for another caller", async () => {
    const fake = createFake();
    fake.onCommand = (command) => beginOperation(fake, command);
    const headers = { "idempotency-key": "retry-1" };
    for (const token of [ADMIN, ADMIN, OPERATOR]) {
      expect((await ask(fake, "/v1/switchover", { body: "{}", token, headers })).status).toBe(202);
      endOperations(fake);
    }
    expect(new Set(fake.commands.map(({ id }) => id)).size).toBe(2);
    expect(fake.commands.map(({ by }) => by)).toEqual(["admin-1", "operator-1"]);
  });

  test("an Idempotency-Key that stood for another request is refused, however the body is written", async () => {
    const fake = createFake();
    fake.onCommand = (command) => beginOperation(fake, command);
    const headers = { "idempotency-key": "retry-3" };
    const api = checkedApi(fake.ports);
    const post = async (body: string) => (await ask(fake, "/v1/switchover", { body, headers, api })).status;
    expect(await post('{"to":"m9"}')).toBe(409);
    expect(await post('{"to":"m2"}')).toBe(202);
    expect(await post('{ "to": "m2" }')).toBe(202);
    expect(await post('{"to":"m3"}')).toBe(422);
    expect(fake.commands).toHaveLength(1);
  });

  test("a refusal is 409 with its code, message and hint", async () => {
    const fake = createFake();
    const outcome = { ok: false, code: "already-initialized", message: "No.", hint: "Look." } as const;
    fake.answer = { kind: "applied", outcome };
    const problem = await problemOf(await ask(fake, "/v1/cluster/initialize", { body: "{}" }));
    expect(problem).toMatchObject({ status: 409, code: "already-initialized", detail: "No.", hint: "Look." });
  });

  test("without a leader: 503; after a timeout: 504 and 'unknown'", async () => {
    const fake = createFake();
    fake.answer = { kind: "not-proposed", reason: "no leader" };
    expect(await problemOf(await ask(fake, "/v1/switchover", { body: "{}" }))).toMatchObject({
      status: 503,
      code: "no-leader",
    });
    fake.answer = { kind: "unknown", reason: "no answer" };
    const problem = await problemOf(await ask(fake, "/v1/switchover", { body: "{}" }));
    expect(problem).toMatchObject({ status: 504, code: "unknown-outcome" });
    expect(problem.detail).toContain(wording("now-or-later"));
  });

  test("a hook of the primary's host can refuse a switchover before anything changes", async () => {
    const fake = createFake();
    const { state, local } = fake;
    if (state?.reign == null || local === null) throw new Error("the fixture has a primary");
    const cohort = { standbyIds: [M2, M3], k: 1 };
    fake.state = { ...state, reign: { ...state.reign, cohort } };
    fake.local = { ...local, hooks: { guardsSwitchover: true, last: null } };
    expect(await problemOf(await ask(fake, "/v1/switchover", { body: '{"to":"m3"}' }))).toMatchObject({
      status: 409,
      code: "hook-refused",
      detail: recorded("hook-before-switchover-of-refuses"),
    });
    expect(fake.commands).toEqual([]);
    await ask(fake, "/v1/switchover", { body: '{"to":"m2"}' });
    expect(fake.commands[0]?.change).toMatchObject({ kind: "begin-switchover", targetId: M2 });
  });

  test("a switchover without a target goes to the best standby, or says why there is none", async () => {
    const fake = createFake({ clock: pollingClock() });
    fake.onCommand = (command) => beginOperation(fake, command);
    await ask(fake, "/v1/switchover", { body: "{}" });
    expect(fake.commands[0]?.change).toMatchObject({ kind: "begin-switchover", epoch: 3 });
    expect((await problemOf(await ask(fake, "/v1/switchover", { body: "{}" }))).code).toBe(
      "operation-running",
    );
    endOperations(fake);
    fake.observations.clear();
    const problem = await problemOf(await ask(fake, "/v1/switchover", { body: "{}" }));
    expect(problem.code).toBe("member-unsuitable");
    expect(problem.hint).toContain(`m2 ${wording("does-not-answer-as-standby")}`);
  });

  test("a switchover to an unsuitable standby is refused with the reason; a repeated request is not", async () => {
    const fake = heardWhilePolling();
    fake.onCommand = (command) => beginOperation(fake, command);
    const headers = { "idempotency-key": "retry-2" };
    const post = () => ask(fake, "/v1/switchover", { body: '{"to":"m3"}', headers });
    fake.state = stateOf({ reign: reignOf({ cohort: { standbyIds: [M2], k: 1 } }) });
    const problem = await problemOf(await post());
    expect(problem).toMatchObject({ status: 409, code: "member-unsuitable" });
    expect(problem.detail).toEqual(recorded("is-not-synchronous-standby"));
    expect(fake.commands).toEqual([]);
    fake.state = stateOf();
    expect((await post()).status).toBe(202);
    const [command] = fake.commands;
    fake.observations.clear();
    expect((await post()).status).toBe(202);
    // It is over, and the old primary is a standby by now.
    fake.state = { ...fake.state, reign: reignOf({ epoch: 4 as Epoch, primaryId: M3 }) };
    const again = await post();
    expect([again.status, again.headers.get("location")]).toEqual([202, `/v1/operations/${command?.id}`]);
    expect(fake.commands).toHaveLength(1);
  });

  test("a switchover waits a moment for a standby that is about to join the cohort, and not for one that may not", async () => {
    let sleeps = 0;
    const fake = createFake({
      clock: pollingClock(() => {
        sleeps += 1;
        if (sleeps === 3) fake.state = stateOf();
      }),
    });
    fake.onCommand = (command) => beginOperation(fake, command);
    fake.state = stateOf({ reign: reignOf({ cohort: { standbyIds: [M2], k: 1 } }) });
    expect((await ask(fake, "/v1/switchover", { body: '{"to":"m3"}' })).status).toBe(202);
    expect(sleeps).toBe(3);
    const barred = stateOf().members.map((member) => ({
      ...member,
      tags: { ...member.tags, isNoFailover: true },
    }));
    fake.state = stateOf({ members: barred });
    const refused = await problemOf(await ask(fake, "/v1/switchover", { body: '{"to":"m3"}' }));
    expect(refused.detail).toEqual(recorded("has-tag-no-failover"));
    expect(sleeps).toBe(3);
  });

  describe("a switchover without a target", () => {
    const members = stateOf().members.map((member) =>
      member.id === M3 ? { ...member, tags: { ...member.tags, failoverPriority: 10 } } : member,
    );
    const without = { standbyIds: [M2], k: 1 };
    const targetOf = async (fake: Fake) => {
      fake.onCommand = (command) => beginOperation(fake, command);
      expect((await ask(fake, "/v1/switchover", { body: "{}" })).status).toBe(202);
      const change = fake.commands.at(-1)?.change;
      return change?.kind === "begin-switchover" ? change.targetId : null;
    };

    test("waits a moment for the standby with the higher priority", async () => {
      const fake = createFake({ clock: pollingClock(() => (fake.state = stateOf({ members }))) });
      fake.state = stateOf({ members, reign: reignOf({ cohort: without }) });
      expect(await targetOf(fake)).toBe(M3);
    });

    test("takes another if that one stays outside the cohort, or is leaving it", async () => {
      for (const reign of [reignOf({ cohort: without }), reignOf({ pendingCohort: without })]) {
        const fake = heardWhilePolling();
        fake.state = stateOf({ members, reign });
        expect(await targetOf(fake)).toBe(M2);
      }
    });

    test("knows a priority that was set through another member just before", async () => {
      const fake = createFake();
      Object.defineProperty(fake, "barrier", {
        get() {
          fake.state = stateOf({ members });
          return { kind: "reached", index: 42 };
        },
      });
      expect(await targetOf(fake)).toBe(M3);
    });
  });

  test("a join token carries the CA's fingerprint, and the cluster state has only its hash", async () => {
    const fake = createFake();
    const response = await ask(fake, "/v1/members", { body: '{"ttlSeconds":60}' });
    expect(response.status).toBe(201);
    const { token, expiresAt } = (await response.json()) as JoinTokenDocument;
    expect(expiresAt).toBe("1970-01-01T00:01:05.000Z");
    const parsed = parseJoinToken(token);
    expect(parsed.ok && parsed.value.caFingerprint).toBe(
      // echo -n -e '\x00\x01\x02' | sha256sum
      "ae4b3280e56e2faf83f414a6e3dabe9d5fbe18976544c05fed121accb85b53fc",
    );
    expect(JSON.stringify(fake.commands)).not.toContain("s".repeat(32));
  });

  test("unknown members are refused before anything is proposed", async () => {
    const fake = createFake();
    expect((await ask(fake, "/v1/members/m9")).status).toBe(404);
    const problem = await problemOf(await ask(fake, "/v1/members/m9/reinitialize", { method: "POST" }));
    expect(problem).toMatchObject({
      status: 409,
      code: "member-unknown",
      hint: wording("read-snapshot-members-are", "m1, m2, m3"),
    });
    expect(fake.commands).toEqual([]);
  });

  test("the primary is not cloned from itself", async () => {
    const fake = createFake();
    const problem = await problemOf(await ask(fake, "/v1/members/m1/reinitialize", { method: "POST" }));
    expect(problem).toMatchObject({ status: 409, code: "member-unsuitable" });
    expect(problem.detail).toStartWith(wording("is-primary-which-others-are-cloned-from", "m1"));
    expect(fake.commands).toEqual([]);
  });
});

describe("forming and joining", () => {
  const headers = { "x-guacamole-feature-level": `${FEATURE_LEVEL}` };
  const admit = {
    tokenId: "join-1",
    secret: SECRET,
    csrPem: "CSR",
    name: "m3",
    hosts: ["10.0.0.3"],
    addresses: { api: "10.0.0.3:8008", peer: "10.0.0.3:8009", postgres: "10.0.0.3:5432" },
    kind: "data",
    tags: { failoverPriority: 0, isNoFailover: false },
  };

  test("a joining host needs only the secret of its join token", async () => {
    const good = await ask(createFake(), "/v1/members/join", {
      token: null,
      body: JSON.stringify(admit),
      headers,
    });
    expect(good.status).toBe(201);
    for (const wrong of [{ secret: "another-secret-of-it" }, { tokenId: "join-2" }]) {
      const body = JSON.stringify({ ...admit, ...wrong });
      const bad = await ask(createFake(), "/v1/members/join", { body, headers });
      expect([bad.status, (await problemOf(bad)).code]).toEqual([401, "join-token-unknown"]);
    }
  });

  test("a refused admission keeps its code and status", async () => {
    const fake = createFake({
      admit: async () => err({ code: "join-token-used", message: "It was used.", hint: null, status: 409 }),
    });
    const problem = await problemOf(
      await ask(fake, "/v1/members/join", { token: null, body: JSON.stringify(admit), headers }),
    );
    expect(problem).toMatchObject({ status: 409, code: "join-token-used" });
  });

  test("before the cluster is formed, its routes answer not-formed", async () => {
    const fake = createFake();
    fake.state = null;
    for (const path of ["/v1/cluster", "/v1/members", "/v1/operations", "/v1/events", "/v1/ca"]) {
      const problem = await problemOf(await ask(fake, path, { token: null, origin: "local" }));
      expect(problem).toMatchObject({ status: 409, code: "not-formed" });
    }
    expect((await ask(fake, "/v1/cluster")).status).toBe(401);
  });

  test("an invalid join token is not repeated", async () => {
    const local = { token: null, origin: "local" } as const;
    const fresh = createFake();
    fresh.state = null;
    const body = JSON.stringify({ address: "10.0.0.1:8008", token: "gcm_join.SECRETPART" });
    const response = await ask(fresh, "/v1/join", { ...local, body });
    expect(response.status).toBe(422);
    expect(await response.text()).not.toContain("SECRETPART");
  });

  test("the CA's certificate is public", async () => {
    const response = await ask(createFake(), "/v1/ca", { token: null });
    expect(await response.text()).toContain("BEGIN CERTIFICATE");
  });
});

describe("read requests", () => {
  test("the cluster's document has the cluster state, the observations and their age", async () => {
    const fake = createFake();
    const cluster = (await (await ask(fake, "/v1/cluster")).json()) as ClusterDocument;
    expect(cluster).toMatchObject({ name: "orders", isWritable: true, raft: { leader: "m1" } });
    expect(cluster.freshness).toEqual({ consistency: "local", index: 41, answeredBy: "m1" });
    expect(cluster.members.map(({ name, role, state, lagBytes }) => [name, role, state, lagBytes])).toEqual([
      ["m1", "primary", "running", null],
      ["m2", "standby", "streaming", 1_000],
      ["m3", "standby", "streaming", 1_000],
    ]);
    expect(fake.commands).toEqual([]);
  });

  test("the cluster's document warns of sessions whose commits a failover can lose", async () => {
    const fake = createFake();
    const warnings = async () =>
      ((await (await ask(fake, "/v1/cluster")).json()) as ClusterDocument).warnings;
    expect(await warnings()).toEqual([]);
    const primary = PRIMARY as Extract<typeof PRIMARY, { kind: "primary" }>;
    fake.local = statusOf(fake.selfId, { ...primary, unguarded: ["role etl in database shop"] });
    expect(await warnings()).toMatchObject([
      { code: "commits-unguarded", text: expect.stringContaining("role etl in database shop") },
    ]);
    const { spec } = stateOf();
    fake.state = stateOf({ spec: { ...spec, durability: { mode: "async", maxLagBytes: 1 } } });
    expect(await warnings()).toEqual([]);
  });

  test("certificates are shown with their expiry, with warnings for those that need attention", async () => {
    const fake = createFake();
    const ends = { memberEndsAtMs: 1_700_000_000_000, apiEndsAtMs: 1_800_000_000_000 };
    const certificates = { ...ends, authorityEndsAtMs: 1_900_000_000_000, problems: ["it ends"] };
    fake.local = statusOf(fake.selfId, PRIMARY, { certificates });
    const { members, warnings } = (await (await ask(fake, "/v1/cluster")).json()) as ClusterDocument;
    expect(members[0]?.certificates).toEqual({
      memberEndsAt: "2023-11-14T22:13:20.000Z",
      apiEndsAt: "2027-01-15T08:00:00.000Z",
      postgresEndsAt: "2023-11-14T22:13:20.000Z",
      authorityEndsAt: "2030-03-17T17:46:40.000Z",
      problems: ["it ends"],
      issuer: null,
      trusted: [],
    });
    expect(members[1]?.certificates).toBeNull();
    expect(warnings).toMatchObject([{ code: "certificate", text: "m1: it ends" }]);
    expect(await (await ask(fake, "/metrics")).text()).toContain(
      'guacamole_certificate_end_seconds{member="m1",certificate="member"} 1700000000\n',
    );
  });

  test("the cluster's document warns of parameters that a PostgreSQL did not start with", async () => {
    const fake = createFake();
    fake.local = statusOf(fake.selfId, PRIMARY, { startProblem: "it has no huge pages" });
    const { warnings } = (await (await ask(fake, "/v1/cluster")).json()) as ClusterDocument;
    expect(warnings).toMatchObject([{ code: "start-refused", text: "m1: it has no huge pages." }]);
  });

  test("the cluster warns of slots that nobody uses: all on a standby, those that keep much on the primary", async () => {
    const fake = createFake();
    const idleSlots = [
      { name: "big", keptBytes: 3 * 2 ** 30 },
      { name: "small", keptBytes: 2 ** 20 },
    ];
    fake.local = statusOf(M1, PRIMARY, { idleSlots });
    fake.observations.set(M2, observed(statusOf(M2, PRIMARY, { idleSlots })));
    const { warnings } = (await (await ask(fake, "/v1/cluster")).json()) as ClusterDocument;
    const told = warnings.filter(({ code }) => code === "slot-unused").map(({ text }) => text);
    expect(told).toEqual([
      expect.stringContaining(
        wording("keeps-wal-for-replication-slots", wording("warnings-primary", "m1"), "big (3072 MB)"),
      ),
      expect.stringContaining(
        wording(
          "keeps-wal-for-replication-slots",
          wording("warnings-standby", "m2"),
          "big (3072 MB), small (1 MB)",
        ),
      ),
    ]);
  });

  test("the cluster warns of a primary that cannot archive its WAL, not of a standby", async () => {
    const fake = createFake();
    const archiveFailure = { wal: "00000003000000000000002A", lastTakenAt: 60 };
    fake.local = statusOf(M1, PRIMARY, { archiveFailure });
    fake.observations.set(M2, observed(statusOf(M2, PRIMARY, { archiveFailure })));
    const { warnings } = (await (await ask(fake, "/v1/cluster")).json()) as ClusterDocument;
    const told = warnings.filter(({ code }) => code === "archive-failing").map(({ text }) => text);
    expect(told).toEqual([
      expect.stringMatching(
        regex`^${wording("cannot-archive-wal", "m1", archiveFailure.wal, wording("was-refused"))}.*1970-01-01T00:01:00`,
      ),
    ]);
  });

  test("the cluster warns of a PostgreSQL that keeps guacamole's superuser out, with the way out", async () => {
    const fake = createFake();
    const entry = { why: 'role "postgres" is not permitted to log in', remedy: "ALTER ROLE postgres LOGIN" };
    fake.local = statusOf(fake.selfId, PRIMARY, { entry });
    const { warnings } = (await (await ask(fake, "/v1/cluster")).json()) as ClusterDocument;
    expect(warnings).toMatchObject([
      {
        code: "superuser-locked-out",
        text: expect.stringContaining(`on m1: ${entry.why}`),
        hint: expect.stringContaining(entry.remedy),
      },
    ]);
  });

  test("the cluster's document warns of an audit trail that does not reach its syslog daemon", async () => {
    const fake = createFake();
    const syslog = { target: "unix:/dev/log", problem: "nobody listens there", waiting: 2, lost: 3 };
    fake.local = statusOf(M1, PRIMARY, { syslog });
    const { warnings, members } = (await (await ask(fake, "/v1/cluster")).json()) as ClusterDocument;
    expect(members[0]?.syslog).toEqual(syslog);
    expect(warnings.map(({ code, text }) => [code, text])).toEqual([
      ["audit-syslog", recorded("audit-trail-is-not-sent")],
      ["audit-syslog", wording("up-to-entries-of-audit", "m1", "3", "unix:/dev/log")],
    ]);
  });

  test("the cluster's document warns of different releases of members and of supervisors", async () => {
    const fake = createFake();
    const supervisor = { release: "1.0 (a)", whyKept: "it came with a container" };
    fake.local = statusOf(M1, PRIMARY, { release: "1.1 (b)", supervisor });
    fake.observations.set(M2, observed(statusOf(M2, PRIMARY, { release: "1.0" })));
    const { warnings, members } = (await (await ask(fake, "/v1/cluster")).json()) as ClusterDocument;
    expect(members[0]).toMatchObject({ release: "1.1 (b)", supervisor });
    expect(members[1]).toMatchObject({ release: "1.0", supervisor: null });
    expect(warnings.filter(({ code }) => code === "releases-differ").map(({ text }) => text)).toEqual([
      recorded("members-run-different-releases"),
      recorded("its-supervisor-runs-release-member"),
    ]);
  });

  test("the cluster's document warns of declared roles and databases that are not in force", async () => {
    const fake = createFake();
    const declared = { revision: 2, impossible: 0, drift: 0, pending: 1 };
    const warnings = async () =>
      ((await (await ask(fake, "/v1/cluster")).json()) as ClusterDocument).warnings;
    fake.local = statusOf(fake.selfId, PRIMARY, { declared });
    expect(await warnings()).toEqual([]);
    fake.local = statusOf(fake.selfId, PRIMARY, { declared: { ...declared, impossible: 2 } });
    expect(await warnings()).toMatchObject([
      { code: "declared-otherwise", text: expect.stringContaining(wording("could-not-be-applied", "2")) },
    ]);
    const first = [
      { kind: "role", name: "app" },
      { kind: "database", name: "shop" },
    ] as const;
    const differing = { first, unnamed: 1 };
    fake.local = statusOf(fake.selfId, PRIMARY, { declared: { ...declared, drift: 3, differing } });
    const [named] = await warnings();
    expect(named?.text).toStartWith("The role app, database shop and 1 more differ from the spec. ");
    // The Ansible role recognizes these words.
    expect(named?.text).toContain(" 0 could not");
  });

  test("a linearizable read waits for the log, and says if it cannot", async () => {
    const fake = createFake();
    const path = "/v1/cluster?consistency=linearizable";
    expect(((await (await ask(fake, path)).json()) as ClusterDocument).freshness.consistency).toBe(
      "linearizable",
    );
    expect(fake.commands).toEqual([]);
    fake.barrier = { kind: "unknown", reason: "no leader" };
    const unknown = await ask(fake, path);
    expect(unknown.status).toBe(503);
    expect(unknown.headers.get("retry-after")).toBe("1");
    expect((await ask(fake, "/v1/cluster")).status).toBe(200);
  });

  test("an internal error is a plain 500, and the log has the details", async () => {
    const fake = createFake({
      localStatus: () => {
        throw new Error("secret detail");
      },
    });
    const response = await ask(fake, "/v1/cluster");
    expect(response.status).toBe(500);
    expect(await response.text()).not.toContain("secret detail");
    expect(fake.logged).toEqual(["api.request-failed"]);
  });

  test("the metrics include lag, roles and epochs, and leave out unknown values", async () => {
    const fake = createFake();
    const text = await (await ask(fake, "/metrics")).text();
    expect(text).toContain('guacamole_standby_receive_lag_bytes{member="m2"} 1000');
    expect(text).toContain('guacamole_member_primary{member="m1"} 1');
    expect(text).toContain("guacamole_failovers_total 2");
    for (const [, name] of text.matchAll(/^([a-z_]+)[{ ]/gm)) expect(text).toContain(`# TYPE ${name} `);
    fake.observations.clear();
    fake.state = stateOf({ reign: null });
    const less = await (await ask(fake, "/metrics")).text();
    expect(less).not.toContain("lag_bytes");
    expect(less).not.toContain("guacamole_epoch ");
  });
});

test("a member that is still starting says so, and does not ask to form a cluster", async () => {
  const fake = createFake({ consensus: () => null });
  const response = await ask(fake, "/v1/cluster", { token: null, origin: "local" });
  expect([response.status, (await problemOf(response)).code]).toEqual([503, "starting"]);
});

test("a member that is still starting knows no tokens yet, and calls none of them wrong", async () => {
  const fake = createFake({ consensus: () => null });
  for (const token of [ADMIN, "gcm_nobody_secret-secret-secret", null]) {
    const response = await ask(fake, "/v1/cluster", { token });
    expect([response.status, (await problemOf(response)).code]).toEqual([503, "starting"]);
  }
});

test("F10: the API shows the leader's reason in the same words", async () => {
  const fake = createFake();
  const leading = {
    reason: "waiting-for-pledges",
    text: "Too few standbys have promised. (missing: m3)",
  };
  fake.local = statusOf(M1, PRIMARY, { leading: { ...leading, heldMs: 5_000 } });
  const response = await ask(fake, "/v1/cluster", { token: null, origin: "local" });
  const { decision } = (await response.json()) as ClusterDocument;
  expect(decision).toMatchObject({ by: "m1", ...leading });
  expect(decision?.wayOut).toContain(wording("start-one-of-missing-members"));
});
