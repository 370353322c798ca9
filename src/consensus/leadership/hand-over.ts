/**
 * Decides when a Raft leader that still works, but is too slow or has a full disk, transfers its leadership
 * to a healthier member. The decision is a pure function of measurements.
 *
 * A member sends no heartbeats while it writes to its Raft log, because one thread does both. If a write
 * hangs for longer than an election takes, the other members elect a new leader anyway. This file therefore
 * deals with disks and CPUs that are slow repeatedly.
 */
import type { MemberId } from "../../base/ids.ts";
import type { HostReport } from "../../peer/status-codec.ts";

/** The measurements in a `HostReport` on which a leadership transfer depends. */
type HostHealth = Omit<HostReport, "stateHash">;

export interface KnownHealth extends HostHealth {
  readonly memberId: MemberId;
  readonly atMs: number;
}

export interface HandOverView {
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
  };
  /** The voters that answer the leader and have nearly the entire Raft log. */
  readonly candidateIds: readonly MemberId[];
  readonly health: readonly KnownHealth[];
}

export type HandOver =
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
export const LATE_FOR_MS = 10_000;
/**
 * The new leader's measurement must be better by this factor. Otherwise the leadership would move back and
 * forth between equally slow hosts.
 */
export const BETTER_BY = 2;
/** Health reports that are older than this are ignored. */
export const HEALTH_FRESH_MS = 2000;
/** How long a new leader waits before its first transfer, and between two attempts. */
export const CALM_MS = 10_000;

export function decideHandOver(view: HandOverView): HandOver {
  const trouble = troubleOf(view);
  if (trouble === null) return { kind: "stay", reason: "this member is healthy" };
  // A new leader with a full disk does not wait, because it may soon have to exit.
  if (!view.own.isDiskFull && view.nowMs - view.leadingSinceMs < CALM_MS) {
    return {
      kind: "stay",
      reason: `${trouble.reason}, but it has been leader for less than ${CALM_MS / 1000} s`,
    };
  }
  if (view.triedAtMs !== null && view.nowMs - view.triedAtMs < CALM_MS) {
    return { kind: "stay", reason: `${trouble.reason}, but it has just tried to step down` };
  }
  const to = bestOf(view, trouble.measure);
  // A member that has not reported a full disk may have free space. If all disks are full, the leader stays:
  // otherwise the leadership would circulate, and no leader would last long enough to decide anything.
  const mayHaveRoom = (id: MemberId) => !view.health.some((one) => one.memberId === id && one.isDiskFull);
  if (to === null && !(view.own.isDiskFull && view.candidateIds.some(mayHaveRoom)))
    return { kind: "stay", reason: `${trouble.reason}, but no other voter is known to be healthier` };
  return { kind: "hand-over", to, reason: trouble.reason };
}

interface Trouble {
  readonly reason: string;
  readonly measure: (health: HostHealth) => number;
}

function troubleOf({ own, nowMs }: HandOverView): Trouble | null {
  if (own.isDiskFull) return { reason: "the disk is full", measure: ({ commitWorstMs }) => commitWorstMs };
  const isSlow = own.slowCommits >= SLOW_COMMITS_MIN || own.commitWorstMs > COMMIT_HANGS_MS;
  if (isSlow) {
    const worst = Math.round(own.commitWorstMs);
    return {
      reason: `the disk is slow (${own.slowCommits} recent Raft log writes took over ${COMMIT_SLOW_MS} ms, the slowest ${worst} ms)`,
      measure: ({ commitWorstMs }) => commitWorstMs,
    };
  }
  const lateForMs = own.lateSinceMs === null ? 0 : nowMs - own.lateSinceMs;
  if (lateForMs < LATE_FOR_MS) return null;
  return {
    reason: `this process has been scheduled up to ${Math.round(own.latenessMs)} ms late for ${Math.round(lateForMs / 1000)} s`,
    measure: ({ latenessMs }) => latenessMs,
  };
}

/**
 * Returns the candidate with the best value of `measure`, or null if none qualifies. A candidate must have
 * free space. Unless the leader's disk is full, it must also be healthy and clearly better than the leader.
 */
function bestOf(view: HandOverView, measure: Trouble["measure"]): MemberId | null {
  const { own, nowMs, heartbeatMs, candidateIds, health } = view;
  let best: KnownHealth | null = null;
  for (const one of health) {
    if (!candidateIds.includes(one.memberId) || one.memberId === view.selfId) continue;
    if (nowMs - one.atMs > HEALTH_FRESH_MS || one.isDiskFull) continue;
    const isWell = one.commitWorstMs <= COMMIT_SLOW_MS && one.latenessMs <= heartbeatMs;
    if (!own.isDiskFull && (!isWell || measure(one) * BETTER_BY > measure(own))) continue;
    if (best === null || measure(one) < measure(best)) best = one;
  }
  return best?.memberId ?? null;
}
