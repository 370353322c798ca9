/**
 * Decides which WAL senders the primary's member terminates, so that another member can stream or be cloned from
 * a primary that has none left (`cluster/status/connection-shortage.ts`).
 */
import type { MemberId } from "../../base/ids.ts";
import { shouldRun } from "../../cluster/member.ts";
import type { MemberStatus, Observation } from "../../cluster/observation.ts";
import { type ClusterState, isNeededByEpoch, standbyNameOf } from "../../cluster/state.ts";
import {
  type ConnectionUsage,
  type ForeignClient,
  isServerUnavailableMessage,
  SENDERS_PER_CLONE,
} from "../../cluster/status/connection-shortage.ts";

/** A member's need for WAL senders on the primary. */
export interface ConnectionNeed {
  readonly member: string;
  readonly count: number;
  /**
   * The `application_name` that the member has once it is connected. Null if the name proves nothing, because
   * a WAL sender with that name may be left over from a broken connection.
   */
  readonly name: string | null;
}

export interface Eviction extends ForeignClient {
  /** The name of the member that needs the freed WAL sender. */
  readonly member: string;
}

/**
 * Matches the error for a lack of WAL senders in any language, because the parameter's name is never
 * translated.
 */
const NO_WAL_SENDER_ERROR = /max_wal_senders/;

/**
 * Returns what the other members need on the primary, judging by their statuses. The list is empty while the
 * epoch is fenced.
 */
export function connectionNeedsOn(
  state: ClusterState,
  observations: ReadonlyMap<MemberId, Observation>,
  primaryId: MemberId,
): readonly ConnectionNeed[] {
  if (state.reign?.primaryId !== primaryId || state.reign.fence !== null) return [];
  return state.members.flatMap((member) => {
    const observation = observations.get(member.id);
    if (member.id === primaryId || !shouldRun(member) || observation?.isConnected !== true) return [];
    const claim = connectionNeedOf(state, observation.status);
    return claim === null ? [] : [{ member: member.name, ...claim }];
  });
}

/**
 * Checks whether a standby that commits may wait for has failed to log in to this primary. That can be a
 * deadlock: logins wait for a lock, and the lock's holder waits at its commit for the standby.
 */
export function isSyncStandbyUnableToLogIn(
  state: ClusterState,
  observations: ReadonlyMap<MemberId, Observation>,
  primaryId: MemberId,
): boolean {
  if (state.reign?.primaryId !== primaryId || state.reign.fence !== null) return false;
  return [...observations.values()].some(
    ({ isConnected, status }) =>
      isConnected && status.obstacles?.upstream !== undefined && isNeededByEpoch(state, status.memberId),
  );
}

/**
 * Returns the name of a member whose stream, rewind or clone this primary has refused because of too many
 * clients, or null if there is none.
 *
 * @param isFull true if the primary's own member finds that no connection is left. A stream that fails for
 * any reason then qualifies.
 */
export function memberRefusedForCapacity(
  state: ClusterState,
  observations: ReadonlyMap<MemberId, Observation>,
  primaryId: MemberId,
  isFull: boolean,
): string | null {
  if (state.reign?.primaryId !== primaryId || state.reign.fence !== null) return null;
  const refusedMember = state.members.find((member) => {
    const observation = observations.get(member.id);
    if (member.id === primaryId || !shouldRun(member) || observation?.isConnected !== true) return false;
    const { obstacles, detail } = observation.status;
    if (obstacles?.upstream !== undefined)
      return isFull || isServerUnavailableMessage(obstacles.upstream.why);
    return /pg_rewind|pg_basebackup/.test(detail ?? "") && isServerUnavailableMessage(detail ?? "");
  });
  return refusedMember?.name ?? null;
}

function connectionNeedOf(state: ClusterState, status: MemberStatus): Omit<ConnectionNeed, "member"> | null {
  const { memberId, reason, detail, obstacles, postgres } = status;
  if (NO_WAL_SENDER_ERROR.test(detail ?? "")) return { count: SENDERS_PER_CLONE, name: "guacamole_clone" };
  if (obstacles?.upstream !== undefined)
    return NO_WAL_SENDER_ERROR.test(obstacles.upstream.why) ? { count: 1, name: null } : null;
  // A synchronous standby that is still connecting claims a WAL sender in advance. It would take seconds to
  // find out why it is refused, and commits must not wait that long.
  const isSyncStandbyConnecting =
    reason === "connecting" &&
    postgres.kind === "standby" &&
    postgres.isReplayingOwnWal !== true &&
    isNeededByEpoch(state, memberId);
  return isSyncStandbyConnecting ? { count: 1, name: standbyNameOf(state, memberId) } : null;
}

/**
 * Chooses the WAL senders to terminate. Nothing is terminated while enough are free. If another client takes a
 * freed one first, that client is then the newest, and is terminated in the next iteration.
 */
export function decideEvictions(
  claims: readonly ConnectionNeed[],
  { senders, foreignSenders, ownNames }: ConnectionUsage,
): readonly Eviction[] {
  return claims
    .flatMap(({ member, count, name }) => {
      const obtainedCount = ownNames.filter((each) => each === name).length;
      return Array.from({ length: Math.max(0, count - obtainedCount) }, () => member);
    })
    .slice(Math.max(0, senders.allowed - senders.used))
    .flatMap((member, index): Eviction[] => {
      const occupant = foreignSenders[index];
      return occupant === undefined ? [] : [{ ...occupant, member }];
    });
}
