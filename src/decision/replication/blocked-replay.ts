/**
 * Decides what to do about a standby whose WAL replay is blocked by a pause or a long query.
 *
 * PostgreSQL's startup process both replays WAL and starts the WAL receiver, and it starts the receiver only
 * after replaying all WAL that it has. So blocked replay does no harm while the present stream lasts, but
 * prevents the standby from opening a new stream. The pause or query is ended only if commits need this
 * standby.
 */

import { isNeverSynchronous } from "../../cluster/failover/non-synchronous-standbys.ts";
import { type Member, shouldRun } from "../../cluster/member.ts";
import { isReceivingFrom, type PostgresStatus, type StandbyStatus } from "../../cluster/observation.ts";
import { delayOf } from "../../cluster/replication/delays.ts";
import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import { isWritable } from "../../cluster/safety/writable.ts";
import { isNeededByEpoch, memberById } from "../../cluster/state.ts";
import { type ClusterDecision, hold } from "../cluster-decision.ts";
import { type ClusterView, dataMembers, postgresAddress, recentStatusOf } from "../cluster-view.ts";
import type { MemberView } from "../member-view.ts";
import { act, type Plan, wait } from "../plan.ts";

/**
 * How long other standbys are given to connect before this standby's replay is unblocked. It is less than the
 * time for which commits may wait before the primary is replaced.
 */
const WAIT_FOR_OTHERS_MS_MAX = 2_000;
/**
 * How long other standbys are given to connect before a planned change resumes paused replay. Resuming cannot
 * be undone, so the time is long enough for a former primary to come back.
 */
const WAIT_BEFORE_RESUME_MS_MAX = 10_000;
/** If replay is still blocked at the same position after this time, PostgreSQL is restarted. */
const RESTART_IF_BLOCKED_AFTER_MS = 10_000;
/** Replay that has advanced within this time is regarded as making progress. */
const RECENT_PROGRESS_MS = 2_000;

/**
 * Checks whether a query or a pause blocks a standby's replay. The pause of a delayed standby is excluded,
 * because it may be all that preserves a dropped table.
 */
export function isReplayBlocked(postgres: PostgresStatus): boolean {
  if (postgres.kind !== "standby") return false;
  return postgres.isHeldUp === true || (postgres.isPaused === true && postgres.late === undefined);
}

/**
 * Checks whether commits are waiting for this standby: the primary runs but has too few standbys to commit,
 * and this standby could be one of them but receives no WAL from it.
 */
export function areCommitsWaitingForSelf(view: Pick<MemberView, CommitWaitFields>): boolean {
  const { state, selfId, postgres, primary } = view;
  const { reign } = state;
  if (postgres.kind !== "standby" || reign === null || reign.fence !== null || primary === null) return false;
  const primaryPostgres = primary.status.postgres;
  const isServing = primaryPostgres.kind === "primary" && primary.status.promises.walEpoch === reign.epoch;
  if (!primary.isConnected || !isServing || isWritable(state, reign.primaryId, primaryPostgres)) return false;
  const member = memberById(state, selfId);
  return (
    member !== undefined && mayAcknowledge(view, member) && !isStreamingFromPrimary(view, reign, postgres)
  );
}

type CommitWaitFields = "state" | "selfId" | "postgres" | "primary";

function mayAcknowledge({ state }: Pick<MemberView, "state">, member: Member): boolean {
  if (isNeededByEpoch(state, member.id)) return true;
  return shouldRun(member) && !isNeverSynchronous(state, member);
}

function isStreamingFromPrimary(
  { state }: Pick<MemberView, "state">,
  reign: EpochState,
  postgres: StandbyStatus,
): boolean {
  return isReceivingFrom(postgres, postgresAddress(state, reign.primaryId) ?? "");
}

/**
 * Decides what a standby that is configured to stream from the primary does while commits wait for its
 * replay.
 * @returns null if its replay does not delay any commit.
 */
export function decideBlockedReplay(
  view: MemberView,
  reign: EpochState,
  postgres: StandbyStatus,
): Plan | null {
  if (!areCommitsWaitingForSelf(view)) return null;
  const { awaitedByCommitsMs: awaitedMs = 0, replayStalledMs: replayStillMs = RECENT_PROGRESS_MS } = view;
  if (!isReplayBlocked(postgres)) {
    const isReplayingLocalWal = postgres.walReceiver === null || postgres.isReplayingOwnWal === true;
    return isReplayingLocalWal && replayStillMs < RECENT_PROGRESS_MS
      ? wait("replaying-first", null, "soon")
      : null;
  }
  const isPlanned = reign.reason === "switchover" || view.state.restart != null;
  const gracePeriodMs =
    isPlanned && postgres.isPaused === true ? WAIT_BEFORE_RESUME_MS_MAX : WAIT_FOR_OTHERS_MS_MAX;
  const waitForOthersMs = canOthersAcknowledge(view, reign) ? gracePeriodMs : 0;
  // The reason `replaying-first` keeps the leader from blaming the primary for the waiting commits.
  if (awaitedMs < waitForOthersMs)
    return wait(
      awaitedMs < WAIT_FOR_OTHERS_MS_MAX ? "connecting" : "replaying-first",
      "its WAL replay is blocked; waiting to see whether other standbys can acknowledge commits",
      "soon",
    );
  if (
    Math.min(awaitedMs - Math.max(0, waitForOthersMs - WAIT_FOR_OTHERS_MS_MAX), replayStillMs) >=
    RESTART_IF_BLOCKED_AFTER_MS
  )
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
function canOthersAcknowledge(view: MemberView, reign: EpochState): boolean {
  const members = dataMembers(view.state);
  const ownIndex = members.findIndex(({ id }) => id === view.selfId);
  const alternativeStandbys = members.filter((member, index) => {
    const observation = view.observations.get(member.id);
    const postgres = observation?.status.postgres;
    if (
      index === ownIndex ||
      member.id === reign.primaryId ||
      observation?.isConnected !== true ||
      postgres === undefined
    )
      return false;
    if (!mayAcknowledge(view, member) || delayOf(view.state.spec, member.name) !== null) return false;
    // A stopped or starting server qualifies, because it may be a former primary that is rejoining.
    if (postgres.kind !== "standby")
      return ["stopped", "starting"].includes(postgres.kind) && observation.status.startProblem === undefined;
    return index < ownIndex || !isReplayBlocked(postgres) || isStreamingFromPrimary(view, reign, postgres);
  });
  return alternativeStandbys.length >= (reign.pendingCohort ?? reign.cohort).k;
}

/**
 * Returns the leader's decision to wait while commits need a standby that must replay WAL before it can
 * connect. Neither the network nor the primary is at fault then, and a successor would have to replay the
 * same WAL.
 * @returns null if no standby reports that state.
 */
export function holdForReplay(view: ClusterView): ClusterDecision | null {
  const names = dataMembers(view.state).flatMap(({ id, name }) => {
    const status = recentStatusOf(view, id);
    return status?.reason === "freeing-replay" || status?.reason === "replaying-first" ? [name] : [];
  });
  return names.length === 0 ? null : hold("replay-awaited", names.join(", "));
}
