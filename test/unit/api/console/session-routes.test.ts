/** Links, sessions and tickets, on two members that share one cluster state. */

import { beforeEach, describe, expect, test } from "bun:test";
import { CONSOLE_WRITE_ROUTES, type ConsoleWriteRoute } from "../../../../src/api/console/console-writes.ts";
import {
  LINKS_MAX,
  LINKS_PER_CALLER_MAX,
  UnusedSignInLinks,
} from "../../../../src/api/console/open-links.ts";
import type {
  LinkDocument,
  SessionDocument,
  SignOutDocument,
} from "../../../../src/api/console/session-documents.ts";
import { grantOf, SIGN_INS_PER_HOUR_MAX } from "../../../../src/api/console/session-routes.ts";
import type { AuditPageDocument, AuditRecordDocument } from "../../../../src/api/history/event-documents.ts";
import type { Origin } from "../../../../src/api/http/access.ts";
import type { ApiPorts } from "../../../../src/api/http/ports.ts";
import type { ProblemDocument } from "../../../../src/api/http/problem.ts";
import type { PresentedCertificate } from "../../../../src/api/identity/presented-certificate.ts";
import type { Api } from "../../../../src/api/server/create-api.ts";
import type { ClusterId } from "../../../../src/base/ids.ts";
import { apply } from "../../../../src/cluster/apply.ts";
import { SIGNED_OUT_PER_CALLER_MAX } from "../../../../src/cluster/console/signed-out.ts";
import { textWithoutSecrets } from "../../../../src/cluster/monitoring/without-secrets.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { LocalIssuer } from "../../../support/identity/local-issuer.ts";
import { operationsOf } from "../../../support/openapi-requests.ts";
import { SHORT_SPEC } from "../../../support/situation.ts";
import { wording } from "../../../support/wording/wording.ts";
import {
  ADMIN,
  applyCommands,
  checkedApi,
  createFake,
  DOCUMENT,
  type Fake,
  M2,
  NEXT_AUTHORITY,
  OPERATOR,
  read,
  SECRET,
  stateOf,
  VIEWER,
} from "../fixture.ts";

const START_MS = 1_800_000_000_000;
const MINUTE_MS = 60_000;
const NO_MAJORITY = { kind: "not-proposed", reason: "no leader" } as const;

let fake: Fake;
let m1: Api;
let time = { nowMs: 0, wallMs: START_MS };
let logged: string[] = [];
let forwarded: AuditRecordDocument[] = [];

beforeEach(() => {
  time = { nowMs: 0, wallMs: START_MS };
  [logged, forwarded] = [[], []];
  const note = (...line: unknown[]) => void logged.push(JSON.stringify(line));
  fake = createFake({
    clock: { ...createFake().ports.clock, nowMs: () => time.nowMs, wallMs: () => time.wallMs },
    log: { error: note, warn: note, info: note, debug: note },
    newSecret: () => crypto.randomUUID(),
    onAttempt: (record) => void forwarded.push(record),
  });
  fake.state = stateOf();
  applyCommands(fake);
  m1 = checkedApi(fake.ports);
});

const otherMember = () => checkedApi({ ...fake.ports, name: "m2", memberId: () => M2 } satisfies ApiPorts);

function wait(ms: number): void {
  time = { nowMs: time.nowMs + ms, wallMs: time.wallMs + ms };
}

function change(over: Partial<ClusterState>): void {
  fake.state = { ...stateOf(), ...fake.state, ...over };
}

interface Options {
  readonly body?: unknown;
  readonly on?: Api;
  readonly origin?: Origin;
  readonly headers?: Readonly<Record<string, string>>;
  readonly shown?: PresentedCertificate;
}

function ask(route: string, token: string | null, options: Options = {}): Promise<Response> {
  const { body, on = m1, origin = "network", headers, shown } = options;
  const [method = "", path = ""] = route.split(" ");
  const request = new Request(`http://localhost${path}`, {
    method,
    headers: {
      "content-type": "application/json",
      ...(token && { authorization: `Bearer ${token}` }),
      ...headers,
    },
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
  });
  return on.handle(request, origin, () => (origin === "local" ? null : "10.0.0.9"), shown);
}

async function outcome(asked: Promise<Response>): Promise<string> {
  const answer = await asked;
  return answer.ok ? String(answer.status) : `${answer.status} ${(await read<ProblemDocument>(answer)).code}`;
}

async function made<T>(asked: Promise<Response>, status = 201): Promise<T> {
  const answer = await asked;
  expect(answer.status).toBe(status);
  return read<T>(answer);
}

