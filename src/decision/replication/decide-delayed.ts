/** How a delayed standby replays, and what it does about it (`roadmap/0017-upstreams.md`). In doubt it stays where it is: it cannot go back. */
import { formatDuration } from "../../base/duration.ts";
import type { TimelineId } from "../../base/ids.ts";
import type { LateReplay } from "../../cluster/managed-settings.ts";
import type { PostgresStatus, StandbyStatus } from "../../cluster/observation.ts";
import { restoreCommandOf } from "../../cluster/parameters/parameters.ts";
import { DELAY_MS_MAX, hasPassed } from "../../cluster/replication/delays.ts";
import { IN_PLACE_MS } from "../../cluster/replication/late-status.ts";
import type { Delay } from "../../cluster/spec/spec.ts";
import { restartStepOf } from "../../cluster/state.ts";
import type { MemberView } from "../member-view.ts";
import { type Plan, wait } from "../plan.ts";

/**
 * The steps of a standby whose timeline the primary has left. The archive may have WAL of the old timeline beyond that point. PostgreSQL replays
 * it unless it knows the new timeline, for which it looks only at its start and when it lacks WAL, and finds that timeline's first file.
 *
 * - `halt`: the archive does not have that file yet, or this member does not follow the present epoch yet.
 * - `restart`: now PostgreSQL would find both.
 * - `retry-later`: it was started, and did not find the new timeline.
 */
export type ForkStep = "halt" | "restart" | "retry-later";

export interface DelayInForce extends Delay {
  /** Absent: it may replay what the archive has. */
  readonly fork?: ForkStep;
}

/** Null: there is nothing to do. */
export function forkStep(view: MemberView, delay: Delay): ForkStep | null {
  const { state, postgres, promises, reignKnownMs } = view;
  const own = timelineOf(postgres);
  if (state.reign === null || own === null || isAtTarget(postgres, delay)) return null;
  const { lineage, epoch } = state.reign;
  if (lineage === null) return "halt";
  if (own >= lineage.timeline) return null;
  const isSafe = isArchived(view, lineage.timeline) || endsBeforeReign(view, delay);
  if (!isSafe || promises.walEpoch !== epoch) return "halt";
  if (postgres.kind !== "standby" || postgres.late?.knownTimeline === undefined) return null;
  const { isHalted, knownTimeline, upMs = 0 } = postgres.late;
  // It may have opened the old timeline's file already.
  if (isHalted === true && delay.untilMs === undefined && delay.ms !== DELAY_MS_MAX) return "restart";
  if (knownTimeline >= lineage.timeline) return null;
  // The pause doubles with each restart, so readers have their time while the archive cannot be reached from here.
  return 2 * upMs >= reignKnownMs ? "restart" : "retry-later";
}

function timelineOf(postgres: PostgresStatus): TimelineId | null {
  if (postgres.kind === "starting") return postgres.recovery?.consistentAt.timeline ?? null;
  return "timeline" in postgres ? postgres.timeline : null;
}

/** The archive has a file of this timeline, and all before it. Standbys repeat what the primary has said. */
function isArchived({ primary, observations }: MemberView, timeline: TimelineId): boolean {
  return [primary, ...observations.values()].some(
    (each) => Number.parseInt(each?.status.archive?.lastWal?.slice(0, 8) ?? "0", 16) >= timeline,
  );
}

/** A moment before the failover needs nothing of the new timeline, so a rescue does not wait for it. */
function endsBeforeReign({ state }: MemberView, { untilMs }: Delay): boolean {
  return untilMs !== undefined && untilMs < (state.reign?.appointedAtWallMs ?? 0);
}

function isAtTarget(postgres: PostgresStatus, { untilMs }: Delay): boolean {
  if (postgres.kind !== "standby" || untilMs === undefined) return false;
  return (
    postgres.isPaused === true && postgres.late?.untilMs === untilMs && postgres.late.lacksWal !== "no-more"
  );
}

/** A `restore_command` that finds nothing. Unlike none at all, it lets the supervisor record the epoch. */
const NO_WAL = "exit 1";

/**
 * At its target PostgreSQL takes `pg_wal_replay_resume()` as the order to promote. Before it changes anything it asks the archive for a free
 * timeline, and ends if that command fails with a code above 125. It is then started again, and goes to the same moment.
 */
