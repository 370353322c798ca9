/** Decides how a standby gets back to streaming from the present primary, and stays there. */

import { unreachable } from "../base/assert.ts";
import type { TimelineId } from "../base/ids.ts";
import { formatLsn, type Position } from "../base/lsn.ts";
import type { ManagedSettings } from "../cluster/managed-settings.ts";
import type { StandbyStatus } from "../cluster/observation.ts";
import { memberById, type Reign } from "../cluster/state.ts";
import { decideClone, isPrimaryReady } from "./decide-clone.ts";
import { isConfigured } from "./decide-primary.ts";
import { delayInForce, followingSettings, reignOf, standbySettings, upstreamOf } from "./desired-settings.ts";
import { keepData } from "./failover/data-gate.ts";
import { forkOf, mayHaveFollowedAlone, type Relation, relate } from "./failover/lineage.ts";
import type { MemberView } from "./member-view.ts";
import { restartStandby } from "./members/planned-stops.ts";
import { type Action, act, type Plan, wait } from "./plan.ts";
import { REASONS } from "./reasons.ts";
import { chooseUpstream } from "./replication/choose-upstream.ts";
import { CLONE_REASONS } from "./replication/clone-reasons.ts";
import { decideDelayed } from "./replication/decide-delayed.ts";
import { afterSpentRewind, describeFailure, spentCopy } from "./replication/failed-copies.ts";
import { isReplayHeld } from "./replication/held-replay.ts";
import { fetchOf, type Lack, whatIsGone } from "./replication/missing-wal.ts";
import {
  clonedBefore,
  mayRefetchDamage,
  restartIfStuck,
  whyBeyondReplay,
} from "./replication/stuck-standby.ts";
import { whyOtherTimeline } from "./site/follow-source.ts";
import { forkCare } from "./site/keep-followed-data.ts";

const BEHIND: Relation = { kind: "behind" };

/** Two timelines can have the same number. Their first records show whether this one is the primary's. */
function isOnPrimarysTimeline(
  { state, timelineMark, primary }: MemberView,
  reign: Reign,
  own: StandbyStatus,
): boolean {
  // It has changed to the timeline, and has no record of it yet.
  if (timelineMark == null && own.receivedLsn === reign.lineage?.ancestors.at(-1)?.endLsn) return true;
  if (state.following != null) return timelineMark != null && timelineMark === state.following.history.mark;
  const theirs = primary?.status.postgres;
  if (timelineMark == null || theirs?.kind !== "primary") return false;
  const isOfThisReign = primary?.status.promises.walEpoch === reign.epoch;
  return isOfThisReign && theirs.timeline === own.timeline && theirs.timelineMark === timelineMark;
}

/** The ways back to streaming, the cheapest first: follow the primary as it is, rewind, clone. */
export function decideFollow(view: MemberView, reign: Reign, postgres: StandbyStatus): Plan {
  const other = whyOtherTimeline(view, postgres.timeline);
  if (other !== null) return decideClone(view, other);
  const own = { timeline: postgres.timeline, replayedLsn: postgres.replayedLsn, promises: view.promises };
  const byBooks = relate(own, reign);
  const isOpen = byBooks.kind === "alien" && mayHaveFollowedAlone(own, reign);
  const relation = isOpen && isOnPrimarysTimeline(view, reign, postgres) ? BEHIND : byBooks;
  // Without a mark, only the end of its WAL tells.
  const isEndUnknown = postgres.isReplayingOwnWal === true && postgres.late === undefined;
  if (isOpen && view.timelineMark == null && isEndUnknown) return decideReplay(postgres);
  switch (relation.kind) {
    case "unknown":
      return wait("waiting-for-lineage");
    case "alien":
      return decideClone(view, relation.detail);
    case "forked": {
      const kept = keepData(view, reign, `its WAL diverged at ${formatLsn(relation.atLsn)}`);
      if (kept !== null) return kept;
      if (!isPrimaryReady(view, reign)) return wait("waiting-for-primary", REASONS.rewinding);
      const cutOff = cutOffFirst(view, reign, postgres);
      if (cutOff !== null) return cutOff;
      const source = upstreamOf(view.state, reign.primaryId);
      const spent = spentCopy(view, "rewind", source);
      if (spent !== null) {
        const [next, why] = [afterSpentRewind(view, spent), describeFailure(spent)];
        if (next === "wait") return wait("disk-full", why);
        if (next === "clone") return decideClone(view, `${CLONE_REASONS.notRewound}: ${why}`);
      }
      const settings = followingSettings(view, reign.primaryId);
      const fork = { forkTimeline: relation.timeline, forkLsn: relation.atLsn, ...forkCare(view, reign) };
      return act(
        "rewinding",
        { kind: "stop", mode: "fast" },
        { kind: "rewind", ...reignOf(reign), source, ...fork },
        { kind: "configure", ...reignOf(reign), settings },
        { kind: "start", epoch: reign.epoch },
      );
    }
    case "behind":
      return decideStream(view, reign, postgres);
    default:
      return unreachable(relation);
  }
}

/**
 * The decision to follow or rewind was made for the present end of the WAL, so that must not change. A standby that
 * has not pledged may still receive from an earlier primary, on a timeline with the same number as the present one.
 * That WAL would later be taken for the present primary's.
 */