/** Null: over the Unix socket. */
async function newCode(token: string | null, body = {}): Promise<string> {
  const origin = token === null ? "local" : "network";
  const { url } = await made<LinkDocument>(ask("POST /v1/console/links", token, { body, origin }));
  return url.split("#code=")[1] ?? "";
}

const redeem = (code: string, on = m1) => ask("POST /v1/console/links/redeem", null, { body: { code }, on });
const signIn = (token: string | null, options: Options = {}) =>
  made<SessionDocument>(ask("POST /v1/console/sessions", token, options));
const renew = ({ ticket }: SessionDocument) =>
  made<SessionDocument>(ask("GET /v1/console/session", ticket), 200);
const look = ({ ticket }: SessionDocument, on = m1) => outcome(ask("GET /v1/cluster", ticket, { on }));
const signOut = ({ ticket }: SessionDocument) =>
  made<SignOutDocument>(ask("DELETE /v1/console/session", ticket), 200);

describe("a link", () => {
  test("ends with the CA", async () => {
    const { url } = await made<LinkDocument>(ask("POST /v1/console/links", ADMIN));
    change({ authority: NEXT_AUTHORITY });
    expect((await redeem(url.split("=")[1] ?? "")).status).toBe(401);
  });

  test("names this member's address, and signs in once", async () => {
    const link = await made<LinkDocument>(ask("POST /v1/console/links", ADMIN));
    const expiresAt = new Date(START_MS + 5 * MINUTE_MS).toISOString();
    expect(link).toMatchObject({ member: "m1", scope: "operator", expiresAt });
    const [, code = ""] = /^https:\/\/m1\.test:8008\/console#code=([\w.-]+)$/.exec(link.url) ?? [];
    const answers = await Promise.all([redeem(code), redeem(code)]);
    expect(answers.map(({ status }) => status).sort()).toEqual([201, 401]);
    expect(await answers.find(({ ok }) => ok)?.json()).toMatchObject({
      by: "admin-1",
      name: null,
      scope: "operator",
      expiresAt: new Date(START_MS + 15 * MINUTE_MS).toISOString(),
      endsAt: new Date(START_MS + 720 * MINUTE_MS).toISOString(),
    });
    expect((await read<ProblemDocument>(await redeem(code))).hint).toContain("'guacamole console'");
  });

  test("lasts five minutes by the monotonic clock", async () => {
    const [first, second] = [await newCode(null), await newCode(null)];
    time = { nowMs: 5 * MINUTE_MS - 1, wallMs: START_MS + 60 * MINUTE_MS };
    expect(await outcome(redeem(first))).toBe("201");
    time = { nowMs: 5 * MINUTE_MS, wallMs: START_MS };
    expect(await outcome(redeem(second))).toBe("401 link-invalid");
  });

  test("is refused by another member, which names the right one", async () => {
    const code = await newCode(null);
    expect(await (await redeem(code, otherMember())).json()).toMatchObject({
      status: 401,
      detail: wording("this-link-works-only", "m1", "m2"),
    });
    expect(await outcome(redeem(code))).toBe("201");
  });

  test.each([
    ["admin", false, "operator"],
    ["admin", true, "viewer"],
    ["dba", false, "operator"],
    ["access", false, "viewer"],
    ["viewer", false, "viewer"],
  ])("of scope %s, read-only %p, gives %s", async (scope, isReadOnly, given) => {
    const code = await newCode(`gcm_${scope}-1_${SECRET}`, { isReadOnly });
    expect(await made(redeem(code))).toMatchObject({ scope: given });
  });

  test("does not outlive its token", async () => {
    const code = await newCode(OPERATOR);
    await ask("DELETE /v1/tokens/operator-1", ADMIN);
    expect(await outcome(redeem(code))).toBe("401 session-ended");
  });

  test("is pushed out only by links of the same caller", async () => {
    const [others, oldest, next] = [await newCode(VIEWER), await newCode(ADMIN), await newCode(ADMIN)];
    for (let count = 2; count <= LINKS_PER_CALLER_MAX; count += 1) await newCode(ADMIN);
    const outcomes = await Promise.all([others, oldest, next].map((code) => outcome(redeem(code))));
    expect(outcomes).toEqual(["201", "401 link-invalid", "201"]);
  });

  test("is not made while the member has too many", () => {
    const links = new UnusedSignInLinks();
    const add = (by: string, nowMs: number) =>
      links.add(by, grantOf({ by, scopes: ["viewer"] }, stateOf(), false), nowMs);
    for (let count = 0; count < LINKS_MAX; count += 1) add(`caller-${count}`, 0);
    expect(add("late", 1)).toBe(false);
    expect(add("late", 5 * MINUTE_MS)).toBe(true);
  });

  test("counts as a guess if it is wrong, and a right one still works", async () => {
    const code = await newCode(null);
    for (let count = 0; count < 10; count += 1)
      expect(await outcome(redeem("wrong"))).toBe("401 link-invalid");
    expect(await outcome(redeem("wrong"))).toBe("429 too-many-attempts");
    expect(await outcome(redeem(code))).toBe("201");
  });
});

