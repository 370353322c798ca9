/** Decides how current the cluster state must be on which a read or a write is based. */
import { t } from "elysia";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import type { ApiPorts } from "./ports.ts";
import { ApiProblem } from "./problem.ts";
import { readSnapshot, requireConsensus } from "./read-snapshot.ts";
import { noLeaderProblem, PROPOSE_DEADLINE_MS } from "./submit.ts";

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

/** How long a write that also works without a majority waits to catch up, because an outage may need it. */
const BEST_EFFORT_CATCH_UP_MS = 1_000;

/** The reason why a write could not catch up with the leader, and whether that rules the write out. */
export interface Staleness {
  readonly reason: string;
  readonly needsMajority: boolean;
}

/**
 * Waits until this member has applied every change that any member has confirmed. Without this wait, a write
 * could be authorized, refused or found to change nothing by a state that lacks its caller's previous change.
 *
 * @returns null if this member has caught up, or has no cluster state.
 */
export async function catchUpBeforeWrite(ports: ApiPorts, needsMajority: boolean): Promise<Staleness | null> {
  const deadlineMs = needsMajority ? PROPOSE_DEADLINE_MS : BEST_EFFORT_CATCH_UP_MS;
  const result = await ports.consensus()?.barrier(deadlineMs);
  return result?.kind === "unknown" ? { reason: result.reason, needsMajority } : null;
}

/**
 * Runs a write on a member that could not catch up, if the write works without a majority. A refusal may then
 * rest on an old state, so it tells the client to retry.
 *
 * @throws {ApiProblem} 503 `no-leader`
 */
export async function writeWhileStale(
  { reason, needsMajority }: Staleness,
  write: () => Promise<Response>,
): Promise<Response> {
  if (needsMajority) throw noLeaderProblem(reason);
  const response = await write();
  if (response.status === 404 || response.status === 412) throw noLeaderProblem(reason);
  if (response.status === 409) response.headers.set("retry-after", "1");
  return response;
}
