import type { MemberId } from "../../base/ids.ts";
import { isHostOperation } from "../../cluster/history/operation-kind.ts";
import type { Observation } from "../../cluster/observation.ts";
import type { ClusterState, Operation } from "../../cluster/state.ts";
import { advancedAtMs } from "../../cluster/status/headway.ts";

/** Since when an operation has not advanced, by the leader's monotonic clock. */
export interface WaitSeen {
  /** The operation's log, the epoch and the switchover: a change of any is progress. */
  readonly stage: string;
  /** How far its member has copied, and replayed. Null: it does not say. */
  readonly copiedBytes: number | null;
  readonly replayedLsn: number | null;
  /** How often in this stage a copy has ended, or begun again. */
  readonly setbacks: number;
  readonly sinceMs: number;
}

/** By the ids of the operations that run. */
export type WaitsSeen = ReadonlyMap<string, WaitSeen>;

export const NO_WAITS_SEEN: WaitsSeen = new Map();

/** Beside one copy for each member. */
const ATTEMPTS_MAX = 3;

/** Updates the record. */
export function seeWaits(
  seen: WaitsSeen,
  state: ClusterState,
  observations: ReadonlyMap<MemberId, Observation>,
  nowMs: number,
): WaitsSeen {
  const running = state.operations.filter(({ status }) => status === "running");
  if (running.length === 0) return NO_WAITS_SEEN;
  return new Map(
    running.map((operation) => {
      const before = seen.get(operation.id);
      const progress = progressOf(state, operation, observations);
      if (before?.stage !== progress.stage)
        return [operation.id, { ...progress, setbacks: 0, sinceMs: nowMs }];
      const setbacks = before.setbacks + Number((progress.copiedBytes ?? 0) < (before.copiedBytes ?? 0));
      // Work that begins again and again, and gets nowhere, is no progress.
      const mayCopy = setbacks < state.members.length + ATTEMPTS_MAX;
      const hasAdvanced =
        (mayCopy && grew(before.copiedBytes, progress.copiedBytes)) ||
        grew(before.replayedLsn, progress.replayedLsn);
      const toldMs = awaitedIds(state, operation).map((id) => advancedAtMs(observations.get(id)));
      const sinceMs = hasAdvanced ? nowMs : Math.max(before.sinceMs, ...toldMs);
      return [operation.id, { ...progress, setbacks, sinceMs }];
    }),
  );
}

/** The members for whose checkpoints, shutdowns, starts or promotions an operation may wait. */
function awaitedIds({ members, reign }: ClusterState, { kind, memberId }: Operation): readonly MemberId[] {
  if (isHostOperation(kind)) return [];
  if (kind === "initialize" || kind === "restart" || kind === "upgrade" || kind === "rollback")
    return members.map(({ id }) => id);
  return reign === null ? [memberId] : [memberId, reign.primaryId];
}

function grew(was: number | null, is: number | null): boolean {
  return was !== null && is !== null && is > was;
}

function progressOf(
  { reign, switchover, members }: ClusterState,
  { kind, memberId, log, phase }: Operation,
  observations: ReadonlyMap<MemberId, Observation>,
): Omit<WaitSeen, "sinceMs" | "setbacks"> {
  const last = log.at(-1);
  // Its member repeats the line while nothing moves.
  if (kind === "backup") return { stage: `${phase} ${last?.message}`, copiedBytes: null, replayedLsn: null };
  const stage = `${phase} ${log.length} ${last?.atMs} ${reign?.epoch} ${switchover?.operationId}`;
  // These may wait for the copy of any member.
  const ids = kind === "initialize" || kind === "restart" ? members.map(({ id }) => id) : [memberId];
  const copied = ids.flatMap((id) => observations.get(id)?.status.work?.doneBytes ?? []);
  // The replay of a standby that streams goes on for ever.
  const postgres = kind === "restart" ? undefined : observations.get(memberId)?.status.postgres;
  const isCatchingUp = postgres?.kind === "standby" && postgres.walReceiver?.status !== "streaming";
  return {
    stage,
    copiedBytes: copied.length === 0 ? null : copied.reduce((sum, bytes) => sum + bytes),
    replayedLsn: isCatchingUp ? postgres.replayedLsn : null,
  };
}

/** For how long this leader has seen the operation without progress. */
export function waitedMs(
  { waitsSeen, nowMs }: { readonly waitsSeen?: WaitsSeen; readonly nowMs: number },
  operationId: string,
): number {
  return nowMs - (waitsSeen?.get(operationId)?.sinceMs ?? nowMs);
}
