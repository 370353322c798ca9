/** The route `GET /v1/cluster`, with a short-lived cache for its document. */
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import { read } from "../http/endpoint.ts";
import type { ApiPorts } from "../http/ports.ts";
import { type ClusterDocument, ClusterSchema } from "./cluster-documents.ts";
import { describeCluster } from "./describe-cluster.ts";

/**
 * How long a cluster document is reused. The ages in a reused document are too low by less than this time.
 */
export const CLUSTER_CACHE_MS = 20;

interface CachedDocument {
  readonly inputs: readonly unknown[];
  readonly atMs: number;
  readonly document: ClusterDocument;
}

const documentCache = new WeakMap<ApiPorts, CachedDocument>();

export const clusterRoutes = [
  read("GET /v1/cluster", {
    scope: "viewer",
    group: "cluster",
    summary: "Show the cluster: members, primary, lag, problems and reasons",
    answers: { 200: ClusterSchema },
    show: ({ snapshot, ports, query }) =>
      query.consistency === "linearizable"
        ? describeCluster(snapshot, ports, "linearizable")
        : describeClusterCached(snapshot, ports),
  }),
];

// Building the document is two thirds of the cost of reading the cluster, mostly because some seventy
// warnings are checked. So requests that closely follow each other share one document as long as nothing but
// the time has changed, and a flood of requests hardly slows the member's own work.

/**
 * Returns what `describeCluster` returns with `local` consistency, from the cache if possible. Comparing the
 * inputs by identity is enough, because an input that changes is replaced, never modified.
 */
export function describeClusterCached(snapshot: ClusterSnapshot, ports: ApiPorts): ClusterDocument {
  const { nowMs, nowWallMs: _wall, observations, ...others } = snapshot;
  const inputs: unknown[] = Object.values(others);
  for (const { status, isConnected, isPast } of observations.values())
    inputs.push(status, isConnected, isPast);
  const cached = documentCache.get(ports);
  const isRecent = cached !== undefined && nowMs - cached.atMs < CLUSTER_CACHE_MS;
  if (isRecent && hasSameElements(cached.inputs, inputs)) return cached.document;
  const document = describeCluster(snapshot, ports, "local");
  documentCache.set(ports, { inputs, atMs: nowMs, document });
  return document;
}

function hasSameElements(some: readonly unknown[], others: readonly unknown[]): boolean {
  return some.length === others.length && some.every((each, index) => each === others[index]);
}
