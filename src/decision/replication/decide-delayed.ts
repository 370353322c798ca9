/**
 * Decides the recovery settings of a delayed standby, and when it must be restarted
 * (`roadmap/0017-upstreams.md`). Replay cannot be undone, so in doubt the standby stays at its position.
 */
import { formatDuration } from "../../base/duration.ts";
import type { TimelineId } from "../../base/ids.ts";
import type { DelayedReplay } from "../../cluster/managed-settings.ts";
import type { PostgresStatus, StandbyStatus } from "../../cluster/observation.ts";
import { restoreCommandOf } from "../../cluster/parameters/parameters.ts";
import { STAY_IN_PLACE_MS } from "../../cluster/replication/delayed-status.ts";
import { DELAY_MS_MAX, hasReplayedPast } from "../../cluster/replication/delays.ts";
import type { Delay } from "../../cluster/spec/spec.ts";
import { restartStepOf } from "../../cluster/state.ts";
import type { MemberView } from "../member-view.ts";
import { type Plan, wait } from "../plan.ts";

/**
 * What a delayed standby does after the primary has switched to a newer timeline.
 *
 * The archive may contain WAL of the old timeline beyond the switch point. PostgreSQL replays that WAL unless
 * it knows the new timeline and finds that timeline's first segment. It searches for a new timeline only at
 * startup and when it runs out of WAL.
 *
 * - `halt`: the archive does not have that segment yet, or this member does not follow the present epoch yet.
 * - `restart`: after a restart PostgreSQL would find both the timeline and the segment.
 * - `retry-later`: PostgreSQL was started, and did not find the new timeline.
 */
export type TimelineSwitchStep = "halt" | "restart" | "retry-later";

export interface EffectiveDelay extends Delay {
  /** The pending step of a timeline switch. If absent, the standby may replay whatever the archive has. */
  readonly fork?: TimelineSwitchStep;
}

/**
 * Returns the step that a delayed standby must take because of a timeline switch, or null if no step is
 * needed.
 */
export function timelineSwitchStepOf(view: MemberView, delay: Delay): TimelineSwitchStep | null {
  const { state, postgres, promises, reignKnownMs } = view;
  const standbyTimeline = timelineOf(postgres);
  if (state.reign === null || standbyTimeline === null || isAtTarget(postgres, delay)) return null;
  const { lineage, epoch } = state.reign;
  if (lineage === null) return "halt";
  if (standbyTimeline >= lineage.timeline) return null;
  const isSafe = isTimelineArchived(view, lineage.timeline) || isTargetBeforeEpoch(view, delay);
  if (!isSafe || promises.walEpoch !== epoch) return "halt";
  if (postgres.kind !== "standby" || postgres.late === undefined) return null;
  const { isHalted, knownTimeline, upMs } = postgres.late;
  // A halted standby is restarted, because it may already have opened the old timeline's segment.
  if (isHalted === true && delay.untilMs === undefined && delay.ms !== DELAY_MS_MAX) return "restart";
  if (knownTimeline >= lineage.timeline) return null;
  // The interval between restarts doubles each time, so that readers can use the standby while this host
  // cannot reach the archive.
  return 2 * upMs >= reignKnownMs ? "restart" : "retry-later";
}

function timelineOf(postgres: PostgresStatus): TimelineId | null {
  if (postgres.kind === "starting") return postgres.recovery?.consistentAt.timeline ?? null;
  return "timeline" in postgres ? postgres.timeline : null;
}

/**
 * Checks whether the archive has a segment of the given timeline, and thus all earlier segments. The statuses
 * of standbys are used too, because they repeat what the primary has reported.
 */
function isTimelineArchived({ primary, observations }: MemberView, timeline: TimelineId): boolean {
  return [primary, ...observations.values()].some(
    (each) => Number.parseInt(each?.status.archive?.lastWal?.slice(0, 8) ?? "0", 16) >= timeline,
  );
}

/**
 * Checks whether the target time is before the present primary was chosen. Replay to such a target needs
 * nothing of the new timeline, so recovering deleted data does not have to wait for that timeline.
 */
function isTargetBeforeEpoch({ state }: MemberView, { untilMs }: Delay): boolean {
  return untilMs !== undefined && untilMs < (state.reign?.appointedAtWallMs ?? 0);
}

function isAtTarget(postgres: PostgresStatus, { untilMs }: Delay): boolean {
  if (postgres.kind !== "standby" || untilMs === undefined) return false;
  return (
    postgres.isPaused === true && postgres.late?.untilMs === untilMs && postgres.late.lacksWal !== "no-more"
  );
}

/**
 * A `restore_command` that finds no file. Unlike an absent command, it lets the supervisor record the epoch.
 */
const NO_WAL_COMMAND = "exit 1";

/**
 * A `restore_command` that prevents a promotion. At the recovery target PostgreSQL treats
 * `pg_wal_replay_resume()` as a request to promote:
 * 1. Before it changes anything, PostgreSQL searches the archive for an unused timeline.
 * 2. This command fails with an exit code above 125, which makes PostgreSQL exit.
 * 3. PostgreSQL is started again, and replays to the same target.
 */
const BLOCK_PROMOTION_COMMAND = "echo 'guacamole: a delayed standby is not promoted' >&2; exit 255";

