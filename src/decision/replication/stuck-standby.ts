/** What a standby does about an obstacle to its replay (`cluster/replication/replay-obstacle.ts`). */
import { formatLsn, type Lsn } from "../../base/lsn.ts";
import { isNeverSynchronous } from "../../cluster/failover/outside-cohort.ts";
import type { Member } from "../../cluster/member.ts";
import type { Observation, Recovery, StandbyStatus } from "../../cluster/observation.ts";
import type { Reign } from "../../cluster/state.ts";
import { forkOf } from "../failover/lineage.ts";
import type { MemberView } from "../member-view.ts";
import { stopStandby } from "../members/planned-stops.ts";
import { act, type Plan } from "../plan.ts";
import { CLONE_REASONS } from "./clone-reasons.ts";
import { isReplayHeld } from "./held-replay.ts";

/** A standby that is just changing its timeline has the same files for a moment. */
const RESTART_AFTER_MS = 1_000;

const WHY_RESTART = {
  "lost-timeline": "it waits for a timeline whose primary was lost",
  "torn-record": "it waits for the rest of a WAL record that the old primary did not finish",
  "damaged-wal": "it waits at damaged WAL that is not part of the new timeline",
} as const;

/** Stops the standby, and the next turn starts it. Null: a restart is not what it needs. */
export function restartIfStuck(view: MemberView, reign: Reign, postgres: StandbyStatus): Plan | null {
  const { obstacle } = view;
  if (obstacle == null || obstacle.forMs < RESTART_AFTER_MS) return null;
  if (obstacle.kind === "damaged-wal" && !isLeftBehind(reign, postgres, obstacle.atLsn)) return null;
  // A restart would end a pause of replay, which may be all that keeps a dropped table.
  if (isReplayHeld(postgres)) return null;
  return { ...act("restarting-stuck", stopStandby(view)), detail: WHY_RESTART[obstacle.kind] };
}

/** The primary's timeline forks from the standby's before this position, so nobody needs the WAL there. */
function isLeftBehind(reign: Reign, { timeline }: StandbyStatus, lsn: Lsn): boolean {
  const fork = forkOf(reign, timeline);
  return fork !== null && fork.lsn <= lsn;
}

/** The archive may supply a whole copy of the segment. A running standby never asks its primary for WAL that it has received. */
const RESTORE_MS = 3_000;

/** Why only a clone helps a standby of this epoch that cannot replay what it has confirmed. Null: it can, or that may still pass. */
export function whyBeyondReplay(view: MemberView, reign: Reign, postgres: StandbyStatus): string | null {
  const { state, obstacle, promises, reignKnownMs } = view;
  if (obstacle?.kind !== "damaged-wal" || promises.walEpoch !== reign.epoch) return null;
  // On a standby cluster the source may have the same damage, and the copy would be all that is left.
  if (state.following != null || isLeftBehind(reign, postgres, obstacle.atLsn)) return null;
  if (Math.min(obstacle.forMs, reignKnownMs) < RESTORE_MS) return null;
  return `${CLONE_REASONS.walDamaged} ${formatLsn(obstacle.atLsn)}`;
}

/**
 * A standby that starts fetches the damaged segment again from its beginning. The primary that sent the damage may have zeros there, which
 * would replace whole WAL. So the standby gets no connection until it has replayed all that it has confirmed.
 *
 * @param reachedLsn how far it is known to get.
 */
export function mayRefetchDamage(
  { confirmedWal, promises, state }: MemberView,
  { epoch, lineage }: Reign,
  reachedLsn = 0,
): boolean {
  if (confirmedWal == null || promises.walEpoch !== epoch || state.following != null) return false;
  return confirmedWal.timeline === lineage?.timeline && reachedLsn < confirmedWal.lsn;
}

/** Another member is appointed within this time if it can be, and then a pause of replay stays. */
const KEEP_PAUSE_MS = 5_000;

/** The pledged standby has received the WAL that the cluster doubts, and only its replay can show whether that is whole. */
export function mustReplayDoubtedWal(
  { fenceKnownMs }: MemberView,
  { doubtedLsn }: Reign,
  postgres: StandbyStatus,
): boolean {
  const { replayedLsn, receivedLsn, damagedAtLsn, late, isPaused, walReceiver } = postgres;
  if (doubtedLsn === undefined || damagedAtLsn !== undefined || late !== undefined) return false;
  if (walReceiver !== null || (isPaused === true && (fenceKnownMs ?? 0) < KEEP_PAUSE_MS)) return false;
  return replayedLsn < doubtedLsn && doubtedLsn <= receivedLsn;
}

/** A standby that has just started sleeps for moments although it has WAL left to replay. */
const INCONSISTENT_MS = 10_000;

/** Why only a clone helps such a standby, if it waits for WAL before it can open. Null: that may still pass. */
export function whyNeverConsistent({ startingMs }: MemberView, { consistentAt }: Recovery): string | null {
  return (startingMs ?? 0) < INCONSISTENT_MS
    ? null
    : `${CLONE_REASONS.walDamaged} ${formatLsn(consistentAt.lsn)}`;
}

/**
 * Standbys with damaged WAL are cloned one at a time: those that can acknowledge commits first, and then in the order of the members. The first
 * copy, for which commits may be waiting, has the primary's disk and network to itself, and the others serve readers meanwhile.
 *
 * @returns the name of the member that goes first. Null: it is this member's turn.
 */
export function clonedBefore({ state, selfId, observations }: MemberView): string | null {
  const isAside = (member: Member) => isNeverSynchronous(state, member);
  const members = state.members.toSorted((one, other) => Number(isAside(one)) - Number(isAside(other)));
  const place = members.findIndex(({ id }) => id === selfId);
  const self = members[place];
  const first = members.find((member, at) => {
    const seen = observations.get(member.id);
    if (at === place || seen?.isConnected !== true) return false;
    if (isAside(member) && self !== undefined && !isAside(self)) return false;
    return seen.status.work?.kind === "clone" || (at < place && isAboutToBeCloned(seen));
  });
  return first?.name ?? null;
}

/** A member that cannot be cloned now, as for lack of room or because its replay is paused, holds nobody up. */
function isAboutToBeCloned({ status: { postgres, reason, copyTrouble } }: Observation): boolean {
  const isDamaged =
    postgres.kind === "standby" && postgres.damagedAtLsn !== undefined && postgres.isPaused !== true;
  return (
    isDamaged && copyTrouble === undefined && ["wal-damaged", "configuring", "recloning"].includes(reason)
  );
}
