/** Changes of the primary and its synchronous standbys: an epoch is fenced, its successor appointed, its cohort changed. */

import { EPOCH_ZERO, type Epoch } from "../../base/ids.ts";
import { formatPosition } from "../../base/lsn.ts";
import type { Applied, ChangeOf } from "../applied.ts";
import { accept, event, refuse } from "../applied.ts";
import { takenAtAppointment, withReplaced } from "../backup/histories.ts";
import type { Command } from "../command.ts";
import type { CohortFields } from "../history/event-fields.ts";
import { holdsAppointment } from "../major-upgrade/major-upgrade.ts";
import { stayAfterAll } from "../members/apply-removal.ts";
import { beginPause } from "../replication/paused-subscriptions.ts";
import { slotsAtAppointment } from "../replication/slots-before-loss.ts";
import { afterFollowing, withOwnMark } from "../site/apply-following.ts";
import { afterForcedPromotion } from "../site/apply-mirror.ts";
import { takeoverAtAppointment, takeoverAtPromotion } from "../site/takeover-point.ts";
import type { ClusterState, Cohort, Reign } from "../state.ts";
import { memberById, memberName, newestCohort, rulesOf } from "../state.ts";
import { endSwitchover } from "./apply-switchover.ts";
import { beginFailover, recordOf, tellAppointment, tellPhase, tellShortReplay } from "./failover-history.ts";
import { followingEpoch } from "./following-epoch.ts";

/** From here on the epoch is ending, and standbys acknowledge nothing more in it. */
export function fence(state: ClusterState, command: Command, change: ChangeOf<"fence">): Applied {
  const reign = state.reign;
  if (reign === null || reign.epoch !== change.epoch || reign.fence !== null)
    return refuse(state, "stale-epoch");
  const fenced: Reign = {
    ...reign,
    fence: { reason: change.reason, preferredId: change.preferredId, fencedAtWallMs: command.atMs },
  };
  return accept(
    { ...beginFailover(state, command, reign, change), reign: fenced },
    event(command, "primary.fenced", {
      epoch: change.epoch,
      member: memberName(state, reign.primaryId),
      reason: change.reason,
    }),
  );
}

/** Appoints the next primary, with a new epoch. The previous epoch must be fenced. */
export function appoint(state: ClusterState, command: Command, change: ChangeOf<"appoint">): Applied {
  const previous = state.reign;
  const { following = null, link } = state;
  if (((previous ?? following)?.epoch ?? EPOCH_ZERO) !== change.previousEpoch)
    return refuse(state, "stale-epoch");
  if (previous?.fence === null || following?.ending === null) return refuse(state, "stale-epoch");
  if (link?.own.offer != null) return refuse(state, "site-ceded");
  if (holdsAppointment(state.upgrade)) return refuse(state, "operation-running");
  if (previous === null && following === null && state.initialization?.memberId !== change.memberId) {
    return refuse(state, "member-unsuitable");
  }
  if (state.systemIdentifier === null) return refuse(state, "not-initialized");
  const member = memberById(state, change.memberId);
  if (member === undefined || member.kind !== "data") return refuse(state, "member-unsuitable");

  const epoch = followingEpoch(state, change.previousEpoch);
  const { continues } = change;
  const renumbered = [
    ...(previous?.renumbered ?? []),
    ...(continues === undefined ? [] : [{ from: continues.epoch, to: epoch, timeline: continues.timeline }]),
  ];
  // A primary that goes on has acknowledged commits since the position at which it began, so to have that position is not enough.
  const inherit = continues === undefined ? rulesOfBefore : rulesOf;
  const reign: Reign = {
    epoch,
    primaryId: change.memberId,
    appointedAt: change.position,
    appointedAtWallMs: command.atMs,
    reason: change.reason,
    cohort: change.cohort,
    pendingCohort: null,
    // No rule of this cluster covers the source's commits, so the next primary must have all that this one begins with.
    inheritedRules:
      previous !== null
        ? inherit(previous)
        : following === null
          ? []
          : [{ standbyIds: [member.id], k: 1, isOfBefore: true }],
    ...takeoverAtAppointment(state, change, epoch),
    ...takenAtAppointment(state, change.position),
    ...doubtUpTo(previous, change.position?.lsn),
    timelines: change.timelines,
    lineage: null,
    fence: null,
    ...(renumbered.length === 0 ? {} : { renumbered }),
  };
  const wasPlanned = state.switchover !== null && previous?.fence?.preferredId === change.memberId;
  const appointed: ClusterState = {
    ...stayAfterAll(endSwitchover(state, command, change.memberId), command, change.memberId),
    reign,
    failoverCount:
      state.failoverCount + (previous !== null && !wasPlanned && continues === undefined ? 1 : 0),
    switchoverCount: state.switchoverCount + (wasPlanned ? 1 : 0),
    ...(state.acceptedLoss == null ? {} : { acceptedLoss: null }),
    ...(previous !== null && state.acceptedLoss?.memberId === member.id && state.featureLevel >= 6
      ? { replacedHistories: withReplaced(state, previous, command.atMs) }
      : {}),
    ...(state.acceptedLoss?.memberId === member.id ? pauseAtLoss(state, epoch, command.atMs) : {}),
    ...slotsAtAppointment(state, member.id, wasPlanned),
    ...afterForcedPromotion(state, command, epoch),
  };
  return accept(
    tellAppointment(afterFollowing(appointed, command, change), command, change),
    event(command, "primary.appointed", {
      epoch: reign.epoch,
      member: member.name,
      reason: change.reason,
      passedOver: change.passedOver
        .map(({ memberId, reason }) => `${memberName(state, memberId)}: ${reason}`)
        .join("; "),
      position: change.position === null ? null : formatPosition(change.position),
      ...cohortFields(state, change.cohort),
    }),
  );
}