/**
 * Returns the recovery settings of a delayed standby.
 * @param restoreCommand empty if the standby must get no WAL from the archive, as during a failover.
 */
export function delayedReplaySettingsOf(
  view: MemberView,
  delay: EffectiveDelay,
  restoreCommand: string,
): DelayedReplay {
  const { ms, untilMs, fork: timelineStep } = delay;
  const isTargetDeferred = timelineStep === "halt" && !isTargetBeforeEpoch(view, delay);
  const hasTarget = untilMs !== undefined && !isTargetDeferred && !mayBePastTarget(view, untilMs);
  const isHalted = timelineStep === "halt" || restoreCommand === "" || (untilMs !== undefined && !hasTarget);
  // The step `restart` also moves on, because the restart starts the server with these settings.
  const mayReplayFurther =
    untilMs === undefined || timelineStep === "restart" || (hasTarget && timelineStep === undefined);
  const staysAtTarget =
    isAtTarget(view.postgres, delay) ||
    (!mayReplayFurther && isAtTarget(view.postgres, { ms, untilMs: STAY_IN_PLACE_MS }));
  const shouldBlockPromotion = staysAtTarget && restartStepOf(view.state, view.selfId) === null;
  const getsNoWal = timelineStep === "halt" || timelineStep === "retry-later";
  const command = shouldBlockPromotion
    ? BLOCK_PROMOTION_COMMAND
    : getsNoWal
      ? NO_WAL_COMMAND
      : restoreCommand;
  return {
    // With the maximum delay the standby replays no further commit, and a reload is enough to let it
    // continue.
    ms: isHalted ? DELAY_MS_MAX : ms,
    ...(restoreCommand === "" ? {} : { restoreCommand: command }),
    ...(hasTarget ? { untilMs } : {}),
    ...(untilMs === undefined ? {} : { ahead: walScanOptionsOf(view, untilMs) }),
  };
}

/**
 * Returns what the supervisor needs to scan the WAL ahead of replay for the position at which to stop. If the
 * standby has paused before a transaction that locks or drops something, and the target time was since moved
 * later, replay may pass that one transaction. Without this rule replay could never get past the transaction,
 * whatever the target time.
 */
function walScanOptionsOf(
  { state, postgres }: MemberView,
  untilMs: number,
): NonNullable<DelayedReplay["ahead"]> {
  const late = postgres.kind === "standby" && postgres.isPaused === true ? postgres.late : undefined;
  const passesXid = untilMs > (late?.untilMs ?? Infinity) ? late?.shortOfXid : undefined;
  return { restoreCommand: restoreCommandOf(state.spec), ...(passesXid === undefined ? {} : { passesXid }) };
}

/**
 * Checks whether replay may already be past the target time. PostgreSQL does not start with a target that it
 * has passed, and only a running server shows its position, so a failed start is taken as evidence.
 */
function mayBePastTarget({ postgres, failedStarts }: MemberView, untilMs: number): boolean {
  if (postgres.kind !== "standby") return failedStarts > 0;
  return postgres.late === undefined || hasReplayedPast(postgres.late, untilMs);
}

/**
 * Decides what a delayed standby does while it follows the present epoch. A changed recovery target needs a
 * restart, because PostgreSQL reads the target only at startup.
 * @returns null if the standby has neither a delay nor a leftover target.
 */
export function decideDelayedStandby(
  { isPaused, late, walReceiver }: StandbyStatus,
  delay: EffectiveDelay | null,
): Plan | "restart" | null {
  const activeTargetMs = late?.untilMs ?? null;
  if (delay === null) return activeTargetMs === null ? null : "restart";
  const { ms, untilMs = null, fork: timelineStep } = delay;
  const waitWith = (detail: string) => wait("delayed", detail);
  if (timelineStep === "restart" || (untilMs === null && activeTargetMs !== null)) return "restart";
  if (timelineStep === "halt")
    return waitWith("replay is paused until the archive has WAL from the new primary");
  if (timelineStep === "retry-later")
    return waitWith("its restore_command does not find the timeline of the new primary");
  const isDelayPending = walReceiver !== null && late?.isWaiting !== true;
  if (untilMs === null)
    return waitWith(isDelayPending ? "its delay begins with the next commit" : `${formatDuration(ms)} late`);
  if (late === undefined || hasReplayedPast(late, untilMs))
    return waitWith("replay is already past the target time and cannot go back, so it stays paused");
  if (activeTargetMs !== untilMs || late.lacksWal === "no-more") return "restart";
  if (late.lacksWal === "still") return waitWith("waiting for the archive to have WAL up to the target time");
  if (isPaused !== true) return waitWith("replaying up to the target time");
  const lockNotice =
    late.hasLocks === true
      ? "; a transaction that is open at that point locks a table, so that table cannot be read"
      : "";
  if (late.shortOfXid === undefined) return waitWith(`paused at the chosen moment (--until)${lockNotice}`);
  const shortfallText =
    late.replayedAtMs === null ? "" : ` ${formatDuration(Math.max(1, untilMs - late.replayedAtMs))}`;
  return waitWith(
    `paused${shortfallText} before the chosen moment (--until), just before a transaction that is still open at that time locks or drops something; choose a later time to replay past it${lockNotice}`,
  );
}
