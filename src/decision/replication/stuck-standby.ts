/** What a standby does about an obstacle to its replay (`cluster/replication/replay-obstacle.ts`). */
import { formatLsn } from "../../base/lsn.ts";
import { isCascaded, isNeverSynchronous } from "../../cluster/failover/outside-cohort.ts";
import type { Member } from "../../cluster/member.ts";
import type { Observation, Recovery, StandbyStatus } from "../../cluster/observation.ts";
import { memberById, type Reign } from "../../cluster/state.ts";
import type { MemberView } from "../member-view.ts";
import { stopStandby } from "../members/planned-stops.ts";
import { act, type Plan } from "../plan.ts";
import { CLONE_REASONS } from "./clone-reasons.ts";
import { isReplayHeld } from "./held-replay.ts";

/** A standby that is just changing its timeline has the same files for a moment. */
const RESTART_AFTER_MS = 1_000;

const WHY_RESTART = {
  "lost-timeline": "it waits for a timeline whose primary was lost",
  "torn-record": "it waits for the rest of a record that the old primary did not finish",
} as const;

/** Stops the standby, and the next turn starts it. Null: a restart is not what it needs. */
export function restartIfStuck(view: MemberView, postgres: StandbyStatus): Plan | null {
  const { obstacle } = view;
  if (obstacle == null || obstacle.kind === "damaged-wal" || obstacle.forMs < RESTART_AFTER_MS) return null;
  // A restart would end a pause of replay, which may be all that keeps a dropped table.
  if (isReplayHeld(postgres)) return null;
  return { ...act("restarting-stuck", stopStandby(view)), detail: WHY_RESTART[obstacle.kind] };
}

/**
 * PostgreSQL fetches a bad segment again by itself, which mends damage that arose on the standby. A cascading standby first gets the time
 * to turn to the primary.
 */
const REFETCH_MS = { direct: 3_000, cascading: 15_000 } as const;

/** Why only a clone helps a standby of this epoch that cannot replay what it has confirmed. Null: it can, or that may still pass. */
export function whyBeyondReplay(view: MemberView, reign: Reign): string | null {
  const { state, selfId, obstacle, promises, reignKnownMs } = view;
  if (obstacle?.kind !== "damaged-wal" || promises.walEpoch !== reign.epoch) return null;
  // On a standby cluster the source may have the same damage, and the copy would be all that is left.
  if (state.following != null) return null;
  const member = memberById(state, selfId);
  const isDirect = member === undefined || !isCascaded(state, reign.primaryId, member);
  if (Math.min(obstacle.forMs, reignKnownMs) < REFETCH_MS[isDirect ? "direct" : "cascading"]) return null;
  return `${CLONE_REASONS.walDamaged} ${formatLsn(obstacle.atLsn)}`;
}

/** A standby that has just started first gets the time to fetch its WAL again. */
const INCONSISTENT_MS = 10_000;

/**
 * The same for a standby that was restarted with such WAL. Each transfer writes the segment anew from its beginning, so the zeros may have
 * replaced WAL that the standby needs before it can open.
 *
 * @param isAtEnd it has replayed all that it can.
 */
export function whyNeverConsistent(
  view: MemberView,
  { consistentAt }: Recovery,
  isAtEnd: boolean,
): string | null {
  const { confirmedWal, startingMs, state } = view;
  const isBeforeDamage =
    confirmedWal?.timeline === consistentAt.timeline && consistentAt.lsn < confirmedWal.lsn;
  const isStuck = isBeforeDamage && isAtEnd && (startingMs ?? 0) >= INCONSISTENT_MS;
  return isStuck && state.following == null
    ? `${CLONE_REASONS.walDamaged} ${formatLsn(consistentAt.lsn)}`
    : null;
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

/** A member that cannot be cloned now, as for lack of room, gives another reason, and holds nobody up. */
function isAboutToBeCloned({ status: { postgres, reason, copyTrouble } }: Observation): boolean {
  const isDamaged = postgres.kind === "standby" && postgres.damagedAtLsn !== undefined;
  return (
    isDamaged && copyTrouble === undefined && ["wal-damaged", "configuring", "recloning"].includes(reason)
  );
}
