import { REMEDIES_PATH } from "../../cluster/monitoring/warning-codes.ts";
import { plain } from "../http/endpoint.ts";
import type { ApiPorts } from "../http/ports.ts";
import { tryReadSnapshot } from "../http/read-snapshot.ts";
import { poolerReportOf } from "../pooler/describe-pooler.ts";
import { renderMetrics } from "./metrics.ts";
import { PATRONI_METRICS_PATH, renderPatroniMetrics } from "./patroni-metrics.ts";
import { remediesPage } from "./remedies-page.ts";

/** The metrics endpoints that Prometheus scrapes, and the page of remedies that its alerts link to. */
export const metricsRoutes = [
  plain("GET /metrics", {
    scope: "health",
    group: "health",
    summary: "Metrics for Prometheus",
    produces: "text/plain",
    handle: async ({ ports, caller }) => {
      // A request on the Unix socket is not a scrape: a support bundle reads the metrics that way.
      if (caller.by !== "local") ports.onScrape?.();
      const host = await ports.measureHost();
      const snapshot = tryReadSnapshot(ports);
      const pooler = snapshot && (await poolerReportOf(snapshot, snapshot.selfId, ports));
      const measured = snapshot === null || host === null ? null : { ...snapshot, host, pooler };
      return asMetrics(renderMetrics(ports, measured) + patroniMetrics(ports));
    },
  }),
  plain(`GET ${PATRONI_METRICS_PATH}`, {
    scope: "none",
    group: "health",
    summary: "Metrics under Patroni's names; on the health-listen port, /metrics includes them too",
    produces: "text/plain",
    handle: ({ ports }) => {
      ports.onScrape?.();
      return asMetrics(patroniMetrics(ports));
    },
  }),
  plain(`GET ${REMEDIES_PATH}`, {
    scope: "none",
    group: "health",
    summary: "What each warning and alert means, and how to fix it",
    produces: "text/html",
    handle: remediesPage,
  }),
];

function patroniMetrics(ports: ApiPorts): string {
  return renderPatroniMetrics(tryReadSnapshot(ports), ports.name, ports.version, ports.clock.wallMs());
}

function asMetrics(text: string): Response {
  return new Response(text, { headers: { "content-type": "text/plain; version=0.0.4; charset=utf-8" } });
}