function cutOffFirst(view: MemberView, reign: Reign, postgres: StandbyStatus): Plan | null {
  if (view.promises.walEpoch === reign.epoch) return null;
  const settings = standbySettings(view, null);
  const isPledged = view.promises.pledgedEpoch >= view.promises.walEpoch;
  if (!isPledged && !isConfigured(view, settings)) return followAsConfigured(reign, settings);
  // A delayed standby never has replayed all its WAL, and receives none.
  const isHeldBack = postgres.late !== undefined && postgres.isReplayingOwnWal === true;
  if (postgres.walReceiver === null || isHeldBack) return null;
  // It may have connected once more between the reload and its end.
  if (!isPledged && postgres.walReceiver.status === "waiting") return act("configuring", { kind: "reload" });
  return postgres.isReplayingOwnWal === true
    ? wait("configuring", `it replays its own WAL first, now at ${formatLsn(postgres.replayedLsn)}`, "urgent")
    : wait("configuring", "the old WAL receiver is still stopping", "urgent");
}

function decideStream(view: MemberView, reign: Reign, postgres: StandbyStatus): Plan {
  const cutOff = cutOffFirst(view, reign, postgres);
  if (cutOff !== null) return cutOff;
  const damage = whyBeyondReplay(view, reign, postgres);
  const stuck = damage === null ? restartIfStuck(view, reign, postgres) : decideDamaged(view, reign, damage);
  if (stuck !== null) return stuck;
  const isDisconnected = view.dialled === null || isConfigured(view, standbySettings(view, null));
  if (isDisconnected && mayRefetchDamage(view, reign, postgres.replayedLsn))
    return wait("wal-damaged", null, "soon");
  const upstreamId = chooseUpstream(view, reign);
  const settings = followingSettings(view, upstreamId);
  const late = decideDelayed(postgres, delayInForce(view));
  if (late === "restart") return restartStandby(view, reign);
  if (!isFollowing(view, reign, settings)) return follow(view, reign, settings, postgres.timeline);
  if (late !== null) return late;
  if (postgres.damagedAtLsn !== undefined) return wait("wal-damaged", null, "soon");
  if (postgres.walReceiver?.status !== "streaming") {
    // If another member does not feed it, the primary comes next.
    if (upstreamId !== reign.primaryId) return wait("connecting", null, "soon");
    // Each stream ends at once then, as if the primary refused it.
    if (view.lacksWalRoom === true)
      return wait("disk-full", "the disk with its WAL has no space for another segment", "soon");
    const lack = whatIsGone(view, reign);
    // Nobody waits for this member's word before the promotion is through, and that is an event.
    const pace = reign.lineage === null ? "calm" : "soon";
    return lack === null ? wait("connecting", null, pace) : decideLack(view, reign, lack);
  }
  const isSettled = memberById(view.state, view.selfId)?.data === "ready";
  return view.hasAside && isSettled ? act("cleaning-up", { kind: "discard-aside" }) : wait("streaming");
}

/** A standby that cannot replay must acknowledge no further commit, so it is disconnected also while it waits for its clone. */
export function decideDamaged(view: MemberView, reign: Reign, why: string): Plan {
  const settings = standbySettings(view, null);
  if (!isConfigured(view, settings)) return followAsConfigured(reign, settings);
  // A pause of replay may be all that keeps a dropped table.
  if (view.postgres.kind === "standby" && view.postgres.isPaused === true)
    return wait("wal-damaged", "it is cloned once its replay is resumed");
  const first = clonedBefore(view);
  return first === null ? decideClone(view, why) : wait("wal-damaged", `${first} is cloned first`);
}

/**
 * WAL that the primary has removed comes from the archive. Otherwise the standby's data is replaced, but only after a complete copy of the
 * primary's is beside it, which contains every commit that this standby has acknowledged in the epoch.
 */
export function decideLack(view: MemberView, reign: Reign, lack: Lack): Plan {
  const fetch = fetchOf(view, reign, lack);
  return fetch === null ? decideClone(view, lack.why) : { ...act("fetching-wal", fetch), detail: lack.why };
}

/** The standby has these settings, and has recorded the epoch. */
export function isFollowing(view: MemberView, reign: Reign, settings: ManagedSettings): boolean {
  return isConfigured(view, settings) && view.promises.walEpoch === reign.epoch;
}

/** On entering an epoch the supervisor is told where the standby's `timeline` was left, since a torn record may lie there. */
export function follow(
  view: MemberView,
  reign: Reign,
  settings: ManagedSettings,
  timeline: TimelineId,
): Plan {
  return followAsConfigured(
    reign,
    settings,
    view.promises.walEpoch === reign.epoch ? null : forkOf(reign, timeline),
  );
}

function followAsConfigured(reign: Reign, settings: ManagedSettings, fork: Position | null = null): Plan {
  const configure: Action = { kind: "configure", ...reignOf(reign), settings, ...(fork && { fork }) };
  return act("configuring", configure, { kind: "reload" });
}

/** The failover waits until this replay has finished, and the replay may be held up. */
export function decideReplay(postgres: StandbyStatus): Plan {
  const { replayedLsn } = postgres;
  return isReplayHeld(postgres)
    ? act("replaying-own-wal", { kind: "free-replay", replayedLsn })
    : wait("replaying-own-wal", `replayed up to ${formatLsn(replayedLsn)}`, "urgent");
}
