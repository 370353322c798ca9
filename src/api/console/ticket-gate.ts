import { type SignedOutSession, withSignedOut } from "../../cluster/console/signed-out.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { type Caller, includesScope, unauthorized } from "../http/access.ts";
import type { Endpoint } from "../http/endpoint.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem } from "../http/problem.ts";
import { CONSOLE_WRITE_ROUTES } from "./console-writes.ts";
import { type Session, whyGrantEnded } from "./session.ts";
import { parseTicket } from "./ticket.ts";

export const SIGN_IN_HINT = "Run 'guacamole console' for a new link.";

const WRITES: ReadonlySet<string> = new Set(CONSOLE_WRITE_ROUTES);

/** Authenticates callers by their console ticket, using only this member's copy of the cluster state. */
export class TicketAuthenticator {
  readonly #ports: ApiPorts;
  /** The sign-outs that this member has received, but that are not known to be committed to the Raft log. */
  #localSignOuts: readonly SignedOutSession[] = [];

  constructor(ports: ApiPorts) {
    this.#ports = ports;
  }

  /**
   * Returns the caller that a ticket belongs to.
   * @throws {ApiProblem} 401 if the ticket is not genuine, has expired, or belongs to a session that has
   * ended.
   */
  authenticate(text: string): Caller {
    const state = this.#ports.consensus()?.state;
    const ticket = state === undefined ? null : parseTicket(text, state);
    if (state === undefined || ticket === null)
      throw unauthorized(
        "token-invalid",
        "The ticket is not valid here. A new CA or a recovery of the cluster ends all sessions.",
        SIGN_IN_HINT,
      );
    const { session, expiresAtMs } = ticket;
    const { by, name, scope } = session;
    const wallMs = this.#ports.clock.wallMs();
    const why = this.#isSignedOut(session, state)
      ? "it was signed out"
      : whyGrantEnded(session, state, wallMs);
    if (why !== null)
      throw unauthorized("session-ended", `The session has ended: ${why}.`, SIGN_IN_HINT, by, why);
    if (wallMs >= expiresAtMs)
      throw unauthorized(
        "ticket-expired",
        "The ticket has expired: it was not renewed in time.",
        SIGN_IN_HINT,
        by,
      );
    return { by, scopes: [scope], session, ...(name === null ? {} : { name }) };
  }

  /**
   * Makes this member refuse the session's tickets.
   * @returns false if the local list of sign-outs is full.
   */
  signOutLocally({ id, by, endsAtMs }: Session): boolean {
    const list = withSignedOut(this.#localSignOuts, { id, by, endsAtMs }, this.#ports.clock.wallMs());
    this.#localSignOuts = list ?? this.#localSignOuts;
    return list !== null;
  }

  #isSignedOut({ id }: Session, { signedOut = [] }: ClusterState): boolean {
    return [signedOut, this.#localSignOuts].some((list) => list.some((each) => each.id === id));
  }
}

/**
 * Checks that a caller with a console ticket may use the endpoint.
 * @throws {ApiProblem} 403 if the endpoint is not open to tickets, or the session's scope is too low.
 */
export function requireEndpointAllowsTicket(
  { by, scopes }: Caller,
  endpoint: Endpoint,
  { headers }: Request,
): void {
  const { route, scope: requiredScope, produces } = endpoint;
  if (requiredScope === "none" || requiredScope === "local") return;
  // Event streams are refused, because a stream cannot renew its ticket. The console polls instead.
  const isStream = produces === "text/event-stream" && headers.get("accept")?.includes(produces) === true;
  const isListed = route.startsWith("GET ") ? !isStream : WRITES.has(route);
  if (!isListed || !includesScope(["operator"], requiredScope)) {
    throw new ApiProblem({
      status: 403,
      code: "terminal-only",
      detail: "The console may not do this. Nothing was changed.",
      hint: "Use the command line in a terminal.",
      by,
    });
  }
  if (includesScope(scopes, requiredScope)) return;
  throw new ApiProblem({
    status: 403,
    code: "scope-insufficient",
    detail: "This session of the console may only read. Nothing was changed.",
    hint: `Use the command line in a terminal, or sign in with the scope '${requiredScope}' and without --read-only.`,
    by,
  });
}