/** The lost commits may be changes that a publisher counts as delivered. */
function pauseAtLoss(state: ClusterState, epoch: Epoch, atMs: number): Pick<ClusterState, "restorePause"> {
  const pause = beginPause(state.spec.declared, epoch, atMs);
  if (state.acceptedLoss?.isRestored === true) return { restorePause: pause };
  // Subscriptions that a major upgrade has paused cannot be resumed, and only its reason says so.
  const isOfUpgrade =
    state.restorePause?.reason === "major-upgrade" && state.restorePause.declared.length > 0;
  if (state.featureLevel < 7 || isOfUpgrade) return {};
  // The new primary may not have dropped the slots of the pause before.
  const { slots, atMs: earlierMs = atMs, slotsSinceMs = earlierMs } = state.restorePause ?? {};
  return { restorePause: { ...pause, reason: "accepted-loss", ...(slots && { slots, slotsSinceMs }) } };
}

function rulesOfBefore(reign: Reign): readonly Cohort[] {
  const rules = rulesOf(reign);
  return rules.map((rule) => ({ ...rule, isOfBefore: true }));
}

/** The primary is out of recovery, on this timeline. */
export function recordLineage(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"record-lineage">,
): Applied {
  const { reign } = state;
  if (reign === null || reign.epoch !== change.epoch || reign.fence !== null)
    return refuse(state, "stale-epoch");
  // The first look at a new primary may come before its first record.
  if (change.mark !== undefined && reign.lineage?.timeline === change.timeline)
    return accept(withOwnMark(state, change));
  if (reign.lineage !== null) return refuse(state, "stale-epoch");
  const { epoch, sinceFenceMs = null } = change;
  const told = tellPhase(withOwnMark(state, change), command, { epoch, phase: "promoted", sinceFenceMs });
  const lineage = { timeline: change.timeline, ancestors: change.ancestors };
  // With an accepted loss, the promotion may have ended at damage before the position of the appointment.
  const { doubtedLsn: _doubtedLsn, ...undoubted } = reign;
  const promoted = { ...undoubted, ...doubtUpTo(reign, lineage.ancestors.at(-1)?.endLsn), lineage };
  return accept(
    {
      ...tellShortReplay(told, reign, lineage),
      reign: { ...promoted, ...takeoverAtPromotion(reign, lineage) },
    },
    event(command, "primary.promoted", {
      epoch: change.epoch,
      member: memberName(state, reign.primaryId),
      timeline: change.timeline,
    }),
  );
}

/** The primary may start again from this clean end, unless it has written beyond it. */
export function allowResume(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"allow-resume">,
): Applied {
  const { reign } = state;
  const { epoch, fromLsn, bootId } = change;
  if (reign?.epoch !== epoch || reign.fence !== null) return refuse(state, "stale-epoch");
  const before = reign.resume;
  if (before !== undefined && (before.isUsed ? fromLsn <= before.fromLsn : fromLsn < before.fromLsn))
    return refuse(state, "stale-epoch");
  const resume = { fromLsn, bootId, atMs: command.atMs, isUsed: false };
  return accept({ ...state, reign: { ...reign, resume } });
}

