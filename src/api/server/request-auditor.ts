/**
 * Audits API requests. It records refusals and reads of secrets, logs changes, and rate-limits clients that
 * send invalid tokens.
 */

import { parseJson } from "../../base/nesting.ts";
import { parseRequestUrl } from "../../base/request-url.ts";
import { describeLocalAuditEntry } from "../history/describe-audit.ts";
import { LocalAuditEntries, type LocalAuditEntry } from "../history/remembered-attempts.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem, type ProblemDocument } from "../http/problem.ts";
import type { Author } from "../http/submit.ts";
import { AuthFailureLimiter, withoutIpv4MappedPrefix } from "./failed-authentication.ts";

const REQUEST_CHARACTERS_MAX = 200;

/** The limits on the number and the length of the field names that are recorded for a request. */
const FIELD_NAMES_MAX = 20;
const NAME_CHARACTERS_MAX = 100;

/** What is known about a request while it is being answered, for the audit trail. */
export class AuditedRequest {
  readonly target: URL;
  /**
   * The method and the path, without the query. If the request has a console ticket, `(console)` is appended.
   */
  request: string;
  readonly isWrite: boolean;
  /** Whether the response contains a secret, so that the read is recorded. See `Endpoint.isSecret`. */
  isSecret = false;
  /**
   * Whether the endpoint checks its own credential. Such requests arrive every second, so only authentication
   * failures are recorded. See `Endpoint.authenticate`.
   */
  isRoutine = false;
  /** The caller's identity, as in `Caller.by`. Null if the caller is not authenticated yet, or is unknown. */
  by: string | null = null;
  /**
   * The caller's name from the identity provider. If null, the token's name is used, if the token has one.
   */
  byName: string | null = null;
  /** Details of a refusal that are recorded, but not sent to the client. Null if there are none. */
  why: string | null = null;
  /** The parsed body. Null if the request has no body, or if the body was not read. */
  body: object | null = null;
  readonly #addressOf: () => string | null;
  #address: string | null | undefined = undefined;

  constructor({ method, url }: Request, addressOf: () => string | null) {
    this.target = parseRequestUrl(url);
    this.request = `${method} ${this.target.pathname}`.slice(0, REQUEST_CHARACTERS_MAX);
    this.isWrite = method !== "GET" && method !== "HEAD" && method !== "OPTIONS";
    this.#addressOf = addressOf;
  }

  /**
   * The query's flags that are set, such as `drop` and `dryRun`, which change what a request does. Other
   * parameters are left out, because they may be secrets.
   */
  get flags(): string {
    return ["drop", "dryRun"].filter((name) => this.target.searchParams.get(name) === "true").join(" ");
  }

  get address(): string | null {
    return this.captureAddress();
  }

  /**
   * Reads the client's address, and caches it. That costs half as much as answering a simple read request, so
   * it is not done for every request. It must happen before the first `await`, because a closed connection
   * has no address.
   */
  captureAddress(): string | null {
    if (this.#address === undefined) {
      const address = this.#addressOf();
      this.#address = address === null ? null : withoutIpv4MappedPrefix(address);
    }
    return this.#address;
  }
}

/** The fields of an attempt that are recorded. */
type RecordedAttempt = Pick<
  AuditedRequest,
  "address" | "request" | "isWrite" | "by" | "byName" | "why" | "body"
> & { readonly flags?: string };

const REFUSED_EVENT = "audit.refused";
/** The text that is recorded in place of a request if the connection failed before it sent one. */
const HANDSHAKE = "TLS handshake";
/** The codes of refusals that are not recorded, because the request was for a route that does not exist. */
const UNKNOWN_ROUTE_CODES: ReadonlySet<string> = new Set(["path-unknown", "method-not-allowed"]);
/**
 * The codes of refusals that are counted as an attempt to guess a token. A request without a token is not
 * counted.
 */
const TOKEN_GUESS_CODES: ReadonlySet<string> = new Set([
  "token-invalid",
  "token-expired",
  "join-token-unknown",
  "link-invalid",
]);
/**
 * The codes for a genuine console ticket that is no longer valid. Such a ticket is not a guess, but a
 * forgotten browser tab may send it repeatedly.
 */
const STALE_TICKET_CODES: ReadonlySet<string> = new Set(["ticket-expired", "session-ended"]);

/**
 * Inspects every response before it is sent. It records refusals, logs changes, and answers 429 for a while
 * after several invalid tokens from one address. Valid tokens still work from such an address, because
 * several clients may share it.
 */
export class RequestAuditor {
  readonly #ports: ApiPorts;
  readonly #invalidTokens = new AuthFailureLimiter();
  readonly #anonymousRefusals = new AuthFailureLimiter();
  readonly localAuditTrail = new LocalAuditEntries();

  constructor(ports: ApiPorts) {
    this.#ports = ports;
  }