describe("a ticket", () => {
  test("works on another member, and only in this cluster", async () => {
    const session = await signIn(VIEWER);
    expect(await look(session, otherMember())).toBe("200");
    change({ clusterId: "recovered" as ClusterId });
    expect(await look(session)).toBe("401 token-invalid");
    change({ clusterId: stateOf().clusterId, authority: NEXT_AUTHORITY });
    expect(await look(session)).toBe("401 token-invalid");
  });

  test("is refused with another's content, cut off, or without TLS", async () => {
    const [viewer, operator] = [await signIn(VIEWER), await signIn(OPERATOR)];
    const mixed = operator.ticket.slice(0, -32) + viewer.ticket.slice(-32);
    for (const ticket of [mixed, viewer.ticket.slice(0, -1), "gcm_ticket."])
      expect(await look({ ...viewer, ticket })).toBe("401 token-invalid");
    expect(await outcome(ask("GET /v1/cluster", viewer.ticket, { origin: "in-clear" }))).toEndWith(
      "tls-required",
    );
  });

  test("expires after 15 minutes, and is no guess then", async () => {
    const session = await signIn(VIEWER);
    wait(15 * MINUTE_MS - 1);
    expect(await look(session)).toBe("200");
    wait(1);
    for (let count = 0; count < 30; count += 1) expect(await look(session)).toBe("401 ticket-expired");
    expect(forwarded).toHaveLength(10);
    expect(await outcome(ask("GET /v1/cluster", "gcm_wrong"))).toBe("401 token-invalid");
  });

  test("is renewed without a write, for 12 hours at most", async () => {
    let session = await signIn(OPERATOR);
    const { endsAt } = session;
    fake.commands.length = 0;
    for (let minutes = 10; minutes < 720; minutes += 10) {
      wait(10 * MINUTE_MS);
      session = await renew(session);
    }
    expect(session).toMatchObject({ endsAt, expiresAt: endsAt, by: "operator-1", scope: "operator" });
    expect(fake.commands).toEqual([]);
    wait(10 * MINUTE_MS);
    expect(await look(session)).toBe("401 session-ended");
  });

  test("is needed for the routes of its session", async () => {
    for (const route of ["GET /v1/console/session", "DELETE /v1/console/session"])
      expect(await outcome(ask(route, ADMIN))).toBe("403 ticket-required");
  });

  /** Once more by hand, so that none is opened by mistake. */
  const WRITES: readonly ConsoleWriteRoute[] = [
    "DELETE /v1/console/session",
    "DELETE /v1/pause",
    "DELETE /v1/switchover",
    "POST /v1/backups",
    "POST /v1/members/:name/restart",
    "POST /v1/members/:name/start",
    "POST /v1/members/:name/stop",
    "POST /v1/operations/:id/cancel",
    "POST /v1/operations/:id/pause",
    "POST /v1/operations/:id/resume",
    "POST /v1/pause",
    "POST /v1/restart",
    "POST /v1/switchover",
  ];

  test.each([
    ["operator", WRITES],
    ["viewer", ["DELETE /v1/console/session"]],
  ])(
    "of scope %s opens the reads of its scope and the listed writes, and nothing else",
    async (scope, writes) => {
      expect(CONSOLE_WRITE_ROUTES.toSorted()).toEqual([...WRITES]);
      const { ticket } = await made<SessionDocument>(
        redeem(await newCode(ADMIN, { isReadOnly: scope === "viewer" })),
      );
      const before = fake.state;
      const [opened, expected]: [string[], string[]] = [[], [...writes]];
      for (const { method, path, "x-guacamole-scope": need } of operationsOf(DOCUMENT)) {
        if (need === "none") continue;
        const route = `${method.toUpperCase()} ${path.replaceAll(/\{(\w+)\}/g, ":$1")}`;
        if (route.startsWith("GET ") && ["health", "viewer", scope].includes(need)) expected.push(route);
        fake.state = before;
        fake.commands.length = 0;
        // No member has this name, so nothing waits for one.
        const got = await outcome(ask(route.replaceAll(/:\w+/g, "m9"), ticket));
        if (/^40[13] /.test(got)) expect([route, got.slice(0, 3), fake.commands]).toEqual([route, "403", []]);
        else opened.push(route);
      }
      expect(opened.sort()).toEqual(expected.sort());
    },
  );

  test("is sent to the terminal for the rest, and for a stream of events", async () => {
    const { ticket } = await signIn(ADMIN);
    const stream = ask("GET /v1/events", ticket, { headers: { accept: "text/event-stream" } });
    for (const asked of [stream, ask("POST /v1/failover", ticket), ask("GET /v1/audit", ticket)])
      expect(await (await asked).json()).toMatchObject({
        code: "terminal-only",
        hint: wording("use-command-line-in-terminal"),
      });
  });
});