/** The primary runs again after its clean end. */
export function recordResumed(
  state: ClusterState,
  command: Command,
  { epoch }: ChangeOf<"record-resumed">,
): Applied {
  const { reign } = state;
  if (reign?.epoch !== epoch || reign.resume?.isUsed !== false) return refuse(state, "stale-epoch");
  return accept(
    { ...state, reign: { ...reign, resume: { ...reign.resume, isUsed: true } } },
    event(command, "primary.resumed", { epoch, member: memberName(state, reign.primaryId) }),
  );
}

/** A fence is no reason to refuse it: the successor has to replay this WAL. */
export function doubtWal(
  state: ClusterState,
  _command: Command,
  { epoch, lsn }: ChangeOf<"doubt-wal">,
): Applied {
  const { reign } = state;
  if (reign?.epoch !== epoch || lsn <= (reign.doubtedLsn ?? 0)) return refuse(state, "stale-epoch");
  return accept({ ...state, reign: { ...reign, doubtedLsn: lsn } });
}

/** Other standbys may still have the zeros ahead of their replay, unless the new history leaves that WAL behind. */
function doubtUpTo(reign: Reign | null, forkLsn = 0): Pick<Reign, "doubtedLsn"> {
  const doubtedLsn = reign?.doubtedLsn;
  return doubtedLsn !== undefined && doubtedLsn <= forkLsn ? { doubtedLsn } : {};
}

/** Adds the progress of a failover to its record. */
export function recordPhase(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"record-phase">,
): Applied {
  if (state.reign?.epoch !== change.epoch || recordOf(state, change.epoch) === undefined)
    return refuse(state, "stale-epoch");
  return accept(tellPhase(state, command, change));
}

/** Announces another cohort. Until it is settled, standbys of both may have acknowledged commits. */
export function changeCohort(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"change-cohort">,
): Applied {
  const { reign } = state;
  if (reign === null || reign.epoch !== change.epoch || reign.fence !== null)
    return refuse(state, "stale-epoch");
  // An announced cohort that is replaced may have been used, so it counts until the next one is settled.
  const { pendingCohort } = reign;
  const inheritedRules =
    pendingCohort === null ? reign.inheritedRules : [...reign.inheritedRules, pendingCohort];
  return accept(
    {
      ...state,
      reign: { ...reign, pendingCohort: change.cohort, inheritedRules, ...nextNumber(reign) },
    },
    event(command, "cohort.changing", { epoch: change.epoch, ...cohortFields(state, change.cohort) }),
  );
}

function nextNumber(reign: Reign): Pick<Reign, "cohortNumber"> {
  return { cohortNumber: newestCohort(reign).number + 1 };
}

/** The announced cohort is in effect, and has everything that was acknowledged before. */
export function settleCohort(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"settle-cohort">,
): Applied {
  const { reign } = state;
  if (reign === null || reign.epoch !== change.epoch || reign.fence !== null)
    return refuse(state, "stale-epoch");
  if (!isSameCohort(reign.pendingCohort ?? reign.cohort, change.cohort)) return refuse(state, "stale-epoch");
  // An equal cohort may have been announced since, and the observation was of the earlier one.
  if (change.number !== undefined && change.number !== newestCohort(reign).number)
    return refuse(state, "stale-epoch");
  return accept(
    { ...state, reign: { ...reign, cohort: change.cohort, pendingCohort: null, inheritedRules: [] } },
    event(command, "cohort.changed", { epoch: change.epoch, ...cohortFields(state, change.cohort) }),
  );
}

/** The same standbys in any order, and the same k. */
export function isSameCohort(a: Cohort, b: Cohort): boolean {
  const isSameSize = a.standbyIds.length === b.standbyIds.length;
  return (
    a.k === b.k &&
    (a.isLeased ?? false) === (b.isLeased ?? false) &&
    isSameSize &&
    a.standbyIds.every((id) => b.standbyIds.includes(id))
  );
}

/** A cohort in the form of events. */
export function cohortFields(state: ClusterState, { standbyIds, k, isLeased = false }: Cohort): CohortFields {
  const names = standbyIds.map((id) => memberName(state, id)).sort();
  return { standbys: names.join(", "), k, isLeased };
}
