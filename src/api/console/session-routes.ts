import { hashJson } from "../../base/json-hash.ts";
import { type ClusterState, memberByName } from "../../cluster/state.ts";
import { type Caller, includesScope, unauthorized } from "../http/access.ts";
import { action, command, read } from "../http/endpoint.ts";
import { toInstant } from "../http/instant.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem, conflict, outcomeProblem } from "../http/problem.ts";
import { readSnapshot, requireMemberNamed } from "../http/read-snapshot.ts";
import { EmptyRequestSchema } from "../http/schema.ts";
import {
  formatSignInCode,
  issuerOfCode,
  LINK_LIFETIME_MS,
  LINKS_MAX,
  UnusedSignInLinks,
} from "./open-links.ts";
import { authorityHashOf, createSession, type Grant, type Session, whyGrantEnded } from "./session.ts";
import {
  LinkRequestSchema,
  LinkSchema,
  RedeemRequestSchema,
  type SessionDocument,
  SessionSchema,
  SignOutSchema,
} from "./session-documents.ts";
import { formatTicket, ticketOf } from "./ticket.ts";
import { SIGN_IN_HINT, type TicketAuthenticator } from "./ticket-gate.ts";

export const SIGN_INS_PER_HOUR_MAX = 60;
const HOUR_MS = 3_600_000;

/**
 * The routes for signing in to the console and out of it. Only signing everybody out needs a Raft majority.
 */
export function sessionRoutes(tickets: TicketAuthenticator) {
  const links = new UnusedSignInLinks();
  const limit = new SignInLimit();
  /**
   * Returns the rights for a new link or session.
   * @throws {ApiProblem} 429 if a caller without the scope `operator` has exceeded the hourly limit.
   */
  function grantFor(caller: Caller, ports: ApiPorts, isReadOnly: boolean): Grant {
    const waitMs = includesScope(caller.scopes, "operator")
      ? null
      : limit.count(caller.by, ports.clock.nowMs());
    if (waitMs !== null) throw tooManySignIns(waitMs);
    return grantOf(caller, readSnapshot(ports).state, isReadOnly);
  }
  return [
    action("POST /v1/console/links", {
      scope: "viewer",
      group: "console",
      summary: "Create a link that signs in to the console",
      description: "It works once, for five minutes, and only on this member.",
      body: LinkRequestSchema,
      answers: { 201: LinkSchema },
      takesKey: false,
      async run({ ports, caller, body }) {
        const { state } = readSnapshot(ports);
        const { name, apiAddress } = requireMemberNamed(state, ports.name);
        const grant = requireValidGrant(grantFor(caller, ports, body.isReadOnly === true), ports);
        const code = formatSignInCode(name, ports.newSecret());
        if (!links.add(code, grant, ports.clock.nowMs())) throw tooManyLinks();
        const untilMs = Math.min(
          ports.clock.wallMs() + LINK_LIFETIME_MS,
          grant.endsAtMs ?? Number.POSITIVE_INFINITY,
        );
        const url = `https://${apiAddress}/console#code=${code}`;
        return { url, member: name, scope: grant.scope, expiresAt: toInstant(untilMs) };
      },
    }),
    action("POST /v1/console/links/redeem", {
      scope: "none",
      group: "console",
      summary: "Sign in to the console with the code of a link",
      body: RedeemRequestSchema,
      answers: { 201: SessionSchema },
      takesKey: false,
      async run({ ports, caller, body }, _commit, record) {
        const { state } = readSnapshot(ports);
        const grant = links.take(body.code, ports.clock.nowMs());
        if (grant === null) throw unknownLinkError(body.code, state, ports.name);
        const session = signIn(grant, ports);
        const { by, name } = session;
        await record({ by, asked: { ...caller.asked, ...(name === null ? {} : { callerName: name }) } });
        return describeSession(session, ports);
      },
    }),
    action("POST /v1/console/sessions", {
      scope: "viewer",
      group: "console",
      summary: "Sign in to the console with a token",
      description:
        "A session lasts at most 12 hours, and no longer than the token. Its tickets are short-lived tokens. They permit the reads of its scope, and a few writes: switchover, pause, restart, stop and start, backup, and pausing, resuming or cancelling an operation.",
      body: EmptyRequestSchema,
      answers: { 201: SessionSchema },
      takesKey: false,
      run: async ({ ports, caller }) => describeSession(signIn(grantFor(caller, ports, false), ports), ports),
    }),
    read("GET /v1/console/session", {
      scope: "viewer",
      group: "console",
      summary: "Show a ticket's session, and issue a new ticket",
      description: "Send the session's ticket as the token. A ticket lasts 15 minutes.",
      answers: { 200: SessionSchema },
      show: ({ ports, caller }) => describeSession(sessionOf(caller), ports),
    }),
    action("DELETE /v1/console/session", {
      scope: "viewer",
      group: "console",
      summary: "Sign out of a ticket's session",
      description: "Send the session's ticket as the token. Without a majority, it ends only on this member.",
      answers: { 200: SignOutSchema },
      takesKey: false,
      async run({ caller }, _commit, record) {
        const session = sessionOf(caller);
        const change = { kind: "sign-out", sessionId: session.id, endsAtMs: session.endsAtMs } as const;
        const isKnownToAll = await record(caller, change, () => {
          if (!tickets.signOutLocally(session))
            throw outcomeProblem({ ok: false, code: "too-many-sign-outs" });
        });
        return { isKnownToAll };
      },
    }),
    command("DELETE /v1/console/sessions", {
      scope: "admin",
      group: "console",
      summary: "End all sessions and links of the console",
      description: "This includes those that were created over a Unix socket, which have no token to revoke.",
      answers: { 200: SignOutSchema },
      change: () => ({ kind: "sign-out-all" }),
      show: () => ({ isKnownToAll: true }),
    }),
  ];
}

