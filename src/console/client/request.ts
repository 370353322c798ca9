/**
 * Sends requests to the member that served the page. Their types are derived from the endpoints'
 * declarations.
 */
import type { ConsoleWriteRoute } from "../../api/console/console-writes.ts";
import type { ProblemDocument } from "../../api/http/problem.ts";
import type { Contracts } from "../../api/server/endpoints.ts";
import {
  type AnyRequestInputs,
  pathWithQueryOf,
  type RequestInputs,
} from "../../api/server/typed-request.ts";
import { parseJson } from "../../base/nesting.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { updateClockSkew } from "./clock.ts";

type SignInRoute = "POST /v1/console/sessions" | "POST /v1/console/links/redeem";

/**
 * The routes that the console may call with a ticket (the bearer token of a console session), and those that
 * issue a ticket.
 */
export type Route = Extract<keyof Contracts, `GET ${string}` | ConsoleWriteRoute | SignInRoute>;

export type Answer<R extends Route> = Contracts[R]["answer"];
export type RouteArguments<R extends Route> = R extends Route ? RequestInputs<Contracts[R]> : never;

/** Why a request has failed. */
export interface RequestFailure {
  /**
   * The member's problem document. Null if no answer came from the member itself, in which case a write may
   * still have been made.
   */
  readonly problem: ProblemDocument | null;
  readonly text: string;
}

export interface RequestOptions {
  readonly bearer?: string | undefined;
  /** The Idempotency-Key of a write. */
  readonly key?: string;
  readonly deadlineMs?: number;
}

/** The default deadline is long because some reads ask every host, and wait for a host that hangs. */
const DEADLINE_MS = 30_000;

/** Sends one request. It never rejects: a failure is returned as an error value. */
export async function request<R extends Route>(
  route: R,
  parts: RouteArguments<R>,
  { bearer, key, deadlineMs = DEADLINE_MS }: RequestOptions,
): Promise<Result<Answer<R>, RequestFailure>> {
  const [method = "", path = ""] = route.split(" ");
  const untypedParts = parts as AnyRequestInputs;
  const headers = {
    ...(bearer === undefined ? {} : { authorization: `Bearer ${bearer}` }),
    ...(key === undefined ? {} : { "idempotency-key": key }),
    ...(method === "POST" ? { "content-type": "application/json" } : {}),
  };
  const body = method === "POST" ? JSON.stringify(untypedParts.body ?? {}) : null;
  const signal = AbortSignal.timeout(deadlineMs);
  try {
    const response = await fetch(pathWithQueryOf(path, untypedParts), { method, headers, body, signal });
    const text = await response.text();
    const type = response.headers.get("content-type") ?? "";
    if (type.startsWith("application/problem+json")) {
      const problem = parseJson(text) as ProblemDocument;
      return err({ problem, text: problem.detail });
    }
    // This response comes from a proxy, or from the supervisor answering in place of its member.
    if (!response.ok || !type.startsWith("application/json"))
      return err({
        problem: null,
        text: `Something other than the member has answered (HTTP ${response.status}).`,
      });
    updateClockSkew(response.headers.get("date"));
    return ok(parseJson(text) as Answer<R>);
  } catch {
    // Browsers do not reveal to a page why a connection has failed.
    const text = signal.aborted ? "The member has not answered in time." : "The member cannot be reached.";
    return err({ problem: null, text });
  }
}
