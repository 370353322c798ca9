import { ENDS_AT_START } from "./start-failure.ts";

/** Whether PostgreSQL's long work advances, as its supervisor sees it without SQL (`supervisor/process/headway-watch.ts`). */
export interface Headway {
  /** Since the work was last seen to advance. Absent: it was not seen to. */
  readonly advancedAgoMs?: number;
  /** A clean stop is under way, and its checkpoint is not written yet. The supervisor ends one that stands still. */
  readonly isShuttingDown?: true;
  /** Whether that checkpoint is written, and the WAL senders of all members have ended. Absent: no such stop is under way. */
  readonly hasSentAll?: boolean;
}

/** The work that a look asks about. `recovery`: a start, a crash recovery or a promotion. A shutdown is watched unasked. */
export const WATCHED_WORK = ["checkpoint", "recovery"] as const;
export type WatchedWork = (typeof WATCHED_WORK)[number];

/** Not the type `Observation`, whose file imports this one. */
interface Observed {
  readonly statusAtMs: number;
  readonly status: { readonly headway?: Headway; readonly startProblem?: string };
}

/** By the observer's clock. Minus infinity: no advance is reported, or the server only begins its start again and again. */
export function advancedAtMs(observation: Observed | undefined): number {
  const agoMs = observation?.status.headway?.advancedAgoMs;
  const isInVain = observation?.status.startProblem?.startsWith(ENDS_AT_START) === true;
  if (observation === undefined || agoMs === undefined || isInVain) return Number.NEGATIVE_INFINITY;
  return observation.statusAtMs - agoMs;
}
