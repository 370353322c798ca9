import { Elysia, type TSchema } from "elysia";
import { parseJson } from "../../base/nesting.ts";
import type { HealthNotice } from "../../cluster/status/health-notice.ts";
import { backupRoutes } from "../backup/backup-routes.ts";
import { restoreRoutes } from "../backup/restore-routes.ts";
import { failoverRoutes } from "../failover/failover-routes.ts";
import { policyRoutes } from "../failover/policy-routes.ts";
import { switchoverRoutes } from "../failover/switchover-routes.ts";
import { accessRoutes } from "../hba/access-routes.ts";
import { auditRoutes } from "../history/audit-routes.ts";
import { historyRoutes } from "../history/history-routes.ts";
import { authorize, type Need, NOBODY, type Origin } from "../http/access.ts";
import { tryReadSnapshot } from "../http/cluster-snapshot.ts";
import { GROUPS } from "../http/groups.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem, startingProblem, tlsRequired } from "../http/problem.ts";
import {
  describeRoute,
  NEED_KEY,
  rememberCaller,
  SHARED_KEY,
  TAKES_SPEC_KEY,
  TAKES_TEXT_KEY,
} from "../http/route-context.ts";
import { authorityRoutes } from "../identity/authority-routes.ts";
import { clientCertificateRoutes } from "../identity/client-certificate-routes.ts";
import { IdentityGate } from "../identity/identity-gate.ts";
import { identityRoutes } from "../identity/identity-routes.ts";
import type { ShownCertificate } from "../identity/shown-certificate.ts";
import { tokenRoutes } from "../identity/token-routes.ts";
import { TokenUse } from "../identity/token-use.ts";
import { consensusRoutes } from "../members/consensus-routes.ts";
import { initializeRoutes } from "../members/initialize-routes.ts";
import { memberRoutes } from "../members/member-routes.ts";
import { restartRoutes } from "../members/restart-routes.ts";
import { setupRoutes } from "../members/setup-routes.ts";
import { stopRoutes } from "../members/stop-routes.ts";
import { upgradeRoutes } from "../members/upgrade-routes.ts";
import { parameterRoutes } from "../parameters/parameter-routes.ts";
import { suggestRoutes } from "../parameters/suggest-routes.ts";
import { logicalRoutes } from "../replication/logical-routes.ts";
import { slotRoutes } from "../replication/slot-routes.ts";
import { breakGlassRoutes } from "../roles/break-glass-routes.ts";
import { databaseRoutes } from "../roles/database-routes.ts";
import { roleCertificateRoutes } from "../roles/role-certificate-routes.ts";
import { roleRoutes } from "../roles/role-routes.ts";
import { rotationRoutes } from "../roles/rotation-routes.ts";
import { specRoutes } from "../spec/spec-routes.ts";
import { clusterRoutes } from "../status/cluster-routes.ts";
import { describeForMonitoring } from "../status/compatible-reads.ts";
import { HealthObserver } from "../status/health-observer.ts";
import { PATRONI_METRICS_PATH } from "../status/patroni-metrics.ts";
import { isHealthCheck, probeRoutes } from "../status/probe-routes.ts";
import { existingServerRoutes } from "../takeover/existing-server-routes.ts";
import { takeoverCompletionRoutes } from "../takeover/takeover-completion-routes.ts";
import { bodyCheck } from "./body-check.ts";
import { refuseCrossSite } from "./cross-site.ts";
import { explainInvalid } from "./invalid-request.ts";
import { KeptAnswers } from "./kept-answers.ts";
import { type Json, normalizeOpenApi } from "./openapi.ts";
import { readInTime } from "./request-body.ts";
import { Attempt, RequestWatch } from "./request-watch.ts";
import { type RouteEntry, RouteTable } from "./route-table.ts";
import { swaggerRoutes } from "./swagger-routes.ts";
import { UsedKeys } from "./used-keys.ts";

