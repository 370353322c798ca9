/**
 * The errors of the API. A handler throws an `ApiProblem`, and the client receives it as a problem document
 * (RFC 9457).
 */
import type { Log } from "../../base/log.ts";
import { shortenMessage } from "../../base/shortened.ts";
import type { Protection } from "../../cluster/monitoring/unconfirmed.ts";
import type { ChoiceOrRefusal } from "../../decision/refused.ts";
import type { LossOfferDocument } from "../failover/failover-documents.ts";
import type { ApiPorts, Refusal } from "./ports.ts";
import type { ProblemCode } from "./problem-codes.ts";
import { type RefusedOutcome, refusalText } from "./refusal-sentences.ts";

export interface FieldError {
  readonly field: string;
  readonly message: string;
}

/**
 * The body of an error response, of the type `application/problem+json` (RFC 9457). `code` is stable, so
 * scripts can rely on it.
 */
export interface ProblemDocument {
  readonly type: string;
  readonly title: string;
  readonly status: number;
  readonly code: string;
  readonly detail: string;
  readonly hint?: string;
  /** With status 422, one sentence for each invalid field. The sentences do not contain the field's value. */
  readonly errors?: readonly FieldError[];
  /**
   * The data loss that an operator could accept in order to force the refused failover. `GET /v1/explain`
   * shows the same offer.
   */
  readonly lossOffer?: LossOfferDocument;
  /**
   * With the code `protection-ends`, the data protections that the change would turn off, as `POST
   * /v1/confirmations` names them.
   */
  readonly ends?: readonly Protection[];
  /** Set if an earlier step of the request was carried out, and remains in effect. */
  readonly isPartlyDone?: true;
}

const TITLES: Readonly<Record<number, string>> = {
  400: "The request cannot be read",
  401: "A token is needed",
  403: "This token may not do that",
  404: "Not found",
  405: "Method not allowed",
  408: "The request took too long",
  409: "Refused",
  412: "The condition does not hold",
  413: "The body is too large",
  415: "The body must be JSON",
  422: "The request is not valid",
  429: "Too many attempts",
  500: "Internal error",
  502: "Another member or service failed",
  503: "Not available now",
  504: "The result is unknown",
};

interface ProblemFields extends Omit<ProblemDocument, "type" | "title" | "hint"> {
  readonly code: ProblemCode;
  readonly hint?: string | null;
  readonly headers?: Readonly<Record<string, string>>;
  /**
   * The caller's authenticated identity, for the audit trail and the log. It is not sent to the client.
   */
  readonly by?: string | null;
  /** Details for the audit trail and the log. They are not sent to the client. */
  readonly why?: string | null;
}

/**
 * Any error response of the API. Handlers throw an `ApiProblem`, and the server converts it into a problem
 * document centrally.
 */
export class ApiProblem extends Error {
  override readonly name = "ApiProblem";
  readonly parts: ProblemFields;

  constructor(parts: ProblemFields) {
    super(parts.detail);
    this.parts = parts;
  }

  toDocument(): ProblemDocument {
    const { status, code, detail, hint, errors, lossOffer, ends, isPartlyDone } = this.parts;
    return {
      type: `urn:guacamole:problem:${code}`,
      title: TITLES[status] ?? "Problem",
      status,
      code,
      detail: shortenMessage(detail),
      ...(hint == null ? {} : { hint: shortenMessage(hint) }),
      ...(errors === undefined
        ? {}
        : {
            errors: errors.map(({ field, message }) => ({
              field: shortenMessage(field),
              message: shortenMessage(message),
            })),
          }),
      ...(lossOffer === undefined ? {} : { lossOffer }),
      ...(ends === undefined ? {} : { ends }),
      ...(isPartlyDone === undefined ? {} : { isPartlyDone }),
    };
  }

  toResponse(): Response {
    return new Response(`${JSON.stringify(this.toDocument())}\n`, {
      status: this.parts.status,
      headers: { ...this.parts.headers, "content-type": "application/problem+json" },
    });
  }
}

/**
 * Runs a request that has several steps. `steps` calls `onChange` after it has changed something, and any
 * `ApiProblem` that it throws afterwards gets `isPartlyDone`.
 */
export async function withPartlyDoneFlag<T>(steps: (onChange: () => void) => Promise<T>): Promise<T> {
  let hasChanged = false;
  try {
    return await steps(() => {
      hasChanged = true;
    });
  } catch (error) {
    if (!hasChanged || !(error instanceof ApiProblem)) throw error;
    throw new ApiProblem({ ...error.parts, isPartlyDone: true });
  }
}