describe("a session", () => {
  test("ends with its token", async () => {
    const body = { name: "ann", scope: "operator", expiresIn: 600 };
    const { token, id, expiresAt } = await made<{ token: string; id: string; expiresAt: string }>(
      ask("POST /v1/tokens", ADMIN, { body }),
    );
    const [expiring, revoked] = [await signIn(token), await signIn(VIEWER)];
    expect(expiring).toMatchObject({ by: id, name: "ann", expiresAt, endsAt: expiresAt });
    await ask("DELETE /v1/tokens/viewer-1", ADMIN);
    expect([await look(expiring), await look(revoked)]).toEqual(["200", "401 session-ended"]);
    wait(10 * MINUTE_MS);
    expect(await look(expiring)).toBe("401 session-ended");
  });

  test("of an identity provider ends with its token, and with a change of the providers", async () => {
    const issuer = await LocalIssuer.start();
    try {
      const scopes = [{ claim: "groups", value: "dba", scope: "admin" }];
      const trust = async (maxAgeSeconds: number) => {
        const providers = [
          { name: "corp", issuer: issuer.url, audiences: ["guacamole"], scopes, maxAgeSeconds },
        ];
        await made(ask("PUT /v1/access/identity-providers", ADMIN, { body: { providers } }), 200);
      };
      const atSeconds = START_MS / 1000;
      const token = await issuer.sign({ atSeconds, claims: { groups: ["dba"], exp: atSeconds + 300 } });
      await trust(3_600);
      const session = await signIn(token);
      expect(session).toMatchObject({
        scope: "operator",
        endsAt: new Date(START_MS + 300_000).toISOString(),
      });
      expect([session.by.startsWith(`${issuer.url}#`), await look(session)]).toEqual([true, "200"]);
      await trust(120);
      expect(await look(session)).toBe("401 session-ended");
      expect((await signIn(token)).endsAt).toBe(new Date(START_MS + 120_000).toISOString());
      await trust(3_600);
      expect(await look(session)).toBe("401 session-ended");
    } finally {
      await issuer.stop();
    }
  });

  test("of a client certificate ends with it, and when it is blocked", async () => {
    const rules = {
      authorities: "PEM",
      scopes: [{ attribute: "cn", value: "ann", scope: "viewer" }],
    } as const;
    const accept = (blocked: readonly string[]) =>
      change({
        spec: { ...SHORT_SPEC, identity: { providers: [], clientCertificates: { ...rules, blocked } } },
      });
    const attributes = { cn: ["ann"], o: [], ou: [], email: [], dns: [], uri: [], sha256: ["ab"] };
    const notAfterMs = START_MS + 60 * MINUTE_MS;
    const shown = {
      subject: "CN=ann",
      issuer: "CN=CA",
      attributes,
      notBeforeMs: 0,
      notAfterMs,
      isForClients: true,
    };
    accept([]);
    const session = await signIn(null, { shown });
    expect(session).toMatchObject({
      name: "ann",
      scope: "viewer",
      endsAt: new Date(notAfterMs).toISOString(),
    });
    expect(await look(session)).toBe("200");
    accept(["ab"]);
    expect(await look(session)).toBe("401 session-ended");
  });

  test("is signed out on all members, with all its tickets, and alone", async () => {
    const [first, other] = [await signIn(VIEWER), await signIn(VIEWER)];
    wait(1_000);
    expect(await signOut(await renew(first))).toEqual({ isKnownToAll: true });
    expect([await look(first, otherMember()), await look(other)]).toEqual(["401 session-ended", "200"]);
  });

  test("begins without a majority, is signed out on this member, and is in its audit trail", async () => {
    Object.assign(fake, { answer: NO_MAJORITY });
    const session = await renew(await made<SessionDocument>(redeem(await newCode(null))));
    expect(await signOut(session)).toEqual({ isKnownToAll: false });
    const { records } = await made<AuditPageDocument>(ask("GET /v1/audit", ADMIN), 200);
    expect(records).toMatchObject([
      { outcome: "changed", by: "local", address: null, request: "POST /v1/console/links" },
      { outcome: "changed", by: "local", address: "10.0.0.9", request: "POST /v1/console/links/redeem" },
      { outcome: "changed", by: "local", request: "DELETE /v1/console/session (console)" },
    ]);
    expect(forwarded).toEqual(records);
    expect([await look(session), await look(session, otherMember())]).toEqual(["401 session-ended", "200"]);
  });

  test("is not said to be signed out if nothing can remember that", async () => {
    fake.answer = NO_MAJORITY;
    for (let count = 0; count < SIGNED_OUT_PER_CALLER_MAX; count += 1) await signOut(await signIn(ADMIN));
    const { ticket } = await signIn(ADMIN);
    expect(await outcome(ask("DELETE /v1/console/session", ticket))).toBe("409 too-many-sign-outs");
    expect(await signOut(await signIn(VIEWER))).toEqual({ isKnownToAll: false });
  });

  test("ends with all others and all links, when an admin says so", async () => {
    const [session, code] = [await signIn(null, { origin: "local" }), await newCode(null)];
    const behind = fake.state;
    expect(await outcome(ask("DELETE /v1/console/sessions", ADMIN, { on: otherMember() }))).toBe("200");
    expect([await look(session), await outcome(redeem(code))]).toEqual([
      "401 session-ended",
      "401 session-ended",
    ]);
    const later = await signIn(VIEWER);
    expect(await look(later)).toBe("200");
    fake.state = behind;
    expect(await look(later)).toBe("200");
  });

  test("cannot be begun often enough by a viewer to flood the audit trail", async () => {
    for (let count = 0; count < SIGN_INS_PER_HOUR_MAX; count += 1) await signIn(VIEWER);
    expect(await outcome(ask("POST /v1/console/links", VIEWER))).toBe("429 too-many-sign-ins");
    expect(await outcome(ask("POST /v1/console/sessions", VIEWER))).toBe("429 too-many-sign-ins");
    await signIn(`gcm_access-1_${SECRET}`);
    wait(60 * MINUTE_MS);
    await signIn(VIEWER);
  });
});

