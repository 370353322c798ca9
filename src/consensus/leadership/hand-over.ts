/**
 * Decides when a leader that still works, but is too slow, transfers its leadership to a healthier member. A pure function of
 * measurements.
 *
 * While a commit is written, the member is silent, because the same thread sends the heartbeats. If the disk hangs longer than an
 * election takes, the others elect a new leader anyway. So this is about disks and CPUs that are slow again and again.
 */
import type { MemberId } from "../../base/ids.ts";
import type { HostReport } from "../../peer/status-codec.ts";

/** The part of a host's report that matters here. */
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
  /** When this leader last tried a transfer. Null: never. */
  readonly triedAtMs: number | null;
  readonly own: HostHealth & {
    /** Commits of the last ten seconds that took longer than `COMMIT_SLOW_MS`. */
    readonly slowCommits: number;
    /**
     * Since when this thread wakes up late by more than half an election timeout. Null: it does not. On a busy host all members are
     * late by about a heartbeat, and moving the leadership does not help.
     */
    readonly lateSinceMs: number | null;
  };
  /** Voters that are heard and have nearly the whole log. */
  readonly candidateIds: readonly MemberId[];
  readonly health: readonly KnownHealth[];
}

export type HandOver =
  | { readonly kind: "stay"; readonly reason: string }
  /** `to` null: Raft chooses, because no member has reported its health. */
  | { readonly kind: "hand-over"; readonly to: MemberId | null; readonly reason: string };

/** A commit that takes longer counts as slow. */
export const COMMIT_SLOW_MS = 250;
/** A single slow commit does not count. */
export const SLOW_COMMITS_MIN = 3;
/** One commit that takes this long is enough: the next one could cost the leadership anyway. */
export const COMMIT_HANGS_MS = 1000;
/** How long wake-ups must be late. */
export const LATE_FOR_MS = 10_000;
/** A successor must be better by this factor. Otherwise the leadership would move between equally slow hosts. */
export const BETTER_BY = 2;
/** Older reports do not count. */
export const HEALTH_FRESH_MS = 2000;
/** How long a new leader keeps the leadership, and how long it waits between two attempts. */
export const CALM_MS = 10_000;

export function decideHandOver(view: HandOverView): HandOver {
  const trouble = troubleOf(view);
  if (trouble === null) return { kind: "stay", reason: "this member is healthy" };
  // With a full disk the leader may soon have to end, so it does not wait.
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
  // A member of which nothing is known may have room. Among full disks the leadership would go round, and nobody would decide.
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

/** The candidate with the best value of this measurement, if it has no other problem and is clearly better. */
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
