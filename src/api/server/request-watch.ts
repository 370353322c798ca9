import { parseJson } from "../../base/nesting.ts";
import { describeAttempt } from "../history/describe-audit.ts";
import { type RememberedAttempt, RememberedAttempts } from "../history/remembered-attempts.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem, type ProblemDocument } from "../http/problem.ts";
import type { Author } from "../http/submit.ts";
import { FailedAuthentication, plainAddress } from "./failed-authentication.ts";

const REQUEST_CHARACTERS_MAX = 200;

/** The limits of what is recorded of a request. */
const NAMES_MAX = 20;
const NAME_CHARACTERS_MAX = 100;

/** A request while it is answered. */
export class Attempt {
  readonly target: URL;
  /** Method and path, without the query. With a ticket, `(console)` follows. */
  request: string;
  readonly isWrite: boolean;
  /** See `Endpoint.isSecret`. */
  isSecret = false;
  /** See `Endpoint.authenticate`. */
  isRoutine = false;
  /** See `Caller.by`. Null: not known yet, or unknown. */
  by: string | null = null;
  /** The name from the identity provider. Null: use the token's name, if it has one. */
  byName: string | null = null;
  /** Details that the client does not get. Null: none. */
  why: string | null = null;
  /** Null: there is none, or it was not read. */
  body: object | null = null;
  readonly #addressOf: () => string | null;
  #address: string | null | undefined = undefined;

  constructor({ method, url }: Request, addressOf: () => string | null) {
    this.target = targetOf(url);
    this.request = `${method} ${this.target.pathname}`.slice(0, REQUEST_CHARACTERS_MAX);
    this.isWrite = method !== "GET" && method !== "HEAD" && method !== "OPTIONS";
    this.#addressOf = addressOf;
  }

  get address(): string | null {
    return this.learnAddress();
  }

  /**
   * Reads the client's address, once. That costs half as much as a simple read, so not every request does it. It has
   * to happen before the first wait: a closed connection has no address.
   */
  learnAddress(): string | null {
    if (this.#address === undefined) {
      const address = this.#addressOf();
      this.#address = address === null ? null : plainAddress(address);
    }
    return this.#address;
  }
}

/** The recorded part of an attempt. */
type Recorded = Pick<Attempt, "address" | "request" | "isWrite" | "by" | "byName" | "why" | "body">;

const REFUSED = "audit.refused";
/** Recorded instead of a request if the connection failed earlier. */
const HANDSHAKE = "TLS handshake";
/** Refusals that are not recorded: the request was for nothing that exists here. */
const MEANT_FOR_NOBODY: ReadonlySet<string> = new Set(["path-unknown", "method-not-allowed"]);
/** Refusals that count as a guess. A request without a token is none. */
const GUESSES: ReadonlySet<string> = new Set([
  "token-invalid",
  "token-expired",
  "join-token-unknown",
  "link-invalid",
]);
/** A genuine ticket that no longer works. It is no guess, but a forgotten tab may send it again and again. */
const STALE_TICKETS: ReadonlySet<string> = new Set(["ticket-expired", "session-ended"]);

/**
 * Sees every answer before it is sent. Records refusals, logs changes, and refuses clients for a while after several
 * wrong tokens. Valid tokens still work from such an address, because several clients may share it.
 */
export class RequestWatch {
  readonly #ports: ApiPorts;
  readonly #failed = new FailedAuthentication();
  readonly #unknown = new FailedAuthentication();
  readonly remembered = new RememberedAttempts();

  constructor(ports: ApiPorts) {
    this.#ports = ports;
  }

