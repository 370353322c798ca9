/** When a console session's ticket admits its bearer. `session-routes.test.ts` has the whole way from the link to the sign-out. */

import { describe, expect, test } from "bun:test";
import {
  authorityHashOf,
  createSession,
  type Grant,
  type Session,
  whyGrantEnded,
} from "../../../../src/api/console/session.ts";
import { formatTicket, isTicket, ticketOf } from "../../../../src/api/console/ticket.ts";
import { requireEndpointAllowsTicket, TicketAuthenticator } from "../../../../src/api/console/ticket-gate.ts";
import type { Endpoint } from "../../../../src/api/http/endpoint.ts";
import type { ApiPorts } from "../../../../src/api/http/ports.ts";
import { hashJson } from "../../../../src/base/json-hash.ts";
import { SIGNED_OUT_PER_CALLER_MAX } from "../../../../src/cluster/console/signed-out.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { refusalOf } from "../refusal.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const IDENTITY = { providers: [] };

/** Only those parts of a cluster's state that a ticket depends on. */
const stateOf = (over: object = {}) =>
  ({
    clusterId: "first",
    authority: { certificatePem: "certificate", privateKeyPem: "key" },
    tokens: [{ id: "bob" }, { id: "ann", expiresAtMs: HOUR_MS }],
    spec: { identity: IDENTITY },
    ...over,
  }) as unknown as ClusterState;

const GRANT: Grant = {
  by: "ann",
  name: null,
  scope: "viewer",
  credential: { kind: "token" },
  endsAtMs: null,
  signOutAllCount: 1,
  authority: authorityHashOf(stateOf()),
};
const SESSION = createSession(GRANT, "session", 0);

const ticketFor = (session: Session) => formatTicket(ticketOf(session, 0), stateOf());
const gateOf = (state: ClusterState | null = stateOf(), wallMs = 0) =>
  new TicketAuthenticator({
    consensus: () => (state === null ? null : { state }),
    clock: { wallMs: () => wallMs },
  } as unknown as ApiPorts);

describe("a grant", () => {
  const OF_SOCKET: Grant = { ...GRANT, by: "local", credential: { kind: "socket" } };
  const OF_PROVIDER: Grant = {
    ...GRANT,
    by: "issuer#ann",
    credential: { kind: "identity", settings: hashJson(IDENTITY), generation: 5 },
  };
  const changed = (generation: number, ...sections: string[]) => ({
    specHistory: [
      { generation: 1, changes: [] },
      { generation, changes: sections.map((section) => ({ path: [section] })) },
    ],
  });

  test.each<[string, Grant, object, number]>([
    ["until its token expires", GRANT, {}, HOUR_MS - 1],
    ["until its own end", { ...OF_SOCKET, endsAtMs: 10 }, {}, 9],
    ["if it was given after everybody was signed out", GRANT, { signOutAllCount: 1 }, 0],
    ["of a token, whatever becomes of the providers", GRANT, { spec: {}, ...changed(6, "identity") }, 0],
    ["of a provider, in a spec that was never changed", OF_PROVIDER, {}, 0],
    ["of a provider, after the change that let it in", OF_PROVIDER, changed(5, "identity"), 0],
    ["of a provider, after a change of something else", OF_PROVIDER, changed(6, "hba"), 0],
  ])("is valid %s", (_when, grant, state, wallMs) => {
    expect(whyGrantEnded(grant, stateOf(state), wallMs)).toBeNull();
  });

  test.each<[string, Grant, object, number]>([
    ["signed everybody out", GRANT, { signOutAllCount: 2 }, 0],
    ["token was revoked", GRANT, { tokens: [{ id: "bob" }] }, 0],
    ["token has expired", GRANT, {}, HOUR_MS],
    ["CA was replaced", OF_SOCKET, { authority: { certificatePem: "next" } }, 0],
    ["settings for identity", OF_PROVIDER, { spec: {} }, 0],
    ["settings for identity", OF_PROVIDER, changed(6, "hba", "identity"), 0],
    ["time limit", { ...OF_SOCKET, endsAtMs: 10 }, {}, 10],
  ])("ends: %s", (why, grant, state, wallMs) => {
    expect(whyGrantEnded(grant, stateOf(state), wallMs)).toContain(why);
  });

  test("makes a session of twelve hours at most, and a ticket that ends with it", () => {
    expect(createSession(GRANT, "session", 5).endsAtMs).toBe(12 * HOUR_MS + 5);
    const short = createSession({ ...GRANT, endsAtMs: 10 }, "session", 5);
    expect([short.endsAtMs, ticketOf(short, 5).expiresAtMs]).toEqual([10, 10]);
  });
});

