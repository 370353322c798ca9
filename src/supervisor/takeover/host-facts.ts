import { err, ok } from "../../base/result.ts";
import type { HostFacts } from "../../cluster/takeover/host.ts";
import type { ExistingData } from "../existing-data.ts";
import { RequestRefused } from "../refused.ts";

/** What this host says for the plan of a takeover. Changes nothing. */
export async function readHostFacts(existing: ExistingData): Promise<HostFacts> {
  const server = await existing.describe().then(ok, (error: unknown) => {
    if (error instanceof RequestRefused) return err(error.message);
    throw error;
  });
  return {
    // One on each line.
    server,
  };
}
