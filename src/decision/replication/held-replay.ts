/**
 * A standby whose replay stands still. PostgreSQL's process that replays WAL also starts the WAL receiver, and only when it has replayed
 * all that it has. So a pause or a long query costs nothing while the stream lasts, and keeps the standby from every new one. What holds
 * replay up is ended only if commits need this standby.
 */

import { isNeverSynchronous } from "../../cluster/failover/outside-cohort.ts";
import { type Member, shouldRun } from "../../cluster/member.ts";
import { isReceivingFrom, type PostgresStatus, type StandbyStatus } from "../../cluster/observation.ts";
import { delayOf } from "../../cluster/replication/delays.ts";
import { isNamedByReign, memberById, type Reign } from "../../cluster/state.ts";
import { isWritable } from "../../cluster/status/writable.ts";
import { type ClusterDecision, hold } from "../cluster-decision.ts";
import { type ClusterView, dataMembers, postgresAddress, statusIfHeard } from "../cluster-view.ts";
import type { MemberView } from "../member-view.ts";
import { act, type Plan, wait } from "../plan.ts";

/** How long other standbys get to connect. Less than commits may wait before the primary is replaced. */
const OTHERS_MS_MAX = 2_000;
/** The same before a planned change ends a pause, which cannot be undone: enough for an old primary to come back. */
const OTHERS_BEFORE_PAUSE_MS_MAX = 10_000;
/** Replay that is still held up at the same position after this time is freed by a restart. */
const FREEING_MS_MAX = 10_000;
/** Replay that has moved within this time is under way. */
const MOVING_MS = 2_000;

/** A query or a pause holds replay up. Not the pause of a delayed standby: it may be all that keeps a dropped table. */
export function isReplayHeld(postgres: PostgresStatus): boolean {
  if (postgres.kind !== "standby") return false;
  return postgres.isHeldUp === true || (postgres.isPaused === true && postgres.late === undefined);
}

/** The primary runs, and has too few standbys for a commit. This standby could be one of them, and receives nothing from it. */
export function isAwaitedByCommits(view: Pick<MemberView, Awaiting>): boolean {
  const { state, selfId, postgres, primary } = view;
  const { reign } = state;
  if (postgres.kind !== "standby" || reign === null || reign.fence !== null || primary === null) return false;
  const theirs = primary.status.postgres;
  const isServing = theirs.kind === "primary" && primary.status.promises.walEpoch === reign.epoch;
  if (!primary.isConnected || !isServing || isWritable(state, reign.primaryId, theirs)) return false;
  const member = memberById(state, selfId);
  return member !== undefined && mayAcknowledge(view, member) && !isFedByPrimary(view, reign, postgres);
}

type Awaiting = "state" | "selfId" | "postgres" | "primary";

function mayAcknowledge({ state }: Pick<MemberView, "state">, member: Member): boolean {
  if (isNamedByReign(state, member.id)) return true;
  return shouldRun(member) && !isNeverSynchronous(state, member);
}

function isFedByPrimary(
  { state }: Pick<MemberView, "state">,
  reign: Reign,
  postgres: StandbyStatus,
): boolean {
  return isReceivingFrom(postgres, postgresAddress(state, reign.primaryId) ?? "");
}

/** What a standby does that is set up to follow the primary. Null: its replay is in nobody's way. */
export function decideHeldReplay(view: MemberView, reign: Reign, postgres: StandbyStatus): Plan | null {
  if (!isAwaitedByCommits(view)) return null;
  const { awaitedMs = 0, replayStillMs = MOVING_MS } = view;
  if (!isReplayHeld(postgres)) {
    const isBusy = postgres.walReceiver === null || postgres.isReplayingOwnWal === true;
    return isBusy && replayStillMs < MOVING_MS ? wait("replaying-first", null, "soon") : null;
  }
  const isPlanned = reign.reason === "switchover" || view.state.restart != null;
  const patienceMs = isPlanned && postgres.isPaused === true ? OTHERS_BEFORE_PAUSE_MS_MAX : OTHERS_MS_MAX;
  const othersMs = mayOthersDo(view, reign) ? patienceMs : 0;
  // With the second reason the leader does not blame the primary for commits that wait.
  if (awaitedMs < othersMs)
    return wait(
      awaitedMs < OTHERS_MS_MAX ? "connecting" : "replaying-first",
      "its WAL replay is blocked; waiting to see whether other standbys can acknowledge commits",
      "soon",
    );
  if (Math.min(awaitedMs - Math.max(0, othersMs - OTHERS_MS_MAX), replayStillMs) >= FREEING_MS_MAX)
    return act("freeing-replay", { kind: "stop", mode: "immediate", freesReplay: true });
  // Without a session only the restart can end it.
  return postgres.whyShut === undefined
    ? act("freeing-replay", { kind: "free-replay", replayedLsn: postgres.replayedLsn })
    : wait("freeing-replay", null, "soon");
}

/** Enough other standbys can connect as they are, or are held up too and come earlier in the list of members. */
function mayOthersDo(view: MemberView, reign: Reign): boolean {
  const members = dataMembers(view.state);
  const place = members.findIndex(({ id }) => id === view.selfId);
  const able = members.filter((member, at) => {
    const seen = view.observations.get(member.id);
    const postgres = seen?.status.postgres;
    if (at === place || member.id === reign.primaryId || seen?.isConnected !== true || postgres === undefined)
      return false;
    if (!mayAcknowledge(view, member) || delayOf(view.state.spec, member.name) !== null) return false;
    // An old primary is on its way back.
    if (postgres.kind !== "standby")
      return ["stopped", "starting"].includes(postgres.kind) && seen.status.startProblem === undefined;
    return at < place || !isReplayHeld(postgres) || isFedByPrimary(view, reign, postgres);
  });
  return able.length >= (reign.pendingCohort ?? reign.cohort).k;
}

/**
 * The leader's side: commits wait for a standby that has to replay before it connects. Neither the network nor the primary is at fault,
 * and a successor would have to replay the same WAL. Null: no standby says so.
 */
export function awaitReplay(view: ClusterView): ClusterDecision | null {
  const names = dataMembers(view.state).flatMap(({ id, name }) => {
    const status = statusIfHeard(view, id);
    return status?.reason === "freeing-replay" || status?.reason === "replaying-first" ? [name] : [];
  });
  return names.length === 0 ? null : hold("replay-awaited", names.join(", "));
}
