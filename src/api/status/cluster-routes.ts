import { read } from "../http/endpoint.ts";
import { ClusterSchema } from "./cluster-documents.ts";
import { describeCluster } from "./describe-cluster.ts";
import { recentCluster } from "./recent-cluster.ts";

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