  /** Returns the answer to send: `answer`, or 429 after too many attempts. */
  async see(attempt: Attempt, answer: Response): Promise<Response> {
    const { status } = answer;
    if (status < 400) {
      if (attempt.isWrite && !attempt.isRoutine) this.#log("audit.change", attempt, status, null);
      else if (attempt.isSecret) this.#remember("audit.read", attempt, status, null);
      return answer;
    }
    if ((!attempt.isWrite || attempt.isRoutine) && status !== 401 && status !== 403) return answer;
    const code = await codeOf(answer);
    if (code === null || MEANT_FOR_NOBODY.has(code)) return answer;
    const limited = this.#limit(attempt, code);
    const by = STALE_TICKETS.has(code) ? null : attempt.by;
    if (limited === null && this.#isWorthRecording({ by, address: attempt.address }))
      this.#remember(REFUSED, attempt, status, code);
    // Recorded once per address and minute, so that the attempts cannot fill the trail and the log.
    if (limited?.isFirst === true) this.#remember(REFUSED, attempt, 429, "too-many-attempts");
    return limited === null ? answer : tooManyAttempts(limited.retryAfterMs).toResponse();
  }

  /** See `Api.turnedAway`. Limited by address, like other unknown clients. */
  turnedAway(from: string, why: () => string): void {
    const address = plainAddress(from);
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
      this.#remember(REFUSED, { ...attempt, why: why() }, null, "certificate-invalid");
  }

  /** See `Call.onUncommitted`. */
  uncommitted({ by, asked }: Author, cause: string): void {
    const { address, request, reason, callerName = null } = asked;
    const byName = this.#nameOf({ by, byName: callerName });
    const why = `recorded on ${this.#ports.name}: ${cause}`;
    const change = { reason: reason ?? null };
    this.#keep({ by, byName, address, request, named: [], status: null, code: null, why, change });
    this.#ports.log.warn("audit.not-recorded", { request, by, byName, address, why: cause });
  }

  #limit({ address }: Attempt, code: string) {
    if (address === null || !GUESSES.has(code)) return null;
    return this.#failed.note(address, this.#ports.clock.nowMs());
  }

  /** Of unknown clients only the first few refusals per address: a scanner tries everything. */
  #isWorthRecording({ by, address }: Pick<Recorded, "by" | "address">): boolean {
    if (by !== null || address === null) return true;
    return this.#unknown.note(address, this.#ports.clock.nowMs()) === null;
  }

  #remember(event: string, attempt: Recorded, status: number | null, code: string | null): void {
    const { address, request, by, why, body } = attempt;
    const named = code === null ? [] : namedIn(body);
    this.#keep({ by, byName: this.#nameOf(attempt), address, request, named, status, code, why });
    this.#log(event, attempt, status, code);
  }

  #keep(record: Omit<RememberedAttempt, "id" | "atMs">): void {
    const remembered = this.remembered.add({ ...record, atMs: this.#ports.clock.wallMs() });
    this.#ports.onAttempt?.(describeAttempt(remembered, this.#ports.name));
  }

  #log(event: string, attempt: Recorded, status: number | null, code: string | null): void {
    const { address, request, by, why } = attempt;
    const fields = { by, byName: this.#nameOf(attempt), address, request, status, code };
    this.#ports.log.info(event, why === null ? fields : { ...fields, why });
  }

  #nameOf({ by, byName }: Pick<Recorded, "by" | "byName">): string | null {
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

/** The keys in a body as paths, without the values, which may be secrets. */
function namedIn(body: object | null): readonly string[] {
  const names = pathsIn(body, "").take(NAMES_MAX).toArray();
  return names.map((name) => name.slice(0, NAME_CHARACTERS_MAX));
}

function* pathsIn(value: unknown, path: string): Generator<string> {
  let isLeaf = true;
  for (const [inner, each] of partsOf(value, path)) {
    isLeaf = false;
    yield* pathsIn(each, inner);
  }
  if (isLeaf && path !== "") yield path;
}

/** One at a time, since only the first few of millions are wanted. */
function* partsOf(value: unknown, path: string): Generator<readonly [string, unknown]> {
  if (Array.isArray(value)) for (const [index, each] of value.entries()) yield [`${path}[${index}]`, each];
  else if (typeof value === "object" && value !== null)
    for (const name of Object.keys(value))
      yield [path === "" ? name : `${path}.${name}`, Reflect.get(value, name)];
}

/**
 * The path and the query of a request. Never throws.
 *
 * The host does not matter and may be missing: load balancers use HTTP/1.0 without `Host`. The runtime's `url` is
 * only a path then, or invalid if the header is.
 */
export function targetOf(url: string): URL {
  return new URL(`http://localhost/${url.replace(/^[a-z]+:\/\/[^/?#]*/i, "").replace(/^\//, "")}`);
}
