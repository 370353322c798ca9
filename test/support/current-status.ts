/** A member's status with every change that was committed before, through whichever member. */
import type { ClusterDocument } from "../../src/api/status/cluster-documents.ts";
import type { ApiClient } from "../../src/cli/client/client.ts";

/** A member that has just lost its leader cannot confirm anything, and must not hold up a test that goes on without one. */
const CONFIRM_MS_MAX = 2_000;

/** @returns null if the member cannot confirm its state now. */
export async function currentStatus(api: ApiClient): Promise<ClusterDocument | null> {
  try {
    return await api.get<ClusterDocument>("/v1/cluster?consistency=linearizable", CONFIRM_MS_MAX);
  } catch (error) {
    if (error instanceof Error && error.name === "CliError") return null;
    throw error;
  }
}
