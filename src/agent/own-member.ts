/** The member that this process is: what each of its loops is given, and how they look at the cluster and write to its log. */
import type { Clock } from "../base/clock.ts";
import type { MemberId } from "../base/ids.ts";
import type { Log } from "../base/log.ts";
import type { Change } from "../cluster/command.ts";
import type { Consensus, ProposeResult } from "../cluster/consensus.ts";
import type { MemberStatus } from "../cluster/observation.ts";
import { memberName } from "../cluster/state.ts";
import type { ClusterSnapshot } from "../decision/cluster-snapshot.ts";

export interface OwnMember {
  readonly selfId: MemberId;
  readonly consensus: Consensus;
  /** As of its last look. Null: it has not looked yet. */
  readonly status: () => MemberStatus | null;
  readonly newId: () => string;
  readonly clock: Clock;
  readonly log: Log;
}

export type Proposer = Pick<OwnMember, "selfId" | "consensus" | "newId" | "clock">;

/** The cluster as this member sees it now. */
export function snapshotOf({ selfId, consensus, status, clock }: OwnMember): ClusterSnapshot {
  const { state, raft, appliedIndex, observations } = consensus;
  const [nowMs, nowWallMs] = [clock.nowMs(), clock.wallMs()];
  return { selfId, selfStatus: status(), state, raft, appliedIndex, observations, nowMs, nowWallMs };
}

/** It leads, and may decide. */
export function leads({ consensus: { raft } }: Pick<OwnMember, "consensus">): boolean {
  return raft.role === "leader" && raft.isReady;
}

/** It is the appointed primary, and not fenced. */
export function reigns({ selfId, consensus }: OwnMember): boolean {
  const { reign } = consensus.state;
  return reign?.primaryId === selfId && reign.fence === null;
}

/** It reigns, and its PostgreSQL takes writes. */
export function servesWrites(self: OwnMember): boolean {
  return reigns(self) && self.status()?.postgres.kind === "primary";
}

/** Tries once to have a change agreed. */
export function propose(
  { selfId, consensus, newId, clock }: Proposer,
  change: Change,
  deadlineMs: number,
  by = memberName(consensus.state, selfId),
): Promise<ProposeResult> {
  return consensus.propose({ id: newId(), atMs: clock.wallMs(), by, change }, deadlineMs);
}
