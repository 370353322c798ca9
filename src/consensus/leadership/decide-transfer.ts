/**
 * Decides when a Raft leader that still works, but is too slow, has a full disk or a main thread that hangs,
 * transfers its leadership to a healthier member. The decision is a pure function of measurements.
 *
 * A member sends no heartbeats while it writes to its Raft log, because one thread does both. If a write
 * hangs for longer than an election takes, the other members elect a new leader anyway. This file therefore
 * deals with disks and CPUs that are slow repeatedly.
 */
import type { MemberId } from "../../base/ids.ts";
import { STATUS_DUE_AFTER_MS } from "../../cluster/monitoring/current-status.ts";
import type { HostReport } from "../../peer/status-codec.ts";

/** The measurements in a `HostReport` on which a leadership transfer depends. */
type HostHealth = Omit<HostReport, "stateHash">;

export interface MemberHealthReport extends HostHealth {
  readonly memberId: MemberId;
  readonly atMs: number;
}

export interface LeadershipTransferView {
  readonly nowMs: number;
  readonly selfId: MemberId;
  readonly heartbeatMs: number;
  readonly leadingSinceMs: number;
  /** When this leader last attempted a transfer. Null if it has not attempted one. */
  readonly triedAtMs: number | null;
  readonly own: HostHealth & {
    /** The number of Raft log writes in the last ten seconds that took longer than `COMMIT_SLOW_MS`. */
    readonly slowCommits: number;
    /**
     * Since when this thread has been waking late by more than half an election timeout. Null if it wakes in
     * time. A lower limit would not help: on a busy host all members are late by about a heartbeat interval,
     * wherever the leadership is.
     */
    readonly lateSinceMs: number | null;
    /** When the main thread last published the member's status. Absent if it has published none. */
    readonly statusAtMs?: number | undefined;
  };
  /** The voters that answer the leader and have nearly the entire Raft log. */
  readonly candidateIds: readonly MemberId[];
  readonly health: readonly MemberHealthReport[];
}

export type LeadershipTransferDecision =
  | { readonly kind: "stay"; readonly reason: string }
  /**
   * If `to` is null, Raft chooses the new leader. That happens if the leader's disk is full and no candidate
   * has recently reported free space.
   */
  | { readonly kind: "hand-over"; readonly to: MemberId | null; readonly reason: string };

/** A write to the Raft log that takes longer than this is considered slow. */
export const COMMIT_SLOW_MS = 250;
/** The number of recent slow writes that justifies a transfer. A single slow write does not. */
export const SLOW_COMMITS_MIN = 3;
/**
 * One write that takes longer than this justifies a transfer, because the next such write could cost the
 * leadership anyway.
 */
export const COMMIT_HANGS_MS = 1000;
/** How long the thread must keep waking late before the leadership is transferred. */
export const LATE_WAKEUP_PERIOD_MS_MIN = 10_000;
/**
 * The new leader's measurement must be better by this factor. Otherwise the leadership would move back and
 * forth between equally slow hosts.
 */
export const IMPROVEMENT_FACTOR_MIN = 2;
/** Health reports that are older than this are ignored. */
export const HEALTH_REPORT_AGE_MS_MAX = 2000;
/** How long a new leader waits before its first transfer, and between two attempts. */
export const TRANSFER_COOLDOWN_MS = 10_000;

export function decideLeadershipTransfer(view: LeadershipTransferView): LeadershipTransferDecision {
  const problem = leaderProblemOf(view);
  if (problem === null) return { kind: "stay", reason: "this member is healthy" };
  // A new leader with a full disk does not wait, because it may soon have to exit.
  if (!view.own.isDiskFull && view.nowMs - view.leadingSinceMs < TRANSFER_COOLDOWN_MS) {
    return {
      kind: "stay",
      reason: `${problem.reason}, but it has been leader for less than ${TRANSFER_COOLDOWN_MS / 1000} s`,
    };
  }
  if (view.triedAtMs !== null && view.nowMs - view.triedAtMs < TRANSFER_COOLDOWN_MS) {
    return { kind: "stay", reason: `${problem.reason}, but it has just tried to step down` };
  }
  const to = bestCandidateOf(view, problem.measure);
  // A member that has not reported a full disk may have free space. If all disks are full, the leader stays:
  // otherwise the leadership would circulate, and no leader would last long enough to decide anything.
  const mayHaveFreeSpace = (id: MemberId) =>
    !view.health.some((report) => report.memberId === id && report.isDiskFull);
  if (to === null && !(view.own.isDiskFull && view.candidateIds.some(mayHaveFreeSpace)))
    return { kind: "stay", reason: `${problem.reason}, but no other voter is known to be healthier` };
  return { kind: "hand-over", to, reason: problem.reason };
}

interface LeaderProblem {
  readonly reason: string;
  readonly measure: (health: HostHealth) => number;
}

function leaderProblemOf({ own, nowMs }: LeadershipTransferView): LeaderProblem | null {
  if (own.isDiskFull) return { reason: "the disk is full", measure: ({ commitWorstMs }) => commitWorstMs };
  // The main thread makes the leader's decisions, so no failover starts while it hangs.
  const statusAgeMs = nowMs - (own.statusAtMs ?? nowMs);
  if (statusAgeMs >= 2 * STATUS_DUE_AFTER_MS)
    return {
      reason: `the main thread has published no status for ${Math.round(statusAgeMs / 1000)} s`,
      measure: () => 0,
    };
  const isSlow = own.slowCommits >= SLOW_COMMITS_MIN || own.commitWorstMs > COMMIT_HANGS_MS;
  if (isSlow) {
    const worstMs = Math.round(own.commitWorstMs);
    return {
      reason: `the disk is slow (${own.slowCommits} recent Raft log writes took over ${COMMIT_SLOW_MS} ms, the slowest ${worstMs} ms)`,
      measure: ({ commitWorstMs }) => commitWorstMs,
    };
  }
  const lateForMs = own.lateSinceMs === null ? 0 : nowMs - own.lateSinceMs;
  if (lateForMs < LATE_WAKEUP_PERIOD_MS_MIN) return null;
  return {
    reason: `this process has been scheduled up to ${Math.round(own.latenessMs)} ms late for ${Math.round(lateForMs / 1000)} s`,
    measure: ({ latenessMs }) => latenessMs,
  };
}

/**
 * Returns the candidate with the best value of `measure`, or null if none qualifies. A candidate must have
 * free space. Unless the leader's disk is full, it must also be healthy and clearly better than the leader.
 */
function bestCandidateOf(view: LeadershipTransferView, measure: LeaderProblem["measure"]): MemberId | null {
  const { own, nowMs, heartbeatMs, candidateIds, health } = view;
  let best: MemberHealthReport | null = null;
  for (const report of health) {
    if (!candidateIds.includes(report.memberId) || report.memberId === view.selfId) continue;
    if (nowMs - report.atMs > HEALTH_REPORT_AGE_MS_MAX || report.isDiskFull) continue;
    const isHealthy = report.commitWorstMs <= COMMIT_SLOW_MS && report.latenessMs <= heartbeatMs;
    if (!own.isDiskFull && (!isHealthy || measure(report) * IMPROVEMENT_FACTOR_MIN > measure(own))) continue;
    if (best === null || measure(report) < measure(best)) best = report;
  }
  return best?.memberId ?? null;
}
