/** What the loops that watch the whole cluster are given, and how they look at the cluster and write to its log. */
import type { Clock } from "../../base/clock.ts";
import type { MemberId } from "../../base/ids.ts";
import type { Log } from "../../base/log.ts";
import type { Change } from "../../cluster/command.ts";
import type { Consensus } from "../../cluster/consensus.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import { memberName } from "../../cluster/state.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";

export interface Watcher {
  readonly selfId: MemberId;
  readonly consensus: Consensus;
  readonly status: () => MemberStatus | null;
  readonly newId: () => string;
  readonly clock: Clock;
  readonly log: Log;
}

/** Short, because a member that stops waits for it. */
export const CONSENSUS_DEADLINE_MS = 2_000;

/** The cluster as this member sees it now. */
export function snapshotOf({ selfId, consensus, status, clock }: Watcher): ClusterSnapshot {
  const { state, raft, appliedIndex, observations } = consensus;
  const [nowMs, nowWallMs] = [clock.nowMs(), clock.wallMs()];
  return { selfId, selfStatus: status(), state, raft, appliedIndex, observations, nowMs, nowWallMs };
}

/** @returns whether it is known to be in the log. If not, a later look finds the same again. */
export async function record(
  { selfId, consensus, newId, clock, log }: Watcher,
  change: Change,
): Promise<boolean> {
  const command = { id: newId(), atMs: clock.wallMs(), by: memberName(consensus.state, selfId), change };
  const result = await consensus.propose(command, CONSENSUS_DEADLINE_MS);
  if (result.kind === "applied" && result.outcome.ok) return true;
  const why = result.kind === "applied" ? JSON.stringify(result.outcome) : result.reason;
  log.warn("member.not-recorded", { what: change.kind, why });
  return false;
}