  /**
   * Audits a request and its response. Returns the response to send, which is `answer`, or 429 after too many
   * attempts.
   */
  async audit(attempt: AuditedRequest, answer: Response): Promise<Response> {
    const { status } = answer;
    if (status < 400) {
      if (attempt.isWrite && !attempt.isRoutine) this.#log("audit.change", attempt, status, null);
      else if (attempt.isSecret) this.#recordAndLog("audit.read", attempt, status, null);
      return answer;
    }
    if ((!attempt.isWrite || attempt.isRoutine) && status !== 401 && status !== 403) return answer;
    const code = await codeOf(answer);
    if (code === null || UNKNOWN_ROUTE_CODES.has(code)) return answer;
    const limited = this.#countTokenGuess(attempt, code);
    const by = STALE_TICKET_CODES.has(code) ? null : attempt.by;
    if (limited === null && this.#isWorthRecording({ by, address: attempt.address }))
      this.#recordAndLog(REFUSED_EVENT, attempt, status, code);
    // The rate limit is recorded only once per address and minute, so that the attempts cannot fill the audit
    // trail and the log.
    if (limited?.isFirst === true) this.#recordAndLog(REFUSED_EVENT, attempt, 429, "too-many-attempts");
    return limited === null ? answer : tooManyAttempts(limited.retryAfterMs).toResponse();
  }

  /**
   * Records a connection whose client certificate was rejected. The records are limited per address, as for
   * other unauthenticated clients.
   */
  recordRejectedConnection(from: string, why: () => string): void {
    const address = withoutIpv4MappedPrefix(from);
    const attempt = {
      address,
      request: HANDSHAKE,
      isWrite: false,
      by: null,
      byName: null,
      why: null,
      body: null,
    };
    if (this.#isWorthRecording(attempt))
      this.#recordAndLog(REFUSED_EVENT, { ...attempt, why: why() }, null, "certificate-invalid");
  }

  /**
   * Records a change in this member's own audit trail, because its audit entry was not committed to the Raft
   * log. See `Call.onUncommitted`.
   */
  recordUncommitted({ by, asked }: Author, cause: string): void {
    const { address, request, reason, callerName = null } = asked;
    const byName = this.#nameOf({ by, byName: callerName });
    const why = `recorded on ${this.#ports.name}: ${cause}`;
    const change = { reason: reason ?? null };
    this.#record({ by, byName, address, request, named: [], status: null, code: null, why, change });
    this.#ports.log.warn("audit.not-recorded", { request, by, byName, address, why: cause });
  }

  #countTokenGuess({ address }: AuditedRequest, code: string) {
    if (address === null || !TOKEN_GUESS_CODES.has(code)) return null;
    return this.#invalidTokens.record(address, this.#ports.clock.nowMs());
  }

  /**
   * Decides whether a refusal is recorded. For unauthenticated clients, only the first few refusals per
   * address and minute are, because a scanner causes very many.
   */
  #isWorthRecording({ by, address }: Pick<RecordedAttempt, "by" | "address">): boolean {
    if (by !== null || address === null) return true;
    return this.#anonymousRefusals.record(address, this.#ports.clock.nowMs()) === null;
  }

  #recordAndLog(event: string, attempt: RecordedAttempt, status: number | null, code: string | null): void {
    const { address, request, by, why, body } = attempt;
    const named = code === null ? [] : fieldPathsIn(body);
    this.#record({ by, byName: this.#nameOf(attempt), address, request, named, status, code, why });
    this.#log(event, attempt, status, code);
  }

  #record(record: Omit<LocalAuditEntry, "id" | "atMs">): void {
    const remembered = this.localAuditTrail.add({ ...record, atMs: this.#ports.clock.wallMs() });
    this.#ports.onAttempt?.(describeLocalAuditEntry(remembered, this.#ports.name));
  }

  #log(event: string, attempt: RecordedAttempt, status: number | null, code: string | null): void {
    const { address, request, flags = "", by, why } = attempt;
    const fields = {
      by,
      byName: this.#nameOf(attempt),
      address,
      request,
      ...(flags === "" ? {} : { flags }),
      status,
      code,
    };
    this.#ports.log.info(event, why === null ? fields : { ...fields, why });
  }

  #nameOf({ by, byName }: Pick<RecordedAttempt, "by" | "byName">): string | null {
    return this.#ports.consensus()?.state.tokens.find(({ id }) => id === by)?.name ?? byName;
  }
}

async function codeOf(answer: Response): Promise<string | null> {
  if (answer.headers.get("content-type") !== "application/problem+json") return null;
  const { code } = parseJson(await answer.clone().text()) as ProblemDocument;
  return code;
}

function tooManyAttempts(retryAfterMs: number): ApiProblem {
  const seconds = Math.ceil(retryAfterMs / 1000);
  return new ApiProblem({
    status: 429,
    code: "too-many-attempts",
    detail: "Too many requests with a wrong token came from this address; a valid token still works.",
    hint: `Correct the token, or wait for ${seconds} s.`,
    headers: { "retry-after": String(seconds) },
  });
}

/** Returns the paths of the fields in a body. The values are left out, because they may be secrets. */
function fieldPathsIn(body: object | null): readonly string[] {
  const names = pathsIn(body, "").take(FIELD_NAMES_MAX).toArray();
  return names.map((name) => name.slice(0, NAME_CHARACTERS_MAX));
}

function* pathsIn(value: unknown, path: string): Generator<string> {
  let isLeaf = true;
  for (const [inner, each] of childrenOf(value, path)) {
    isLeaf = false;
    yield* pathsIn(each, inner);
  }
  if (isLeaf && path !== "") yield path;
}

/**
 * Yields the items of an array or the fields of an object with their paths. They are yielded one at a time,
 * because only the first few of possibly millions are needed.
 */
function* childrenOf(value: unknown, path: string): Generator<readonly [string, unknown]> {
  if (Array.isArray(value)) for (const [index, each] of value.entries()) yield [`${path}[${index}]`, each];
  else if (typeof value === "object" && value !== null)
    for (const name of Object.keys(value))
      yield [path === "" ? name : `${path}.${name}`, Reflect.get(value, name)];
}
