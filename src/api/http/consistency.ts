import { t } from "elysia";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import type { ApiPorts } from "./ports.ts";
import { ApiProblem } from "./problem.ts";
import { readSnapshot, requireConsensus } from "./read-snapshot.ts";
import { PROPOSE_DEADLINE_MS } from "./submit.ts";

/** The query parameter that chooses how current the answer of a read must be. */
export const CONSISTENCY = {
  consistency: t.Optional(
    t.Union([t.Literal("local"), t.Literal("linearizable")], {
      default: "local",
      description:
        "`linearizable`: wait until this member knows all changes that were committed before the request",
    }),
  ),
};

/**
 * Returns the current snapshot. With `linearizable` the snapshot includes every change that any leader
 * committed before the call. That guarantee needs no write to the Raft log.
 *
 * @throws {ApiProblem} 503 `no-leader` if no member can confirm the state in time, and the errors of
 * `readSnapshot`.
 */
export async function readSnapshotWithConsistency(
  ports: ApiPorts,
  { consistency }: { readonly consistency?: unknown },
): Promise<ClusterSnapshot> {
  if (consistency === "linearizable") {
    const barrierResult = await requireConsensus(ports).barrier(PROPOSE_DEADLINE_MS);
    if (barrierResult.kind === "unknown") {
      throw new ApiProblem({
        status: 503,
        code: "no-leader",
        detail: `No member can confirm the current state (${barrierResult.reason}).`,
        hint: "A majority of the Raft voters must be up and reach each other. Without ?consistency=linearizable the answer is what this member knows.",
        headers: { "retry-after": "1" },
      });
    }
  }
  return readSnapshot(ports);
}
