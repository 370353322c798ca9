/**
 * Decides what a standby does about an obstacle to its WAL replay (`cluster/replication/replay-obstacle.ts`):
 * restart, wait, or get a new clone. A standby whose WAL receiver cannot start may be restarted too.
 */
import { comparePositions, formatLsn, type Lsn, mayBeInsideRecord, type Position } from "../../base/lsn.ts";
import { isNeverSynchronous } from "../../cluster/failover/non-synchronous-standbys.ts";
import type { Member } from "../../cluster/member.ts";
import type {
  Observation,
  PostgresStatus,
  RecoveryToConsistency,
  StandbyStatus,
} from "../../cluster/observation.ts";
import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import type { MemberView } from "../member-view.ts";
import { stopStandby } from "../members/planned-stops.ts";
import { act, type Plan } from "../plan.ts";
import { switchPointOf } from "../safety/lineage.ts";
import { isReplayBlocked } from "./blocked-replay.ts";
import { CLONE_REASONS } from "./clone-reasons.ts";

/**
 * How long an obstacle must last before a restart. A standby that is just switching its timeline briefly has
 * the same WAL files as a stuck one.
 */
const RESTART_AFTER_MS = 1_000;

const RESTART_REASONS = {
  "lost-timeline": "it waits for a timeline whose primary was lost",
  "torn-record": "it waits for the rest of a WAL record that the old primary did not finish",
  "damaged-wal": "it waits at damaged WAL that is not part of the new timeline",
} as const;

/**
 * Returns the plan that stops a stuck standby, which the member's next iteration starts again. Null if the
 * standby does not need a restart.
 */
export function restartIfStuck(view: MemberView, reign: EpochState, postgres: StandbyStatus): Plan | null {
  const { obstacle } = view;
  if (obstacle == null || obstacle.forMs < RESTART_AFTER_MS) return null;
  if (obstacle.kind === "damaged-wal" && !isPastTimelineSwitch(reign, postgres, obstacle.atLsn)) return null;
  // A restart would resume paused replay, and the pause may be all that preserves a dropped table.
  if (isReplayBlocked(postgres)) return null;
  return { ...act("restarting-stuck", stopStandby()), detail: RESTART_REASONS[obstacle.kind] };
}

/**
 * Checks whether a standby has no stream although it has replayed all its WAL. PostgreSQL starts a WAL
 * receiver only then, so replay that is behind, paused or blocked is no sign of a faulty receiver.
 */
export function isOnlyWaitingForStream(postgres: PostgresStatus): boolean {
  if (postgres.kind === "starting") return postgres.isWaitingForWal === true;
  if (postgres.kind !== "standby" || postgres.walReceiver?.status === "streaming") return false;
  const { receivedLsn, replayedLsn, unfedMs = 0, isReplayingOwnWal, isPaused, isHeldUp } = postgres;
  if (isReplayingOwnWal || isPaused || isHeldUp) return false;
  return replayedLsn >= receivedLsn || (mayBeInsideRecord(receivedLsn) && unfedMs >= RESTART_AFTER_MS);
}

/**
 * Returns the plan that stops a standby whose WAL receiver does not start, if PostgreSQL's programs were
 * replaced under the running server. Otherwise returns null. The next server runs the installed programs, so
 * it is not restarted again.
 */
export function restartIfProgramReplaced(view: MemberView, postgres: PostgresStatus): Plan | null {
  const { receiverProblem, instance } = view;
  if (receiverProblem?.needsRestart !== true || receiverProblem.instance !== instance) return null;
  // A WAL receiver that exists may be about to stream. One that cannot load its library exits at once.
  const hasReceiver = postgres.kind === "standby" && postgres.walReceiver !== null;
  if (hasReceiver || !isOnlyWaitingForStream(postgres)) return null;
  const detail = "its WAL receiver does not start, and PostgreSQL was updated under the running server";
  return { ...act("restarting-stuck", stopStandby()), detail };
}

/**
 * Checks whether the primary's timeline branches off the standby's at or before the given position, so that
 * nobody needs the WAL from there on.
 */
function isPastTimelineSwitch(reign: EpochState, { timeline }: StandbyStatus, lsn: Lsn): boolean {
  const switchPoint = switchPointOf(reign, timeline);
  return switchPoint !== null && switchPoint.lsn <= lsn;
}

/**
 * How long a standby with damaged WAL waits before it is cloned, because the archive may supply an intact
 * copy of the segment. The primary will not: a running standby never asks for WAL that it has already
 * received.
 */
const ARCHIVE_REPAIR_WAIT_MS = 3_000;

/**
 * Returns why only a clone can help a standby that cannot replay WAL which it has acknowledged.
 * Null if the standby can replay that WAL, or if the problem may still resolve itself.
 */
export function whyDamageNeedsClone(
  view: MemberView,
  reign: EpochState,
  postgres: StandbyStatus,
): string | null {
  const { state, obstacle, promises, reignKnownMs } = view;
  const damagedAt = { timeline: postgres.timeline, lsn: postgres.damagedAtLsn ?? postgres.replayedLsn };
  const divergence = whyDivergedBeyondGap(view, reign, damagedAt);
  if (divergence !== null) return divergence;
  if (obstacle?.kind !== "damaged-wal" || promises.walEpoch !== reign.epoch) return null;
  // A member of a standby cluster is not cloned, because the source may have the same damage, and the
  // member's data would be the only copy left.
  if (state.following != null || isPastTimelineSwitch(reign, postgres, obstacle.atLsn)) return null;
  if (Math.min(obstacle.forMs, reignKnownMs) < ARCHIVE_REPAIR_WAIT_MS) return null;
  return `${CLONE_REASONS.walDamaged} ${formatLsn(obstacle.atLsn)}`;
}

