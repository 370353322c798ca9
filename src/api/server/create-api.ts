/**
 * The path of an API request up to its endpoint. The steps are: refuse cross-site writes, find the route,
 * catch up with the leader before a write, authenticate and authorize the caller, read and validate the body,
 * and check the Idempotency-Key. Only a request that has passed all of them reaches an endpoint.
 */
import { hashJson } from "../../base/json-hash.ts";
import { nullOnError } from "../../base/on-error.ts";
import { HEALTH_CHECKS, normalizeHealthPath } from "../../cluster/status/health.ts";
import type { HealthNotice } from "../../cluster/status/health-notice.ts";
import { isTicket } from "../console/ticket.ts";
import { requireEndpointAllowsTicket, TicketAuthenticator } from "../console/ticket-gate.ts";
import { ANONYMOUS_CALLER, authorize, bearerIn, type Caller, type Origin } from "../http/access.ts";
import {
  type BodyLimits,
  BULK_LIMITS,
  DEFAULT_BODY_LIMITS,
  maySendBulk,
  UNAUTHENTICATED_LIMITS,
} from "../http/body-limits.ts";
import { refuseUnknownConditions } from "../http/conditions.ts";
import { catchUpBeforeWrite, writeWhileStale } from "../http/consistency.ts";
import { conditionsOf, type Endpoint, isScopedWrite } from "../http/endpoint.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem, invalidField, startingProblem, tlsRequired, toProblem } from "../http/problem.ts";
import { tryReadSnapshot } from "../http/read-snapshot.ts";
import { IdentityAuthenticator } from "../identity/identity-gate.ts";
import type { PresentedCertificate } from "../identity/presented-certificate.ts";
import { TokenUseTracker } from "../identity/token-use.ts";
import { PATRONI_METRICS_PATH } from "../monitoring/patroni-metrics.ts";
import { describeSelfForMonitoring } from "../status/compatible-reads.ts";
import { HealthObserver } from "../status/health-observer.ts";
import { HeldChecks } from "../status/held-checks.ts";
import { emptyHealthResponse, isHealthCheck, runHealthCheck } from "../status/probe-routes.ts";
import { endpointsOf } from "./endpoints.ts";
import { openApiRoute } from "./openapi.ts";
import { AuditedRequest, RequestAuditor } from "./request-auditor.ts";
import { readBodyWithDeadline } from "./request-body.ts";
import { RouteTable } from "./route-table.ts";
import { AuthorizedRequest, createRouter } from "./router.ts";

const IDEMPOTENCY_KEYS_MAX = 1_000;

const SAFE_METHODS: ReadonlySet<string> = new Set(["GET", "HEAD", "OPTIONS"]);
/**
 * The values of the `Sec-Fetch-Site` header that are allowed for writes. `none` means that the user opened
 * the address directly.
 */
const SAME_ORIGIN_FETCH_SITES: ReadonlySet<string> = new Set(["same-origin", "none"]);

/** The HTTP API as a function from request to response. `listenApi` opens the ports. */
export interface Api {
  /**
   * Answers one request.
   * @param addressOf returns the client's IP address, or null over a Unix socket. It is called only for some
   * requests.
   * @param clientCertificate the connection's verified client certificate, or null or absent if there is
   * none.
   */
  handle(
    request: Request,
    origin: Origin,
    addressOf?: () => string | null,
    clientCertificate?: PresentedCertificate | null,
  ): Promise<Response>;
  /**
   * Records a connection whose client certificate was rejected before the client could send a request.
   *
   * @param why returns the reason. It is called only if the rejection is recorded.
   */
  recordRejectedConnection(address: string, why: () => string): void;
  /**
   * Answers a GET request from within this member as if the caller had the scope `viewer`, so the response
   * contains no secret.
   */
  getAsViewer(path: string): Promise<Response>;
  /** Returns what the supervisor needs to answer health checks while this member is not running. */
  health(): HealthNotice;
}

/**
 * Creates the API. Its request handlers never throw or reject, because every error becomes a problem
 * document.
 * @param heldChecksMax how many health checks may be held open at a time.
 */