/**
 * Returns a 409 problem, which means that the request is valid, but the cluster's state does not allow it.
 */
export function conflict(code: ProblemCode, detail: string, hint: string | null = null): ApiProblem {
  return new ApiProblem({ status: 409, code, detail, hint });
}

export function notFound(code: ProblemCode, detail: string, hint: string | null = null): ApiProblem {
  return new ApiProblem({ status: 404, code, detail, hint });
}

export function lacksScope(detail: string, hint: string | null = null): ApiProblem {
  return new ApiProblem({ status: 403, code: "scope-insufficient", detail, hint });
}

/** Returns a 422 problem without a list of invalid fields. */
export function invalidInput(detail: string, hint: string | null = null): ApiProblem {
  return new ApiProblem({ status: 422, code: "invalid-request", detail, hint });
}

/** Returns a 422 problem for one invalid field. @param outcome a sentence like "Nothing was changed." */
export function invalidField(field: string, message: string, outcome?: string): ApiProblem {
  const detail = `${field}: ${message}${outcome === undefined ? "" : `. ${outcome}`}`;
  return new ApiProblem({ status: 422, code: "invalid-request", detail, errors: [{ field, message }] });
}

export function refusalProblem({ status, code, message, hint }: Refusal): ApiProblem {
  return new ApiProblem({ status, code, detail: message, hint });
}

/** Returns the value of a decision. @throws {ApiProblem} 409 if the decision is a refusal. */
export function requireGranted<Value>(decision: ChoiceOrRefusal<Value>): Value {
  if (decision.ok) return decision.value;
  throw new ApiProblem({ status: 409, ...decision.error });
}

/**
 * Returns the problem for a command that `apply()` refused. The status is 409 with the refusal's stable code,
 * or 500 if the command failed.
 */
export function outcomeProblem(outcome: RefusedOutcome): ApiProblem {
  const { message, hint } = refusalText(outcome);
  const status = outcome.code === "command-failed" ? 500 : 409;
  return new ApiProblem({ status, code: outcome.code, detail: message, hint });
}

function notFormedProblem(bootstrapWait: string | null): ApiProblem {
  return conflict(
    "not-formed",
    "This member belongs to no cluster yet.",
    bootstrapWait !== null
      ? `With init = "auto", this member forms or joins a cluster automatically: ${bootstrapWait}.`
      : "On this host, 'guacamole form' starts a new cluster, and 'guacamole join ADDRESS --token TOKEN' joins an existing one.",
  );
}

/** Returns the problem for a member that belongs to no cluster yet, is still starting, or could not start. */
export function notReadyProblem(
  ports: Pick<ApiPorts, "memberId" | "startFailure" | "bootstrapWait">,
): ApiProblem {
  const failure = ports.startFailure();
  if (failure !== null) return refusalProblem({ ...failure, status: 503 });
  return ports.memberId() === null ? notFormedProblem(ports.bootstrapWait()) : startingProblem();
}

/**
 * Returns the problem for a member that is still starting. The text reveals no cause, so it can also go to a
 * client whose token cannot be checked yet.
 */
export function startingProblem(): ApiProblem {
  return new ApiProblem({
    status: 503,
    code: "starting",
    detail: "This member is starting, and does not know the cluster state yet. Nothing was done.",
    hint: "Try again in a moment, or ask another member.",
  });
}

/** Returns the problem for any request without TLS that is not a health check. */
export function tlsRequired(): ApiProblem {
  return new ApiProblem({
    status: 403,
    code: "tls-required",
    detail: "This port has no TLS, and only answers health checks.",
    hint: "Use the HTTPS port ([api] listen) for everything else. If you sent a token to this port, revoke it: it was not encrypted.",
  });
}

/**
 * Converts a thrown error into an `ApiProblem`. An error of any other type is a bug, so its details go to the
 * log, and the client gets status 500.
 */
export function toProblem(log: Log, error: unknown): ApiProblem {
  if (error instanceof ApiProblem) return error;
  log.error("api.request-failed", {
    error: error instanceof Error ? (error.stack ?? error.message) : String(error),
  });
  return internalErrorProblem();
}

/** Returns the 500 problem for a bug whose details the caller has logged. */
export function internalErrorProblem(): ApiProblem {
  return new ApiProblem({
    status: 500,
    code: "internal-error",
    detail: "Internal error. The member's log has the details.",
  });
}