/**
 * Returns the reason for a clone of a standby whose replay stops at `damagedAt`, before the switch point, and that
 * has old WAL beyond the switch point. With its gap filled it would replay that WAL, and could then neither follow
 * nor be seen to have diverged. Null for every other standby.
 */
export function whyDivergedBeyondGap(
  { confirmedWal }: MemberView,
  reign: EpochState,
  damagedAt: Position,
): string | null {
  if (confirmedWal == null) return null;
  const switchPoint = switchPointOf(reign, confirmedWal.timeline);
  const hasDiverged =
    switchPoint !== null &&
    comparePositions(damagedAt, switchPoint) < 0 &&
    switchPoint.lsn < confirmedWal.lsn;
  return hasDiverged ? `${CLONE_REASONS.walDamaged} ${formatLsn(damagedAt.lsn)}` : null;
}

/**
 * Checks whether connecting to the primary could replace intact WAL with damaged WAL:
 * 1. A standby that starts fetches the damaged segment again from its beginning.
 * 2. The primary that sent the damage may have zeros in that part of the segment.
 * 3. The zeros would overwrite WAL that is intact on the standby.
 *
 * So the standby gets no connection until it has replayed all WAL that it has acknowledged.
 *
 * @param reachedLsn the position that the standby's replay is known to reach.
 */
export function mayRefetchDamage(
  { confirmedWal, promises, state }: MemberView,
  { epoch, lineage }: EpochState,
  reachedLsn = 0,
): boolean {
  if (confirmedWal == null || promises.walEpoch !== epoch || state.following != null) return false;
  return confirmedWal.timeline === lineage?.timeline && reachedLsn < confirmedWal.lsn;
}

/**
 * How long a standby's paused replay stays paused after a failover has fenced the old primary. If another
 * member can be chosen as successor, that happens within this time, and the pause is preserved.
 */
const KEEP_REPLAY_PAUSED_AFTER_FENCE_MS = 5_000;

/**
 * Checks whether a pledged standby (one that has recorded that it accepts no more WAL from the old primary)
 * must replay up to `doubtedLsn`. The standby has received WAL that may be zeros because segments vanished on
 * the primary, and only replay can show whether that WAL is intact.
 */
export function mustReplayPossiblyZeroedWal(
  { fenceKnownMs }: MemberView,
  { doubtedLsn }: EpochState,
  postgres: StandbyStatus,
): boolean {
  const { replayedLsn, receivedLsn, damagedAtLsn, late, isPaused, walReceiver } = postgres;
  if (doubtedLsn === undefined || damagedAtLsn !== undefined || late !== undefined) return false;
  if (walReceiver !== null || (isPaused === true && (fenceKnownMs ?? 0) < KEEP_REPLAY_PAUSED_AFTER_FENCE_MS))
    return false;
  return replayedLsn < doubtedLsn && doubtedLsn <= receivedLsn;
}

/**
 * How long a starting standby may wait for WAL before it is cloned. A standby that has just started sleeps
 * briefly even though it has WAL left to replay.
 */
const CONSISTENCY_WAIT_MS = 10_000;

/**
 * Returns why only a clone can help a standby with damaged WAL that waits for more WAL before it can become
 * consistent. Null if the wait may still end by itself.
 */
export function whyNeverConsistent(
  { startingMs }: MemberView,
  { consistentAt }: RecoveryToConsistency,
): string | null {
  return (startingMs ?? 0) < CONSISTENCY_WAIT_MS
    ? null
    : `${CLONE_REASONS.walDamaged} ${formatLsn(consistentAt.lsn)}`;
}

/**
 * Decides which member is cloned before this one. Standbys with damaged WAL are cloned one at a time: first
 * those that can acknowledge commits, and then in the order of the members. The first clone, for which
 * commits may be waiting, thus has the primary's disk and network to itself, and the other standbys serve
 * readers in the meantime.
 *
 * @returns the name of the member that goes first, or null if this member may be cloned now.
 */
export function memberToCloneFirst({ state, selfId, observations }: MemberView): string | null {
  const isNeverSync = (member: Member) => isNeverSynchronous(state, member);
  const members = state.members.toSorted(
    (one, other) => Number(isNeverSync(one)) - Number(isNeverSync(other)),
  );
  const ownIndex = members.findIndex(({ id }) => id === selfId);
  const self = members[ownIndex];
  const first = members.find((member, index) => {
    const observation = observations.get(member.id);
    if (index === ownIndex || observation?.isConnected !== true) return false;
    if (isNeverSync(member) && self !== undefined && !isNeverSync(self)) return false;
    return observation.status.work?.kind === "clone" || (index < ownIndex && isAboutToBeCloned(observation));
  });
  return first?.name ?? null;
}

/**
 * Checks whether a member is about to be cloned because of damaged WAL. A member that cannot be cloned now,
 * for example for lack of disk space or because its replay is paused, does not delay the others.
 */
function isAboutToBeCloned({ status: { postgres, reason, copyTrouble } }: Observation): boolean {
  const isDamaged =
    postgres.kind === "standby" && postgres.damagedAtLsn !== undefined && postgres.isPaused !== true;
  return (
    isDamaged && copyTrouble === undefined && ["wal-damaged", "configuring", "recloning"].includes(reason)
  );
}
