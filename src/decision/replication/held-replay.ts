/**
 * Decides what to do about a standby whose WAL replay is blocked by a pause or a long query.
 *
 * PostgreSQL's startup process both replays WAL and starts the WAL receiver, and it starts the receiver only
 * after replaying all WAL that it has. So blocked replay does no harm while the present stream lasts, but
 * prevents the standby from opening a new stream. The pause or query is ended only if commits need this
 * standby.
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

/**
 * How long other standbys are given to connect before this standby's replay is unblocked. It is less than the
 * time for which commits may wait before the primary is replaced.
 */
const OTHERS_MS_MAX = 2_000;
/**
 * How long other standbys are given to connect before a planned change resumes paused replay. Resuming cannot
 * be undone, so the time is long enough for a former primary to come back.
 */
const OTHERS_BEFORE_PAUSE_MS_MAX = 10_000;
/** If replay is still blocked at the same position after this time, PostgreSQL is restarted. */
const FREEING_MS_MAX = 10_000;
/** Replay that has advanced within this time is regarded as making progress. */
const MOVING_MS = 2_000;

/**
 * Checks whether a query or a pause blocks a standby's replay. The pause of a delayed standby is excluded,
 * because it may be all that preserves a dropped table.
 */
export function isReplayHeld(postgres: PostgresStatus): boolean {
  if (postgres.kind !== "standby") return false;
  return postgres.isHeldUp === true || (postgres.isPaused === true && postgres.late === undefined);
}

/**
 * Checks whether commits are waiting for this standby: the primary runs but has too few standbys to commit,
 * and this standby could be one of them but receives no WAL from it.
 */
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

/**
 * Decides what a standby that is configured to stream from the primary does while commits wait for its
 * replay.
 * @returns null if its replay does not delay any commit.
 */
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
  // The reason `replaying-first` keeps the leader from blaming the primary for the waiting commits.
  if (awaitedMs < othersMs)
    return wait(
      awaitedMs < OTHERS_MS_MAX ? "connecting" : "replaying-first",
      "its WAL replay is blocked; waiting to see whether other standbys can acknowledge commits",
      "soon",
    );
  if (Math.min(awaitedMs - Math.max(0, othersMs - OTHERS_MS_MAX), replayStillMs) >= FREEING_MS_MAX)
    return act("freeing-replay", { kind: "stop", mode: "immediate", freesReplay: true });
  // If the standby accepts no sessions, only the restart can unblock its replay.
  return postgres.whyShut === undefined
    ? act("freeing-replay", { kind: "free-replay", replayedLsn: postgres.replayedLsn })
    : wait("freeing-replay", null, "soon");
}

/**
 * Checks whether enough other standbys can acknowledge commits instead of this one. A standby qualifies if it
 * can connect as it is, or if its replay is also blocked and it comes earlier in the list of members.
 */
function mayOthersDo(view: MemberView, reign: Reign): boolean {
  const members = dataMembers(view.state);
  const place = members.findIndex(({ id }) => id === view.selfId);
  const able = members.filter((member, at) => {
    const seen = view.observations.get(member.id);
    const postgres = seen?.status.postgres;
    if (at === place || member.id === reign.primaryId || seen?.isConnected !== true || postgres === undefined)
      return false;
    if (!mayAcknowledge(view, member) || delayOf(view.state.spec, member.name) !== null) return false;
    // A stopped or starting server qualifies, because it may be a former primary that is rejoining.
    if (postgres.kind !== "standby")
      return ["stopped", "starting"].includes(postgres.kind) && seen.status.startProblem === undefined;
    return at < place || !isReplayHeld(postgres) || isFedByPrimary(view, reign, postgres);
  });
  return able.length >= (reign.pendingCohort ?? reign.cohort).k;
}

/**
 * Returns the leader's decision to wait while commits need a standby that must replay WAL before it can
 * connect. Neither the network nor the primary is at fault then, and a successor would have to replay the
 * same WAL.
 * @returns null if no standby reports that state.
 */
export function awaitReplay(view: ClusterView): ClusterDecision | null {
  const names = dataMembers(view.state).flatMap(({ id, name }) => {
    const status = statusIfHeard(view, id);
    return status?.reason === "freeing-replay" || status?.reason === "replaying-first" ? [name] : [];
  });
  return names.length === 0 ? null : hold("replay-awaited", names.join(", "));
}