function signIn(grant: Grant, ports: ApiPorts): Session {
  return createSession(requireValidGrant(grant, ports), ports.newId(), ports.clock.wallMs());
}

/**
 * Returns the grant if it is still valid.
 * @throws {ApiProblem} 401 if the credential behind the grant is no longer valid.
 */
function requireValidGrant(grant: Grant, ports: ApiPorts): Grant {
  const why = whyGrantEnded(grant, readSnapshot(ports).state, ports.clock.wallMs());
  if (why === null) return grant;
  throw unauthorized("session-ended", `The session cannot begin: ${why}.`, SIGN_IN_HINT);
}

/** Describes a session, and issues a new ticket for it. */
function describeSession(session: Session, ports: ApiPorts): SessionDocument {
  const { by, name, scope, endsAtMs } = session;
  const ticket = ticketOf(session, ports.clock.wallMs());
  return {
    ticket: formatTicket(ticket, readSnapshot(ports).state),
    expiresAt: toInstant(ticket.expiresAtMs),
    endsAt: toInstant(endsAtMs),
    by,
    name,
    scope,
  };
}

/** Returns the caller's console session. @throws {ApiProblem} 403 if the request has no ticket. */
function sessionOf({ session }: Caller): Session {
  if (session !== undefined) return session;
  throw new ApiProblem({
    status: 403,
    code: "ticket-required",
    detail: "This request needs the ticket of a console session, and has none.",
    hint: "'POST /v1/console/sessions' gives one for a token. Send it over TLS, not over the Unix socket.",
  });
}

/**
 * Returns the error for a code that this member does not know. The message quotes nothing from the code
 * except the name of an existing member.
 */
function unknownLinkError(code: string, state: ClusterState, selfName: string): ApiProblem {
  const issuer = memberByName(state, issuerOfCode(code) ?? selfName);
  if (issuer === undefined || issuer.name === selfName) {
    const detail =
      "This link does not work: it was used before, is older than five minutes, or is incomplete.";
    return unauthorized("link-invalid", detail, SIGN_IN_HINT);
  }
  return unauthorized(
    "link-invalid",
    `This link works only on ${issuer.name}, and this is ${selfName}.`,
    `Open it at the address of ${issuer.name}, or run 'guacamole console' on ${selfName}.`,
  );
}

function tooManySignIns(waitMs: number): ApiProblem {
  return new ApiProblem({
    status: 429,
    code: "too-many-sign-ins",
    detail: `Without the scope 'operator', a caller gets ${SIGN_INS_PER_HOUR_MAX} links and sessions an hour from a member.`,
    hint: `Use another token or another member, or wait for ${Math.ceil(waitMs / 60_000)} min.`,
    headers: { "retry-after": String(Math.ceil(waitMs / 1000)) },
  });
}

function tooManyLinks(): ApiProblem {
  return conflict(
    "too-many-links",
    `This member has ${LINKS_MAX} links that nobody has used.`,
    "They expire within five minutes. Until then, ask another member, or paste a token into the console.",
  );
}

/**
 * Returns the rights that a caller passes on to a console session: the caller's own rights, but never more
 * than those of `operator`.
 */
export function grantOf(caller: Caller, state: ClusterState, isReadOnly: boolean): Grant {
  const { by, scopes, name = null, vouched } = caller;
  const scope = !isReadOnly && includesScope(scopes, "operator") ? "operator" : "viewer";
  const rights = {
    by,
    name,
    scope,
    signOutAllCount: state.signOutAllCount ?? 0,
    authority: authorityHashOf(state),
  } as const;
  if (vouched !== undefined) {
    const settings = hashJson(vouched.settings ?? null);
    return {
      ...rights,
      credential: { kind: "identity", settings, generation: state.generation },
      endsAtMs: vouched.endsAtMs,
    };
  }
  if (by === "local") return { ...rights, credential: { kind: "socket" }, endsAtMs: null };
  const token = state.tokens.find(({ id }) => id === by);
  return {
    ...rights,
    name: token?.name ?? null,
    credential: { kind: "token" },
    endsAtMs: token?.expiresAtMs ?? null,
  };
}

/**
 * Limits the links and sign-ins of callers who could otherwise write nothing to the audit trail. The trail
 * has a maximum size, so without this limit they could push out its older entries.
 */
class SignInLimit {
  /** The current one-hour window of each caller, oldest first. */
  readonly #windows = new Map<string, { count: number; readonly untilMs: number }>();

  /**
   * Counts one more link or sign-in. Times are from the monotonic clock.
   * @returns how long the caller has to wait, or null if the caller is within the limit.
   */
  count(by: string, nowMs: number): number | null {
    for (const [each, { untilMs }] of this.#windows) {
      if (nowMs < untilMs) break;
      this.#windows.delete(each);
    }
    const hourWindow = this.#windows.get(by) ?? { count: 0, untilMs: nowMs + HOUR_MS };
    this.#windows.set(by, hourWindow);
    hourWindow.count += 1;
    return hourWindow.count > SIGN_INS_PER_HOUR_MAX ? hourWindow.untilMs - nowMs : null;
  }
}
