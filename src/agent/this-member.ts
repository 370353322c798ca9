/**
 * The member that this process runs: the dependencies that each of its loops receives, and functions with
 * which loops read the cluster state and propose commands.
 */
import type { Clock } from "../base/clock.ts";
import type { MemberId } from "../base/ids.ts";
import type { Log } from "../base/log.ts";
import type { Change } from "../cluster/command.ts";
import type { Consensus, ProposeResult } from "../cluster/consensus.ts";
import type { MemberStatus } from "../cluster/observation.ts";
import { memberName } from "../cluster/state.ts";
import type { ClusterSnapshot } from "../decision/cluster-snapshot.ts";

export interface ThisMember {
  readonly selfId: MemberId;
  readonly consensus: Consensus;
  /** Returns the status from this member's last check. Null before the first check. */
  readonly status: () => MemberStatus | null;
  readonly newId: () => string;
  readonly clock: Clock;
  readonly log: Log;
}

export type Proposer = Pick<ThisMember, "selfId" | "consensus" | "newId" | "clock">;

/** Returns the cluster as this member sees it now. */
export function snapshotOf({ selfId, consensus, status, clock }: ThisMember): ClusterSnapshot {
  const { state, raft, appliedIndex, observations } = consensus;
  const [nowMs, nowWallMs] = [clock.nowMs(), clock.wallMs()];
  return { selfId, selfStatus: status(), state, raft, appliedIndex, observations, nowMs, nowWallMs };
}

/**
 * Checks whether this member is the Raft leader, and has applied an entry of its own term, so that it may
 * make decisions.
 */
export function isReadyLeader({ consensus: { raft } }: Pick<ThisMember, "consensus">): boolean {
  return raft.role === "leader" && raft.isReady;
}

/** Checks whether this member is the appointed primary, and its epoch is not fenced. */
export function isActivePrimary({ selfId, consensus }: ThisMember): boolean {
  const { reign } = consensus.state;
  return reign?.primaryId === selfId && reign.fence === null;
}

/**
 * Checks whether this member is the unfenced primary, and its PostgreSQL was out of recovery at the last
 * check.
 */
export function servesWrites(self: ThisMember): boolean {
  return isActivePrimary(self) && self.status()?.postgres.kind === "primary";
}

/** Proposes a change to the Raft log once, without a retry. */
export function propose(
  { selfId, consensus, newId, clock }: Proposer,
  change: Change,
  deadlineMs: number,
  by = memberName(consensus.state, selfId),
): Promise<ProposeResult> {
  return consensus.propose({ id: newId(), atMs: clock.wallMs(), by, change }, deadlineMs);
}