/** The HTTP API as a function from request to response. `listenApi` opens the ports. */
export interface Api {
  /**
   * @param addressOf the client's IP address; null over a Unix socket. Only called for some requests.
   * @param shown the connection's verified client certificate; null or absent: none.
   */
  handle(
    request: Request,
    origin: Origin,
    addressOf?: () => string | null,
    shown?: ShownCertificate | null,
  ): Promise<Response>;
  /**
   * Records a connection whose client certificate was rejected, before it could send a request.
   *
   * @param why is only called if the reason is recorded.
   */
  turnedAway(address: string, why: () => string): void;
  /** What the supervisor needs to answer health checks while this member does not run. */
  health(): HealthNotice;
}

const RAW_DOCUMENT_PATH = "/internal/openapi";
const INTRODUCTION = `Manages a highly available PostgreSQL cluster. Every member answers.

**Requests from this page change this cluster.** To send one: **Authorize** with a token, open an operation, **Try it out**, **Execute**. An error has a hint for people and a \`code\` for programs. Longer work answers 202 with an operation, whose progress \`/v1/operations/{id}\` shows.`;
const WHERE_TOKENS_ARE =
  "`guacamole form` printed the first token. `guacamole token create NAME --scope viewer` on a member's host creates another. This page forgets the token when you leave it.";
const NEEDS: readonly Need[] = ["none", "local", "health", "viewer", "operator", "access", "admin"];

