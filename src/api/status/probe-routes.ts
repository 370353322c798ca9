import { Elysia } from "elysia";
import { HEALTH_CHECKS, HEALTH_MEANINGS } from "../../cluster/status/health.ts";
import { type ClusterSnapshot, tryReadSnapshot } from "../http/cluster-snapshot.ts";
import type { ApiPorts } from "../http/ports.ts";
import { describeRoute, describeShared } from "../http/route-context.ts";
import {
  describeClusterForMonitoring,
  describeConfigForMonitoring,
  describeForMonitoring,
  describeHistoryForMonitoring,
} from "./compatible-reads.ts";
import { frontPage, wantsPage } from "./front-page.ts";
import type { HealthObserver } from "./health-observer.ts";
import { renderMetrics } from "./metrics.ts";
import { PATRONI_METRICS_PATH, renderPatroniMetrics } from "./patroni-metrics.ts";

interface CompatibleRead {
  readonly summary: string;
  readonly read: (
    snapshot: ClusterSnapshot | null,
    ports: ApiPorts,
  ) => Readonly<Record<string, unknown>> | readonly unknown[];
}

const COMPATIBLE_READS: Readonly<Record<string, CompatibleRead>> = {
  "/patroni": {
    summary: "This member, as existing monitoring reads it",
    read: (snapshot, { name, version, clock }) =>
      describeForMonitoring(snapshot, name, version, clock.wallMs()),
  },
  "/cluster": {
    summary: "All members, as existing monitoring reads them",
    read: describeClusterForMonitoring,
  },
  "/config": {
    summary: "A document that changes with the cluster's configuration, for existing monitoring",
    read: describeConfigForMonitoring,
  },
  "/history": {
    summary: "Timelines that were left, as existing monitoring reads them",
    read: describeHistoryForMonitoring,
  },
};

const CHECK_METHODS: readonly string[] = ["GET", "HEAD", "OPTIONS"];

/** Whether a request is a health check, or a read of existing monitoring. These need no token. */
export function isHealthCheck(method: string, path: string): boolean {
  const isKnown =
    Object.hasOwn(HEALTH_CHECKS, path) ||
    Object.hasOwn(COMPATIBLE_READS, path) ||
    path === PATRONI_METRICS_PATH;
  return isKnown && CHECK_METHODS.includes(method);
}

/** Health checks for load balancers, reads for existing monitoring, and `/metrics`. */
export function probeRoutes(ports: ApiPorts, observer: HealthObserver) {
  const app = new Elysia({ normalize: false });
  for (const [path, check] of Object.entries(HEALTH_CHECKS)) {
    const answer = ({ request }: { request: Request }) => {
      const snapshot = tryReadSnapshot(ports);
      const verdict = check(observer.view(), new URL(request.url).searchParams, ports.stalledReason());
      const status = verdict.isOk ? 200 : 503;
      if (request.method !== "GET") return new Response(null, { status });
      if (path === "/" && wantsPage(request)) {
        return frontPage({ member: ports.name, snapshot, verdict, status });
      }
      const body = {
        ...describeForMonitoring(snapshot, ports.name, ports.version, ports.clock.wallMs()),
        reason: verdict.reason,
      };
      return Response.json(body, { status });
    };
    const detail = describeRoute("none", "health", HEALTH_MEANINGS[path] ?? path);
    const quiet = { detail: { ...detail, hide: true } };
    app.get(path, answer, { detail }).head(path, answer, quiet).options(path, answer, quiet);
  }
  for (const [path, { summary, read }] of Object.entries(COMPATIBLE_READS))
    app.get(path, () => Response.json(read(tryReadSnapshot(ports), ports)), {
      detail: describeShared("none", "health", summary),
    });
  const { name, version, clock } = ports;
  const patroniMetrics = () => renderPatroniMetrics(tryReadSnapshot(ports), name, version, clock.wallMs());
  return app
    .get(
      "/metrics",
      () => asMetrics(renderMetrics(tryReadSnapshot(ports), name, version) + patroniMetrics()),
      {
        detail: describeShared("health", "health", "Metrics for Prometheus"),
      },
    )
    .get(PATRONI_METRICS_PATH, () => asMetrics(patroniMetrics()), {
      detail: describeShared(
        "none",
        "health",
        "Metrics under Patroni's names; on the port health-listen, /metrics has them too",
      ),
    });
}

function asMetrics(text: string): Response {
  return new Response(text, { headers: { "content-type": "text/plain; version=0.0.4; charset=utf-8" } });
}
