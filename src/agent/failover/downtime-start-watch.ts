/**
 * Notices the first moments of the downtime in which writes wait for the next primary. During those moments a
 * member postpones other work, to leave the processor and its server to the steps that end the downtime.
 */
import type { MemberStatus, Observation } from "../../cluster/observation.ts";
import type { ClusterState } from "../../cluster/state.ts";

/**
 * How long other work is postponed. A downtime that lasts longer is waiting for something other than the
 * processor.
 */
const EARLY_DOWNTIME_MS = 500;

export class DowntimeStartWatch {
  #sinceMs: number | null = null;

  /**
   * Checks whether the primary is changing, and the change started less than `EARLY_DOWNTIME_MS` ago. Call it
   * at each change of the cluster state or of the primary's status.
   */
  hasJustStarted(state: ClusterState, primary: Observation | null, nowMs: number): boolean {
    this.#sinceMs = isChangingPrimary(state, primary) ? (this.#sinceMs ?? nowMs) : null;
    return this.#sinceMs !== null && nowMs - this.#sinceMs < EARLY_DOWNTIME_MS;
  }
}

/**
 * Checks whether this member's next check can be postponed without prolonging the downtime. A standby has a
 * step to take only after the cluster state has changed. The old primary has no step left once it has stopped
 * and pledged (recorded on disk that it accepts no more WAL of its term of office), and its successor is
 * appointed.
 */
export function canPostponeCheck(
  ownStatus: MemberStatus | null,
  state: ClusterState,
  previousState: ClusterState,
): boolean {
  const { reign } = state;
  if (ownStatus === null || reign === null || reign.primaryId === ownStatus.memberId) return false;
  if (ownStatus.postgres.kind === "standby") return state === previousState;
  return (
    ownStatus.postgres.kind === "stopped" &&
    reign.fence === null &&
    ownStatus.promises.pledgedEpoch >= ownStatus.promises.walEpoch
  );
}

/**
 * Checks whether a change of primary is in progress. Before the fence (the Raft log entry that begins to end
 * the primary's term of office), only a report from the primary's own supervisor counts. In any other case
 * the leader waits for what the standbys observe, so their checks must not be postponed.
 */
function isChangingPrimary(
  { reign, following, switchover }: ClusterState,
  primary: Observation | null,
): boolean {
  if (reign === null || following != null) return false;
  if (reign.fence !== null || reign.lineage === null) return true;
  if (primary?.isConnected !== true) return false;
  const { postgres, headway } = primary.status;
  return postgres.kind === "stopped" || (switchover !== null && headway?.hasSentAll !== undefined);
}