const NO_PROMOTION = "echo 'guacamole: a delayed standby is not promoted' >&2; exit 255";

/** @param restoreCommand empty: it gets no WAL from the archive, as during a failover. */
export function lateReplay(view: MemberView, delay: DelayInForce, restoreCommand: string): LateReplay {
  const { ms, untilMs, fork } = delay;
  const isHeldBack = fork === "halt" && !endsBeforeReign(view, delay);
  const hasTarget = untilMs !== undefined && !isHeldBack && !mayBePassed(view, untilMs);
  const isHalted = fork === "halt" || restoreCommand === "" || (untilMs !== undefined && !hasTarget);
  // A restart starts the server with these settings.
  const movesOn = untilMs === undefined || fork === "restart" || (hasTarget && fork === undefined);
  const stays =
    isAtTarget(view.postgres, delay) || (!movesOn && isAtTarget(view.postgres, { ms, untilMs: IN_PLACE_MS }));
  const isGuarded = stays && restartStepOf(view.state, view.selfId) === null;
  const getsNoWal = fork === "halt" || fork === "retry-later";
  const command = isGuarded ? NO_PROMOTION : getsNoWal ? NO_WAL : restoreCommand;
  return {
    // With the longest delay it replays no further commit, and a reload ends that.
    ms: isHalted ? DELAY_MS_MAX : ms,
    ...(restoreCommand === "" ? {} : { restoreCommand: command }),
    ...(hasTarget ? { untilMs } : {}),
    ...(untilMs === undefined ? {} : { ahead: aheadOf(view, untilMs) }),
  };
}

/** A later moment passes the transaction before which status has shown the standby to stay. Otherwise nothing would. */
function aheadOf({ state, postgres }: MemberView, untilMs: number): NonNullable<LateReplay["ahead"]> {
  const late = postgres.kind === "standby" && postgres.isPaused === true ? postgres.late : undefined;
  const passesXid = untilMs > (late?.untilMs ?? Infinity) ? late?.shortOfXid : undefined;
  return { restoreCommand: restoreCommandOf(state.spec), ...(passesXid === undefined ? {} : { passesXid }) };
}

/** PostgreSQL does not start with a target that it has passed, and only a server that runs shows how far it is. */
function mayBePassed({ postgres, failedStarts }: MemberView, untilMs: number): boolean {
  if (postgres.kind !== "standby") return failedStarts > 0;
  return postgres.late === undefined || hasPassed(postgres.late, untilMs);
}

/**
 * What a standby does that follows the epoch, and replays late. PostgreSQL reads only at its start how far it is to replay. Null: it replays at
 * once.
 */
export function decideDelayed(
  { isPaused, late, walReceiver }: StandbyStatus,
  delay: DelayInForce | null,
): Plan | "restart" | null {
  const present = late?.untilMs ?? null;
  if (delay === null) return present === null ? null : "restart";
  const { ms, untilMs = null, fork } = delay;
  const told = (detail: string) => wait("delayed", detail);
  if (fork === "restart" || (untilMs === null && present !== null)) return "restart";
  if (fork === "halt") return told("replay is paused until the archive has WAL from the new primary");
  if (fork === "retry-later")
    return told("its restore_command does not find the timeline of the new primary");
  const isBeginning = walReceiver !== null && late?.isWaiting !== true;
  if (untilMs === null)
    return told(isBeginning ? "its delay begins with the next commit" : `${formatDuration(ms)} late`);
  if (late === undefined || hasPassed(late, untilMs))
    return told("replay is already past the target time and cannot go back, so it stays paused");
  if (present !== untilMs || late.lacksWal === "no-more") return "restart";
  if (late.lacksWal === "still") return told("waiting for the archive to have WAL up to the target time");
  if (isPaused !== true) return told("replaying up to the target time");
  const locked =
    late.hasLocks === true
      ? "; a transaction that is open at that point locks a table, so that table cannot be read"
      : "";
  if (late.shortOfXid === undefined) return told(`paused at the chosen moment (--until)${locked}`);
  const early =
    late.replayedAtMs === null ? "" : ` ${formatDuration(Math.max(1, untilMs - late.replayedAtMs))}`;
  return told(
    `paused${early} before the chosen moment (--until), just before a transaction that is still open at that time locks or drops something; choose a later time to replay past it${locked}`,
  );
}
