/** `guacamole status --all`, which asks each cluster of clusters.toml at once, and gives each one line. */
import type { ClusterDocument } from "../../api/status/cluster-documents.ts";
import { openClient } from "../client/client-command.ts";
import { type ConnectionOptions, readClustersFile } from "../client/connection.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import { renderTable } from "../client/render-table.ts";
import type { Client } from "../client/typed-client.ts";
import { type CheckResult, checkStatus } from "./check-status.ts";

interface ClusterResult extends CheckResult {
  /** The cluster's name in clusters.toml. */
  readonly name: string;
  /** Null if the status could not be read. */
  readonly status: ClusterDocument | null;
}

/** The worst result, and the result of each cluster in the order of the file. */
export interface AllClusters extends CheckResult {
  readonly clusters: readonly ClusterResult[];
}

/** A cluster that does not answer may be down, so it counts as worse than one with a warning. */
const PROBLEMS_WORST_FIRST = ["critical", "unknown", "warning"] as const;

/** @throws {CliError} if the file cannot be read, or lists no cluster. A wrong entry affects only its own line. */
export async function checkAllClusters(
  ports: CliPorts,
  options: ConnectionOptions,
  read: (client: Client) => Promise<ClusterDocument>,
): Promise<AllClusters> {
  const file = await readClustersFile(ports);
  const names = Object.keys(file.clusters);
  if (names.length === 0) throw new CliError(EXIT.usage, `${file.path} lists no cluster`);
  // A token in the environment belongs to one cluster, and the others must not get to see it.
  const { GUACAMOLE_TOKEN: _, ...env } = ports.env;
  const clusters = await Promise.all(
    names.map(async (name): Promise<ClusterResult> => {
      const status = openClient({ ...ports, env }, { ...options, cluster: name }).then(read);
      const result = await checkStatus(() => status);
      return { name, ...result, status: result.severity === "unknown" ? null : await status };
    }),
  );
  return { ...verdictOf(clusters), clusters };
}

function verdictOf(clusters: readonly ClusterResult[]): CheckResult {
  const namesBySeverity = Map.groupBy(clusters, ({ severity }) => severity);
  const problems = PROBLEMS_WORST_FIRST.filter((severity) => namesBySeverity.has(severity));
  const parts = [
    ...problems.map(
      (each) =>
        `${each}: ${namesBySeverity
          .get(each)
          ?.map(({ name }) => name)
          .join(", ")}`,
    ),
    `ok: ${namesBySeverity.get("ok")?.length ?? 0} of ${clusters.length}`,
  ];
  return { severity: problems[0] ?? "ok", text: parts.join("; ") };
}

export function renderAllClusters({ clusters }: Pick<AllClusters, "clusters">): string {
  const rows = clusters.map(({ name, severity, text, status }) => [
    name,
    severity.toUpperCase(),
    status?.reign?.primary ?? "-",
    String(status?.members.length ?? "-"),
    text,
  ]);
  return renderTable(["cluster", "state", "primary", "members", "summary"], rows);
}
