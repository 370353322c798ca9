import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import { read } from "../http/endpoint.ts";
import type { ApiPorts } from "../http/ports.ts";
import { type ClusterDocument, ClusterSchema } from "./cluster-documents.ts";
import { describeCluster } from "./describe-cluster.ts";

/** The ages in a shared document are too low by less than this. */
export const SHARED_MS = 20;

interface Built {
  readonly sources: readonly unknown[];
  readonly atMs: number;
  readonly document: ClusterDocument;
}

const recent = new WeakMap<ApiPorts, Built>();

export const clusterRoutes = [
  read("GET /v1/cluster", {
    scope: "viewer",
    group: "cluster",
    summary: "Show the cluster: members, primary, lag, problems and reasons",
    answers: { 200: ClusterSchema },
    show: ({ snapshot, ports, query }) =>
      query.consistency === "linearizable"
        ? describeCluster(snapshot, ports, "linearizable")
        : recentCluster(snapshot, ports),
  }),
];

// Two thirds of a read of the cluster go into its document, most of that into the search for some seventy warnings. Reads that follow
// each other closely share one document while only time has passed, so a flood of them takes little from the member's own work.

/** As `describeCluster` with `local` consistency. Each source is replaced when it changes, never modified. */
export function recentCluster(snapshot: ClusterSnapshot, ports: ApiPorts): ClusterDocument {
  const { nowMs, nowWallMs: _wall, observations, ...others } = snapshot;
  const sources: unknown[] = Object.values(others);
  for (const { status, isConnected, isPast } of observations.values())
    sources.push(status, isConnected, isPast);
  const built = recent.get(ports);
  const isRecent = built !== undefined && nowMs - built.atMs < SHARED_MS;
  if (isRecent && isSame(built.sources, sources)) return built.document;
  const document = describeCluster(snapshot, ports, "local");
  recent.set(ports, { sources, atMs: nowMs, document });
  return document;
}

function isSame(some: readonly unknown[], others: readonly unknown[]): boolean {
  return some.length === others.length && some.every((each, index) => each === others[index]);
}
