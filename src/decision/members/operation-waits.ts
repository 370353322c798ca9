/**
 * Tracks on the leader how long each running operation has been without progress, so that its time limits
 * count from the last progress.
 */
import type { MemberId } from "../../base/ids.ts";
import { isHostOperation } from "../../cluster/history/operation-kind.ts";
import type { Observation } from "../../cluster/observation.ts";
import type { ClusterState, Operation } from "../../cluster/state.ts";
import { lastProgressAtMs } from "../../cluster/status/progress-report.ts";

/** The last observed progress of an operation, and its time (`sinceMs`) by the leader's monotonic clock. */
export interface OperationWait {
  /**
   * A fingerprint of the operation's phase and log, the epoch and the switchover. Any change of it is
   * progress.
   */
  readonly stage: string;
  /**
   * How much the operation's members have copied and, in `replayedLsn`, how far its member has replayed WAL.
   * Each is null if no status has a value that applies.
   */
  readonly copiedBytes: number | null;
  readonly replayedLsn: number | null;
  /**
   * How often in this stage a copy has finished or started again, so that the number of copied bytes fell.
   */
  readonly setbacks: number;
  readonly sinceMs: number;
}

/** The last observed progress of each running operation, by the operation's id. */
export type OperationWaits = ReadonlyMap<string, OperationWait>;

export const NO_OPERATION_WAITS: OperationWaits = new Map();

/**
 * A copy that finishes or starts again resets the number of copied bytes. After one reset for each member and
 * this number of further resets, copied bytes no longer count as progress.
 */
const EXTRA_COPIES_MAX = 3;

/**
 * Returns the record of progress, updated with the latest observations. Operations that have ended are
 * dropped.
 */
export function updateOperationWaits(
  waits: OperationWaits,
  state: ClusterState,
  observations: ReadonlyMap<MemberId, Observation>,
  nowMs: number,
): OperationWaits {
  const running = state.operations.filter(({ status }) => status === "running");
  if (running.length === 0) return NO_OPERATION_WAITS;
  return new Map(
    running.map((operation) => {
      const before = waits.get(operation.id);
      const progress = progressOf(state, operation, observations);
      if (before?.stage !== progress.stage)
        return [operation.id, { ...progress, setbacks: 0, sinceMs: nowMs }];
      const setbacks = before.setbacks + Number((progress.copiedBytes ?? 0) < (before.copiedBytes ?? 0));
      // A copy that starts again and again without finishing is no progress.
      const isCopyingProgress = setbacks < state.members.length + EXTRA_COPIES_MAX;
      const hasAdvanced =
        (isCopyingProgress && hasGrown(before.copiedBytes, progress.copiedBytes)) ||
        hasGrown(before.replayedLsn, progress.replayedLsn);
      const reportedProgressAtMs = awaitedMemberIds(state, operation).map((id) =>
        lastProgressAtMs(observations.get(id)),
      );
      const sinceMs = hasAdvanced ? nowMs : Math.max(before.sinceMs, ...reportedProgressAtMs);
      return [operation.id, { ...progress, setbacks, sinceMs }];
    }),
  );
}

/** The members for whose checkpoints, shutdowns, starts or promotions an operation may wait. */
function awaitedMemberIds(
  { members, reign }: ClusterState,
  { kind, memberId }: Operation,
): readonly MemberId[] {
  if (isHostOperation(kind)) return [];
  if (kind === "initialize" || kind === "restart" || kind === "upgrade" || kind === "rollback")
    return members.map(({ id }) => id);
  return reign === null ? [memberId] : [memberId, reign.primaryId];
}

function hasGrown(before: number | null, after: number | null): boolean {
  return before !== null && after !== null && after > before;
}

function progressOf(
  { reign, switchover, members }: ClusterState,
  { kind, memberId, log, phase }: Operation,
  observations: ReadonlyMap<MemberId, Observation>,
): Omit<OperationWait, "sinceMs" | "setbacks"> {
  const lastEntry = log.at(-1);
  // The member that takes the backup repeats the same log line while nothing advances, so only a different
  // message is progress.
  if (kind === "backup")
    return { stage: `${phase} ${lastEntry?.message}`, copiedBytes: null, replayedLsn: null };
  const stage = `${phase} ${log.length} ${lastEntry?.atMs} ${reign?.epoch} ${switchover?.operationId}`;
  // An initialization or a restart may wait for the clone of any member.
  const ids = kind === "initialize" || kind === "restart" ? members.map(({ id }) => id) : [memberId];
  const copied = ids.flatMap((id) => observations.get(id)?.status.work?.doneBytes ?? []);
  // A streaming standby replays WAL for ever, so replay is progress only while the standby catches up without
  // streaming.
  const postgres = kind === "restart" ? undefined : observations.get(memberId)?.status.postgres;
  const isCatchingUp = postgres?.kind === "standby" && postgres.walReceiver?.status !== "streaming";
  return {
    stage,
    copiedBytes: copied.length === 0 ? null : copied.reduce((sum, bytes) => sum + bytes),
    replayedLsn: isCatchingUp ? postgres.replayedLsn : null,
  };
}

/** Returns how long this leader has observed the operation without progress. */
export function msWithoutProgress(
  { waitsSeen, nowMs }: { readonly waitsSeen?: OperationWaits; readonly nowMs: number },
  operationId: string,
): number {
  return nowMs - (waitsSeen?.get(operationId)?.sinceMs ?? nowMs);
}
