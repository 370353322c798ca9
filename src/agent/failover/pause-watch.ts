/** While writes wait for the next primary, a member leaves the processor and its server to the steps that end the pause. */
import type { MemberStatus, Observation } from "../../cluster/observation.ts";
import type { ClusterState } from "../../cluster/state.ts";

/** A pause that lasts longer waits for something else than the processor. */
const YOUNG_MS = 500;

export class PauseWatch {
  #sinceMs: number | null = null;

  /** Whether such a pause is under way, and began a moment ago. Call it at each change. */
  isYoung(state: ClusterState, primary: Observation | null, nowMs: number): boolean {
    this.#sinceMs = isChangingPrimary(state, primary) ? (this.#sinceMs ?? nowMs) : null;
    return this.#sinceMs !== null && nowMs - this.#sinceMs < YOUNG_MS;
  }
}

/**
 * Whether the pause cannot wait for this member's next look. A standby's steps come with the state, and the old primary has none left once
 * its successor is appointed.
 */
export function isBystander(own: MemberStatus | null, state: ClusterState, before: ClusterState): boolean {
  const { reign } = state;
  if (own === null || reign === null || reign.primaryId === own.memberId) return false;
  if (own.postgres.kind === "standby") return state === before;
  return (
    own.postgres.kind === "stopped" &&
    reign.fence === null &&
    own.promises.pledgedEpoch >= own.promises.walEpoch
  );
}

/** Before the fence only the word of the primary's own supervisor counts: in any other case the leader waits for what standbys see. */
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
