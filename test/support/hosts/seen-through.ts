/** A look at a cluster through the socket of one member. */
import type { ClusterDocument } from "../../../src/api/status/cluster-documents.ts";
import { ApiClient } from "../../../src/cli/client/client.ts";

/** Null: nobody is there yet, or any more. */
export async function seenThrough(path: string): Promise<ClusterDocument | null> {
  const api = new ApiClient({ token: null, targets: [{ kind: "unix", path }] });
  try {
    return await api.get<ClusterDocument>("/v1/cluster", 2_000);
  } catch (error) {
    if (error instanceof Error && error.name === "CliError") return null;
    throw error;
  }
}