describe("the audit trail", () => {
  test("has the link, the sign-in, the change and the sign-out, each once and by the caller", async () => {
    const before = fake.state;
    const session = await made<SessionDocument>(redeem(await newCode(OPERATOR)));
    await made(ask("POST /v1/pause", session.ticket, { body: { reason: "disk" } }));
    await signOut(session);
    const entries = fake.commands
      .flatMap((command) => apply(before, command).events)
      .flatMap(({ audit, fields }) => (audit ? [`${fields["by"]} ${audit.address} ${audit.request}`] : []));
    expect(entries).toEqual([
      "operator-1 10.0.0.9 POST /v1/console/links",
      "operator-1 10.0.0.9 POST /v1/console/links/redeem",
      "operator-1 10.0.0.9 POST /v1/pause (console)",
      "operator-1 10.0.0.9 DELETE /v1/console/session (console)",
    ]);
    expect(forwarded).toEqual([]);
  });

  test("has any action that no majority confirms, with its reason", async () => {
    fake.answer = NO_MAJORITY;
    await made(ask("POST /v1/members/m2/reload", OPERATOR, { headers: { "x-reason": "new rules" } }), 200);
    expect((await made<AuditPageDocument>(ask("GET /v1/audit", ADMIN), 200)).records).toMatchObject([
      { outcome: "changed", by: "operator-1", member: "m1", reason: "new rules" },
    ]);
  });

  test("has no code and no ticket, nor have logs, errors and support bundles", async () => {
    const code = await newCode(ADMIN);
    const refused = [
      await redeem(code, otherMember()),
      await redeem(`${code}x`),
      await redeem(code.repeat(20)),
    ];
    const session = await made<SessionDocument>(redeem(code));
    refused.push(await redeem(code), await ask("POST /v1/tokens", session.ticket));
    const errors = await Promise.all(refused.map((answer) => answer.text()));
    const bundled = textWithoutSecrets(`https://m1/console#code=${code} Bearer ${session.ticket}`, []);
    const all = JSON.stringify([errors, logged, forwarded, fake.commands, bundled]);
    expect(forwarded).toHaveLength(refused.length);
    for (const secret of [code.slice(-12), session.ticket.slice(-32)]) expect(all).not.toContain(secret);
  });
});