/** Never throws and never rejects: every error becomes a problem document. */
export function createApi(ports: ApiPorts): Api {
  const tokenUse = new TokenUse(ports);
  const watch = new RequestWatch(ports);
  const gate = new IdentityGate(ports);
  const kept = new KeptAnswers(ports);
  const observer = new HealthObserver(ports);
  const app = createRouter(ports, { tokenUse, watch, gate, observer });
  const routes = new RouteTable(
    app.routes
      .filter(({ path }) => !path.startsWith("/internal/"))
      .map(({ method, path, hooks }) => ({
        method,
        path,
        need: needOf(hooks),
        takesText: isSaid(hooks, TAKES_TEXT_KEY),
        takesSpec: isSaid(hooks, TAKES_SPEC_KEY),
        isShared: isSaid(hooks, SHARED_KEY),
        ...checkOf(hooks),
      })),
  );

  const usedKeys = new UsedKeys();

  async function answer(
    request: Request,
    origin: Origin,
    attempt: Attempt,
    shown: ShownCertificate | null,
  ): Promise<Response> {
    const { method } = request;
    const { search } = attempt.target;
    // Monitoring that was made for Patroni uses neither TLS nor a token.
    const isScrape = origin === "in-clear" && attempt.target.pathname === "/metrics";
    const pathname = isScrape ? PATRONI_METRICS_PATH : attempt.target.pathname;
    if (origin === "in-clear" && !isHealthCheck(method, pathname)) throw tlsRequired();
    refuseCrossSite(request);
    const route = routes.find(method, pathname);
    const { need, isShared = false } = route;
    const tokens = ports.consensus()?.state.tokens ?? null;
    // While this member starts it does not know the tokens yet, so it must not call one wrong.
    const isAsked = origin === "network" && need !== "none" && need !== "local";
    if (tokens === null && isAsked && ports.memberId() !== null) throw startingProblem();
    const authorization = request.headers.get("authorization");
    const vouched = isAsked ? gate.callerIn(authorization, shown) : null;
    if (vouched !== null || !isShared) attempt.learnAddress();
    const known = vouched === null ? null : await vouched;
    const caller = authorize(need, origin, authorization, tokens, ports.clock.wallMs(), known);
    attempt.by = caller === NOBODY ? null : caller.by;
    attempt.byName = caller.name ?? null;
    tokenUse.note(caller.by);
    // The host name has to be long enough: the router looks for the path from the 11th character on.
    const url = `http://localhost${pathname}${search}`;
    if (isShared) {
      const plain = { method, headers: request.headers };
      return kept.answer(pathname, search, async () => app.handle(new Request(url, plain)));
    }
    const headers = new Headers(request.headers);
    const body = attempt.isWrite
      ? await readInTime(ports, request, { ...route, isFromStranger: need === "none" })
      : null;
    attempt.body = body?.text ?? null;
    if (body !== null) route.checkBody?.(body.value);
    // Without `accept` there is no HTML page. Its links would not work on a port without TLS.
    if (origin === "in-clear") headers.delete("accept");
    if (attempt.isWrite) {
      headers.set("content-type", "application/json");
      headers.delete("content-length");
      headers.delete("transfer-encoding");
    }
    const checked = new Request(url, { method, headers, body: attempt.body });
    const member = ports.memberId();
    const asked = {
      address: attempt.address,
      request: attempt.request,
      ...reasonIn(request),
      ...(member === null ? {} : { member }),
      ...(caller.name === undefined ? {} : { callerName: caller.name }),
    };
    rememberCaller(checked, { ...caller, asked });
    const key = headers.get("idempotency-key");
    if (key === null || body === null) return app.handle(checked);
    const whose = `${caller.by} ${method} ${pathname}`;
    usedKeys.refuseOther(whose, key, body.value);
    const answered = await app.handle(checked);
    if (answered.ok) usedKeys.note(whose, key, body.value);
    return answered;
  }

  /** Answers a request, and records refusals. */
  async function watched(
    request: Request,
    origin: Origin,
    addressOf: () => string | null,
    shown: ShownCertificate | null,
  ): Promise<Response> {
    const attempt = new Attempt(request, addressOf);
    let answered: Response;
    try {
      answered = await answer(request, origin, attempt, shown);
    } catch (error) {
      attempt.learnAddress();
      const problem = toProblem(ports, error);
      attempt.by ??= problem.parts.by ?? null;
      attempt.why = problem.parts.why ?? null;
      // The caller is known but lacks the scope: the audit trail names what the request would have changed.
      if (problem.parts.status === 403 && attempt.isWrite && attempt.by !== null)
        attempt.body ??= await readInTime(ports, request, { takesText: true }).then(
          ({ text }) => text,
          () => null,
        );
      answered = problem.toResponse();
    }
    return watch.see(attempt, answered);
  }

  return {
    async handle(request, origin, addressOf = () => null, shown = null) {
      const response = await watched(request, origin, addressOf, shown).catch((error: unknown) =>
        toProblem(ports, error).toResponse(),
      );
      response.headers.set("x-content-type-options", "nosniff");
      response.headers.set("cache-control", "no-store");
      return response;
    },
    turnedAway: (address, why) => watch.turnedAway(address, why),
    health: () => ({
      view: observer.view(),
      body: describeForMonitoring(tryReadSnapshot(ports), ports.name, ports.version, ports.clock.wallMs()),
    }),
  };
}

/** What routes use besides the ports. */
interface Shared {
  readonly tokenUse: TokenUse;
  readonly watch: RequestWatch;
  readonly gate: IdentityGate;
  readonly observer: HealthObserver;
}

function createRouter(ports: ApiPorts, shared: Shared) {
  let document: Promise<Json> | null = null;
  return routesOf(ports, shared).get(
    "/openapi.json",
    async () => {
      document ??= describe(ports, shared).catch((error: unknown) => {
        document = null;
        throw error;
      });
      return Response.json(await document);
    },
    { detail: describeRoute("none", null, "This API as an OpenAPI document") },
  );
}

