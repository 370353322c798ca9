import type { TSchema } from "@sinclair/typebox";
import { t } from "elysia";
import {
  HEALTH_CHECKS,
  HEALTH_MEANINGS,
  type HealthCheck,
  type HealthView,
  statusCodeOf,
  type Verdict,
} from "../../cluster/status/health.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import { type Call, plain } from "../http/endpoint.ts";
import type { ApiPorts } from "../http/ports.ts";
import { tryReadSnapshot } from "../http/read-snapshot.ts";
import { PATRONI_METRICS_PATH } from "../monitoring/patroni-metrics.ts";
import {
  describeClusterForMonitoring,
  describeConfigForMonitoring,
  describeHistoryForMonitoring,
  describeSelfForMonitoring,
} from "./compatible-reads.ts";
import type { HealthObserver } from "./health-observer.ts";
import { allowedHoldMsOf, type HeldChecks } from "./held-checks.ts";
import { acceptsHtml, renderLandingPage } from "./landing-page.ts";

const PATRONI_SCHEMA_OPTIONS = {
  additionalProperties: true,
  description: "With the field names of Patroni's answer",
};
const MEMBER_FIELDS = {
  state: t.String({ description: "PostgreSQL's state, such as `running`" }),
  role: t.String({ description: "`primary`, `replica` or `uninitialized`" }),
};
const HealthSchema = t.Object(
  { ...MEMBER_FIELDS, reason: t.String({ description: "Why the check passed or failed" }) },
  { ...PATRONI_SCHEMA_OPTIONS, title: "HealthCheck" },
);

interface PatroniEndpoint {
  readonly summary: string;
  readonly schema: TSchema;
  readonly read: (
    snapshot: ClusterSnapshot | null,
    ports: ApiPorts,
  ) => Readonly<Record<string, unknown>> | readonly unknown[];
}

const PATRONI_ENDPOINTS: Readonly<Record<string, PatroniEndpoint>> = {
  "/patroni": {
    summary: "This member, in Patroni's format",
    schema: t.Object(MEMBER_FIELDS, PATRONI_SCHEMA_OPTIONS),
    read: (snapshot, { name, version, clock }) =>
      describeSelfForMonitoring(snapshot, name, version, clock.wallMs()),
  },
  "/cluster": {
    summary: "All members, in Patroni's format",
    schema: t.Object(
      { scope: t.String(), members: t.Array(t.Object({}, PATRONI_SCHEMA_OPTIONS)) },
      PATRONI_SCHEMA_OPTIONS,
    ),
    read: describeClusterForMonitoring,
  },
  "/config": {
    summary: "A document that changes with the cluster's configuration, for existing monitoring",
    schema: t.Object({ generation: t.Optional(t.Number()) }),
    read: describeConfigForMonitoring,
  },
  "/history": {
    summary: "The timeline history, in Patroni's format",
    schema: t.Array(
      t.Array(t.Union([t.Number(), t.String()]), {
        description: "Each entry has timeline, last LSN and reason. The newest adds time and new primary",
      }),
    ),
    read: describeHistoryForMonitoring,
  },
};

const CHECK_METHODS: readonly string[] = ["GET", "HEAD", "OPTIONS"];

/**
 * Checks whether a request is a health check or reads one of the Patroni-compatible documents. Such requests
 * need no token.
 */
export function isHealthCheck(method: string, path: string): boolean {
  const isKnown =
    Object.hasOwn(HEALTH_CHECKS, path) ||
    Object.hasOwn(PATRONI_ENDPOINTS, path) ||
    path === PATRONI_METRICS_PATH;
  return isKnown && CHECK_METHODS.includes(method);
}

interface CheckServices {
  readonly ports: ApiPorts;
  readonly observer: HealthObserver;
  readonly heldChecks: HeldChecks;
}

/** Decides a health check. After a hold it decides anew, so that no answer is older than its sending. */
export async function runHealthCheck(
  { ports, observer, heldChecks }: CheckServices,
  check: HealthCheck,
  query: URLSearchParams,
  headers: Headers,
): Promise<{ readonly snapshot: ClusterSnapshot | null; readonly verdict: Verdict }> {
  const verdictOf = (view: HealthView | null) => check(view, query, ports.stalledReason());
  const decide = () => {
    const snapshot = tryReadSnapshot(ports);
    return { snapshot, verdict: verdictOf(observer.currentView(snapshot)) };
  };
  const first = decide();
  const holdMs = statusCodeOf(first.verdict) === 503 ? allowedHoldMsOf(query, headers) : 0;
  if (holdMs === 0) return first;
  await heldChecks.hold((view) => statusCodeOf(verdictOf(view)) === 503, holdMs);
  return decide();
}

/**
 * Returns the answer to a check with `OPTIONS` or `HEAD`. With `close=on-pass`, a server that is in use has to
 * accept a new connection for each check, as it has to for each session.
 */
export function emptyHealthResponse(verdict: Verdict, query: URLSearchParams): Response {
  const status = statusCodeOf(verdict);
  const isClosing = status === 200 && query.get("close") === "on-pass";
  return new Response(null, isClosing ? { status, headers: { connection: "close" } } : { status });
}

/**
 * Returns the routes of the health checks for load balancers, and of the Patroni-compatible documents for
 * monitoring.
 */
export function probeRoutes(observer: HealthObserver, heldChecks: HeldChecks) {
  const publicRoute = { scope: "none", group: "health" } as const;
  const checks = Object.entries(HEALTH_CHECKS).flatMap(([path, check]) => {
    const handle = async ({ ports, request }: Call) => {
      const query = new URL(request.url).searchParams;
      const { snapshot, verdict } = await runHealthCheck(
        { ports, observer, heldChecks },
        check,
        query,
        request.headers,
      );
      if (request.method !== "GET") return emptyHealthResponse(verdict, query);
      const status = statusCodeOf(verdict);
      if (path === "/" && acceptsHtml(request))
        return renderLandingPage({ member: ports.name, snapshot, verdict, status });
      const member = describeSelfForMonitoring(snapshot, ports.name, ports.version, ports.clock.wallMs());
      return Response.json({ ...member, reason: verdict.reason }, { status });
    };
    const declaration = { ...publicRoute, summary: HEALTH_MEANINGS[path] ?? path, handle };
    return [
      plain(`GET ${path}`, {
        ...declaration,
        answers: { 200: HealthSchema, 503: HealthSchema, ...(path === "/pooler" && { 404: HealthSchema }) },
        ...(path === "/" && { produces: "text/html" }),
      }),
      plain(`HEAD ${path}`, { ...declaration, group: null }),
      plain(`OPTIONS ${path}`, { ...declaration, group: null }),
    ];
  });
  return [
    ...checks,
    ...Object.entries(PATRONI_ENDPOINTS).map(([path, { summary, schema, read }]) =>
      plain(`GET ${path}`, {
        ...publicRoute,
        summary,
        answers: { 200: schema },
        handle: ({ ports }) => Response.json(read(tryReadSnapshot(ports), ports)),
      }),
    ),
  ];
}