export function createApi(ports: ApiPorts, onRequest?: () => void, heldChecksMax = 0): Api {
  const tokenUse = new TokenUseTracker(ports);
  const auditor = new RequestAuditor(ports);
  const gate = new IdentityAuthenticator(ports);
  const tickets = new TicketAuthenticator(ports);
  const observer = new HealthObserver(ports);
  const heldChecks = new HeldChecks({
    clock: ports.clock,
    consensus: () => ports.consensus(),
    view: () => observer.currentView(tryReadSnapshot(ports)),
    countMax: heldChecksMax,
  });
  const documentedEndpoints = endpointsOf({ tokenUse, auditor, gate, tickets, observer, heldChecks });
  const endpoints = [...documentedEndpoints, openApiRoute(documentedEndpoints)];
  const route = createRouter(ports, endpoints, (author, why) => auditor.recordUncommitted(author, why));
  const routes = new RouteTable(endpoints);
  const usedKeys = new UsedIdempotencyKeys();

  /**
   * Returns the caller that a web console ticket identifies, or null if the request has no ticket.
   * @throws {ApiProblem} 401 or 403 unless the ticket gives access to the endpoint.
   */
  function callerByTicket(request: Request, endpoint: Endpoint, attempt: AuditedRequest): Caller | null {
    const bearer = bearerIn(request.headers.get("authorization"));
    if (bearer === null || !isTicket(bearer)) return null;
    // The console is named in the request's text, which the audit trail stores unchanged.
    attempt.request += " (console)";
    const caller = tickets.authenticate(bearer);
    attempt.byName = caller.name ?? null;
    requireEndpointAllowsTicket(caller, endpoint, request);
    return caller;
  }

  /** Checks whether a token or a client certificate gives access to the endpoint at present. */
  async function acceptsNow(
    { scope }: Endpoint,
    authorization: string | null,
    clientCertificate: PresentedCertificate | null,
  ): Promise<boolean> {
    try {
      const externalCaller = await gate.authenticate(authorization, clientCertificate);
      const tokens = ports.consensus()?.state.tokens ?? null;
      authorize(scope, "network", authorization, tokens, ports.clock.wallMs(), externalCaller);
      return true;
    } catch (error) {
      if (error instanceof ApiProblem) return false;
      throw error;
    }
  }

  async function answer(
    request: Request,
    origin: Origin,
    attempt: AuditedRequest,
    clientCertificate: PresentedCertificate | null,
  ): Promise<Response> {
    const { method } = request;
    const { search } = attempt.target;
    // Monitoring that was set up for Patroni scrapes `/metrics` without TLS and without a token.
    const isScrape = origin === "in-clear" && attempt.target.pathname === "/metrics";
    const pathname = isScrape ? PATRONI_METRICS_PATH : normalizeHealthPath(attempt.target.pathname);
    if (origin === "in-clear" && !isHealthCheck(method, pathname)) throw tlsRequired();
    // This is how HAProxy asks. It needs none of the steps below, which would double the cost of the answer.
    const check =
      method === "OPTIONS" && Object.hasOwn(HEALTH_CHECKS, pathname) ? HEALTH_CHECKS[pathname] : undefined;
    if (check !== undefined) {
      const services = { ports, observer, heldChecks };
      const query = attempt.target.searchParams;
      const { verdict } = await runHealthCheck(services, check, query, request.headers);
      return emptyHealthResponse(verdict, query);
    }
    refuseCrossSite(request);
    const { endpoint, checkBody } = routes.find(method, pathname);
    const { scope: requiredScope, takes, isSecret = false } = endpoint;
    attempt.isSecret = isSecret;
    // A write waits before it is authorized, because another member may just have created or revoked its
    // token. The connection may be closed after the wait, so its address is read first.
    if (attempt.isWrite) attempt.captureAddress();
    const staleness = isScopedWrite(endpoint)
      ? await catchUpBeforeWrite(ports, needsMajority(endpoint, attempt.target))
      : null;
    const tokens = ports.consensus()?.state.tokens ?? null;
    // While this member is starting, it does not know the tokens yet, so it must not reject a token as
    // invalid.
    const needsToken = origin === "network" && requiredScope !== "none" && requiredScope !== "local";
    if (tokens === null && needsToken && ports.memberId() !== null) throw startingProblem();
    const authorization = request.headers.get("authorization");
    const ticketCaller = needsToken ? callerByTicket(request, endpoint, attempt) : null;
    const pendingExternalCaller =
      needsToken && ticketCaller === null ? gate.authenticate(authorization, clientCertificate) : null;
    // Only these requests can be recorded after an `await`, when the connection may be closed and its address
    // lost. Their address is therefore read in advance.
    const mayBeRecorded =
      pendingExternalCaller !== null ||
      attempt.isWrite ||
      (requiredScope === "none" ? !isHealthCheck(method, pathname) : isSecret);
    const address = mayBeRecorded ? attempt.captureAddress() : null;
    const identifiedCaller = pendingExternalCaller === null ? ticketCaller : await pendingExternalCaller;
    const caller = authorize(
      requiredScope,
      origin,
      authorization,
      tokens,
      ports.clock.wallMs(),
      identifiedCaller,
    );
    attempt.isRoutine = endpoint.authenticate !== undefined;
    endpoint.authenticate?.(ports, request);
    attempt.by = caller === ANONYMOUS_CALLER ? null : caller.by;
    attempt.byName = caller.name ?? null;
    if (ticketCaller === null) tokenUse.record(caller.by);
    if (attempt.isWrite) refuseUnknownDryRun(endpoint, attempt.target);
    if (attempt.isWrite && endpoint.kind !== "read")
      refuseUnknownConditions(conditionsOf(endpoint), request.headers);
    const headers = new Headers(request.headers);
    const body = attempt.isWrite
      ? await readBodyWithDeadline(ports, request, { takes, limits: bodyLimitsOf(ports, endpoint, caller) })
      : null;
    attempt.body = body?.value ?? null;
    if (body !== null) checkBody?.(body.value);
    // Removing the `accept` header prevents an HTML response, whose links would not work on a port without
    // TLS.
    if (origin === "in-clear") headers.delete("accept");
    if (attempt.isWrite) {
      headers.set("content-type", "application/json");
      headers.delete("content-length");
      headers.delete("transfer-encoding");
    }
    const member = ports.memberId();
    const asked = {
      address,
      request: attempt.request,
      ...reasonIn(request),
      ...(member === null ? {} : { member }),
      ...(caller.name === undefined ? {} : { callerName: caller.name }),
    };
    // The host name has to be long enough, because the router searches for the path from the URL's 11th
    // character on.
    const url = `http://localhost${pathname}${search}`;
    const isStillAuthorized = async () =>
      !needsToken || acceptsNow(endpoint, authorization, clientCertificate);
    const authorizedRequest = new AuthorizedRequest({ ...caller, asked }, isStillAuthorized, url, {
      method,
      headers,
      body: body?.text ?? null,
    });
    const run = () => route(endpoint, authorizedRequest);
    const respond = staleness === null ? run : () => writeWhileStale(staleness, run);
    const key = headers.get("idempotency-key");
    if (key === null || body === null) return respond();
    const sender = `${caller.by} ${method} ${pathname}`;
    usedKeys.refuseDifferentBody(sender, key, body.value);
    const response = await respond();
    if (response.ok) usedKeys.record(sender, key, body.value);
    return response;
  }

  /** Answers a request, turns an error into a problem document, and passes the result to the audit. */
  async function answerAndAudit(
    request: Request,
    origin: Origin,
    addressOf: () => string | null,
    clientCertificate: PresentedCertificate | null,
  ): Promise<Response> {
    const attempt = new AuditedRequest(request, addressOf);
    let response: Response;
    try {
      response = await answer(request, origin, attempt, clientCertificate);
    } catch (error) {
      attempt.captureAddress();
      const problem = toProblem(ports.log, error);
      attempt.by ??= problem.parts.by ?? null;
      attempt.why = problem.parts.why ?? null;
      // The caller is known but lacks the scope. The body is read anyway, so that the audit trail can name
      // the fields that the request would have changed.
      if (problem.parts.status === 403 && attempt.isWrite && attempt.by !== null)
        attempt.body ??= await readBodyWithDeadline(ports, request, {
          takes: "text",
          limits: DEFAULT_BODY_LIMITS,
        }).then(
          ({ value }) => value,
          () => null,
        );
      response = problem.toResponse();
    }
    return auditor.audit(attempt, response);
  }

  return {
    async handle(request, origin, addressOf = () => null, clientCertificate = null) {
      onRequest?.();
      const response = await answerAndAudit(request, origin, addressOf, clientCertificate).catch(
        (error: unknown) => toProblem(ports.log, error).toResponse(),
      );
      response.headers.set("x-content-type-options", "nosniff");
      response.headers.set("cache-control", "no-store");
      return response;
    },
    async getAsViewer(path) {
      const caller = {
        by: "local",
        scopes: ["viewer"],
        asked: { address: null, request: `GET ${path}` },
      } as const;
      const request = new AuthorizedRequest(caller, async () => true, `http://localhost${path}`, {
        method: "GET",
      });
      try {
        return await route(routes.find("GET", new URL(request.url).pathname).endpoint, request);
      } catch (error) {
        return toProblem(ports.log, error).toResponse();
      }
    },
    recordRejectedConnection: (address, why) => auditor.recordRejectedConnection(address, why),
    health: () => ({
      view: observer.view(),
      get body() {
        return describeSelfForMonitoring(
          tryReadSnapshot(ports),
          ports.name,
          ports.version,
          ports.clock.wallMs(),
        );
      },
    }),
  };
}