describe("a ticket", () => {
  const TICKET = ticketFor(SESSION);

  test("admits its session's caller for a quarter of an hour", async () => {
    const caller = gateOf(stateOf(), 15 * MINUTE_MS - 1).authenticate(TICKET);
    expect(caller).toStrictEqual({ by: "ann", scopes: ["viewer"], session: SESSION });
    expect(gateOf().authenticate(ticketFor({ ...SESSION, name: "Ann" })).name).toBe("Ann");
    expect((await refusalOf(() => gateOf(stateOf(), 15 * MINUTE_MS).authenticate(TICKET)))?.code).toBe(
      "ticket-expired",
    );
  });

  test("is told from other tokens by its prefix", () => {
    expect([TICKET, "gcm_ann_0123456789abcdef"].map(isTicket)).toEqual([true, false]);
  });

  test.each<[string, string, ClusterState | null]>([
    [
      "with another ticket's signature",
      ticketFor({ ...SESSION, scope: "operator" }).slice(0, -32) + TICKET.slice(-32),
      stateOf(),
    ],
    ["with text before it", `x${TICKET}`, stateOf()],
    ["with text after it", `${TICKET}0`, stateOf()],
    ["in a recovered cluster", TICKET, stateOf({ clusterId: "second" })],
    [
      "under another key",
      TICKET,
      stateOf({ authority: { certificatePem: "certificate", privateKeyPem: "next" } }),
    ],
    ["on a member without a cluster", TICKET, null],
  ])("is invalid %s", async (_what, text, state) => {
    expect((await refusalOf(() => gateOf(state).authenticate(text)))?.code).toBe("token-invalid");
  });

  test.each([
    ["grant has ended", { signOutAllCount: 2 }],
    ["session was signed out on any member", { signedOut: [{ id: "other" }, { id: "session" }] }],
  ])("is refused once its %s", async (_what, state) => {
    expect((await refusalOf(() => gateOf(stateOf(state)).authenticate(TICKET)))?.code).toBe("session-ended");
  });

  test("is refused after a sign-out on this member, also when the list has no room for later ones", async () => {
    const gate = gateOf();
    expect(gate.signOutLocally(SESSION)).toBe(true);
    for (let count = 1; count < SIGNED_OUT_PER_CALLER_MAX; count += 1)
      gate.signOutLocally({ ...SESSION, id: `${count}` });
    const last = { ...SESSION, id: "last" };
    expect(gate.signOutLocally(last)).toBe(false);
    expect((await refusalOf(() => gate.authenticate(TICKET)))?.code).toBe("session-ended");
    expect(gate.authenticate(ticketFor(last)).by).toBe("ann");
  });
});

describe("the console", () => {
  const EVENTS = { route: "GET /v1/events", scope: "viewer", produces: "text/event-stream" };
  const STREAM = { accept: "text/event-stream" };

  test.each<["viewer" | "operator", object, Record<string, string>, string | null]>([
    [
      "viewer",
      { route: "GET /v1/status", scope: "viewer", produces: "application/json" },
      { accept: "application/json" },
      null,
    ],
    ["viewer", EVENTS, {}, null],
    ["viewer", EVENTS, { accept: "application/json" }, null],
    ["viewer", EVENTS, STREAM, "terminal-only"],
    ["viewer", { route: "POST /v1/pause", scope: "operator" }, {}, "scope-insufficient"],
    ["operator", { route: "POST /v1/pause", scope: "operator" }, {}, null],
    ["operator", { route: "POST /v1/failover", scope: "operator" }, {}, "terminal-only"],
    ["operator", { route: "GET /v1/tokens", scope: "admin" }, {}, "terminal-only"],
    // `authorize` decides about these two without the ticket.
    ["viewer", { route: "POST /v1/join", scope: "none" }, {}, null],
    ["viewer", { route: "POST /v1/init", scope: "local" }, {}, null],
  ])("of a %s at %j with %j is refused as %p", async (scope, endpoint, headers, code) => {
    const request = new Request("http://localhost/", { headers });
    const refusal = await refusalOf(() =>
      requireEndpointAllowsTicket({ by: "ann", scopes: [scope] }, endpoint as Endpoint, request),
    );
    expect(refusal?.code ?? (null as string | null)).toBe(code);
  });
});