function routesOf(ports: ApiPorts, { tokenUse, watch, gate, observer }: Shared) {
  // Handlers return what their schemas describe, and the router checks that. Encoding each answer by its schema as
  // well took half of the time.
  return new Elysia({ normalize: false, encodeSchema: false })
    .onError(({ error, code }) => {
      if (code === "VALIDATION") return explainInvalid(error, ports.log).toResponse();
      return toProblem(ports, error).toResponse();
    })
    .use(probeRoutes(ports, observer))
    .use(clusterRoutes(ports))
    .use(initializeRoutes(ports))
    .use(switchoverRoutes(ports))
    .use(failoverRoutes(ports))
    .use(memberRoutes(ports))
    .use(existingServerRoutes(ports))
    .use(takeoverCompletionRoutes(ports))
    .use(historyRoutes(ports))
    .use(auditRoutes(ports, watch.remembered))
    .use(restartRoutes(ports))
    .use(stopRoutes(ports))
    .use(slotRoutes(ports))
    .use(logicalRoutes(ports))
    .use(backupRoutes(ports))
    .use(restoreRoutes(ports))
    .use(parameterRoutes(ports))
    .use(suggestRoutes(ports))
    .use(specRoutes(ports))
    .use(accessRoutes(ports))
    .use(roleRoutes(ports))
    .use(roleCertificateRoutes(ports))
    .use(rotationRoutes(ports))
    .use(databaseRoutes(ports))
    .use(breakGlassRoutes(ports))
    .use(policyRoutes(ports))
    .use(upgradeRoutes(ports))
    .use(tokenRoutes(ports, tokenUse))
    .use(identityRoutes(ports, gate))
    .use(clientCertificateRoutes(ports))
    .use(consensusRoutes(ports))
    .use(authorityRoutes(ports))
    .use(setupRoutes(ports))
    .use(swaggerRoutes());
}

/** Few members are ever asked for this document, so the first request loads the library that writes it. */
async function describe(ports: ApiPorts, shared: Shared): Promise<Json> {
  const { swagger } = await import("@elysiajs/swagger");
  const described = routesOf(ports, shared).use(
    swagger({
      path: "/internal/ui",
      specPath: RAW_DOCUMENT_PATH,
      exclude: [/^\/internal\//, /^\/openapi\.json$/],
      excludeStaticFile: false,
      documentation: {
        info: {
          title: "guacamole",
          version: ports.version,
          description: INTRODUCTION,
        },
        tags: Object.entries(GROUPS).map(([name, description]) => ({ name, description })),
        components: {
          securitySchemes: { token: { type: "http", scheme: "bearer", description: WHERE_TOKENS_ARE } },
        },
        security: [{ token: [] }],
      },
    }),
  );
  const raw = await described.handle(new Request(`http://localhost${RAW_DOCUMENT_PATH}`));
  return normalizeOpenApi(parseJson(await raw.text()) as Json);
}

/** The scope that a route requires. A route without one needs `admin`. */
function needOf(hooks: unknown): Need {
  const need = detailOf(hooks)?.[NEED_KEY];
  return NEEDS.find((each) => each === need) ?? "admin";
}

function checkOf({ body }: { readonly body?: TSchema }): Pick<RouteEntry, "checkBody"> {
  return body === undefined ? {} : { checkBody: bodyCheck(body) };
}

function isSaid(hooks: unknown, key: string): boolean {
  return detailOf(hooks)?.[key] === true;
}

function detailOf(hooks: unknown): Readonly<Record<string, unknown>> | undefined {
  return (hooks as { detail?: Readonly<Record<string, unknown>> } | undefined)?.detail;
}

function toProblem(ports: ApiPorts, error: unknown): ApiProblem {
  if (error instanceof ApiProblem) return error;
  ports.log.error("api.request-failed", {
    error: error instanceof Error ? (error.stack ?? error.message) : String(error),
  });
  return new ApiProblem({
    status: 500,
    code: "internal-error",
    detail: "Internal error. The member's log has the details.",
  });
}

const REASON_LENGTH_MAX = 200;

/**
 * The reason for a change: the header `X-Reason`, percent-encoded unless it is ASCII. It is shown in the history and
 * in the audit trail.
 */
function reasonIn(request: Request): { readonly reason?: string } {
  const said = request.headers.get("x-reason")?.trim() ?? "";
  if (said === "") return {};
  return { reason: decoded(said).slice(0, REASON_LENGTH_MAX) };
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    // Somebody typed the header, without encoding it.
    return text;
  }
}