/**
 * Checks whether a write is nothing but a commit. A dry run, work on a host and an action without a key may
 * also run while the cluster has no Raft majority.
 */
function needsMajority({ kind, takesKey }: Endpoint, { searchParams }: URL): boolean {
  return takesKey === true && kind !== "onHost" && searchParams.get("dryRun") !== "true";
}

function bodyLimitsOf(ports: ApiPorts, endpoint: Endpoint, caller: Caller): BodyLimits {
  if (endpoint.limits !== undefined) return endpoint.limits(ports, caller);
  if (endpoint.scope === "none")
    return endpoint.authenticate === undefined ? UNAUTHENTICATED_LIMITS : BULK_LIMITS;
  return maySendBulk(caller) ? BULK_LIMITS : DEFAULT_BODY_LIMITS;
}

/**
 * Refuses `dryRun` on a write that has no dry run. Other unknown query parameters are ignored, but ignoring
 * `dryRun` would carry out a change that the caller only wanted to test.
 */
function refuseUnknownDryRun({ kind, query = {} }: Endpoint, { searchParams }: URL): void {
  if (kind === "read" || "dryRun" in query) return;
  if (searchParams.getAll("dryRun").every((value) => value === "false")) return;
  throw invalidField(
    "dryRun",
    "this route has no dry run",
    "Nothing was changed. 'PUT /v1/spec?dryRun=true' tries any setting.",
  );
}

const REASON_LENGTH_MAX = 200;

/**
 * Returns the reason for a change from the header `X-Reason`, which is percent-encoded unless it is ASCII.
 * The reason is shown in the history and in the audit trail.
 */
function reasonIn(request: Request): { readonly reason?: string } {
  const reason = request.headers.get("x-reason")?.trim() ?? "";
  if (reason === "") return {};
  return { reason: percentDecoded(reason).slice(0, REASON_LENGTH_MAX) };
}

function percentDecoded(text: string): string {
  // A header that cannot be decoded was probably typed by hand, without percent-encoding.
  return nullOnError(() => decodeURIComponent(text)) ?? text;
}

/**
 * Remembers a hash of the body that was sent with each Idempotency-Key, because the first response would be
 * wrong for a different body. A member knows only the requests that it has received since its start.
 */
class UsedIdempotencyKeys {
  readonly #bodyHashes = new Map<string, string>();

  /**
   * Refuses a key that was used before with a different body.
   * @param sender the caller, the method and the path.
   * @throws {ApiProblem} 422 if the key belongs to another request.
   */
  refuseDifferentBody(sender: string, key: string, body: object): void {
    const knownHash = this.#bodyHashes.get(`${sender} ${key}`);
    if (knownHash === undefined || knownHash === hashJson(body)) return;
    throw new ApiProblem({
      status: 422,
      code: "idempotency-key-used",
      detail: "This Idempotency-Key was sent before, with another body. Nothing was changed.",
      hint: "Each change needs a key of its own. Send the same key only to repeat a request as it was.",
    });
  }

  /** Remembers a request that was accepted. */
  record(sender: string, key: string, body: object): void {
    const name = `${sender} ${key}`;
    this.#bodyHashes.delete(name);
    this.#bodyHashes.set(name, hashJson(body));
    const [oldest] = this.#bodyHashes.keys();
    if (this.#bodyHashes.size > IDEMPOTENCY_KEYS_MAX && oldest !== undefined) this.#bodyHashes.delete(oldest);
  }
}

/**
 * Refuses a write that a web page of another site has started. A browser sends its user's client certificate
 * with every request, including the requests that such a page starts. Programs other than browsers send
 * neither `Sec-Fetch-Site` nor `Origin`, and are not affected.
 * @throws {ApiProblem} 403 for a cross-site write.
 */
export function refuseCrossSite({ method, headers }: Request): void {
  if (SAFE_METHODS.has(method)) return;
  const site = headers.get("sec-fetch-site");
  const isForeign = site === null ? isForeignOrigin(headers) : !SAME_ORIGIN_FETCH_SITES.has(site);
  if (!isForeign) return;
  throw new ApiProblem({
    status: 403,
    code: "cross-site",
    detail: "A web page of another site sent this request. Nothing was changed.",
    hint: "Use the Swagger UI of this member, or a program.",
  });
}

/** Checks the `Origin` header, because older browsers do not send `Sec-Fetch-Site`. */
function isForeignOrigin(headers: Headers): boolean {
  const origin = headers.get("origin");
  if (origin === null) return false;
  return !URL.canParse(origin) || new URL(origin).host !== headers.get("host");
}
