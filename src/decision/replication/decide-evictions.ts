/**
 * Decides which WAL senders and sessions the primary's member terminates, so that another member can connect
 * to a primary that has none left (`cluster/status/connection-shortage.ts`).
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

/** A member's need for WAL senders or connections on the primary. */
export interface ConnectionNeed {
  readonly member: string;
  /** Whether the member needs WAL senders or ordinary connections. */
  readonly of: "sender" | "connection";
  readonly count: number;
  /**
   * The `application_name` that the member has once it is connected. Null if the name proves nothing, because
   * a WAL sender with that name may be left over from a broken connection.
   */
  readonly name: string | null;
}

export interface Eviction extends ForeignClient {
  readonly of: ConnectionNeed["of"];
  /** The name of the member that needs the freed WAL sender or connection. */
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
  if (detail?.includes("pg_rewind") === true && isServerUnavailableMessage(detail))
    return { of: "connection", count: 1, name: "guacamole_rewind" };
  if (NO_WAL_SENDER_ERROR.test(detail ?? ""))
    return { of: "sender", count: SENDERS_PER_CLONE, name: "guacamole_clone" };
  if (obstacles?.upstream !== undefined)
    return NO_WAL_SENDER_ERROR.test(obstacles.upstream.why) ? { of: "sender", count: 1, name: null } : null;
  // A synchronous standby that is still connecting claims a WAL sender in advance. It would take seconds to
  // find out why it is refused, and commits must not wait that long.
  const isSyncStandbyConnecting =
    reason === "connecting" &&
    postgres.kind === "standby" &&
    postgres.isReplayingOwnWal !== true &&
    isNeededByEpoch(state, memberId);
  return isSyncStandbyConnecting ? { of: "sender", count: 1, name: standbyNameOf(state, memberId) } : null;
}

/**
 * Chooses the WAL senders and the sessions to terminate. Nothing is terminated while there is free
 * capacity. If another client takes the freed capacity first, that client is then the newest, and is
 * terminated in the next iteration.
 *
 * @param areCommitsBlocked true if the primary lacks the standbys for a commit. The commits that wait then keep
 * their connections until the member that needs one streams, even if their clients have left. All of them are
 * terminated, because a single freed connection would go to a client that retries.
 */
export function decideEvictions(
  claims: readonly ConnectionNeed[],
  crowd: ConnectionUsage,
  areCommitsBlocked: boolean,
): readonly Eviction[] {
  const unmetClaimantsOf = (of: ConnectionNeed["of"]) =>
    claims
      .filter((claim) => claim.of === of)
      .flatMap(({ member, count, name }) => {
        const obtainedCount = crowd.ownNames.filter((each) => each === name).length;
        return Array.from({ length: Math.max(0, count - obtainedCount) }, () => member);
      });
  const { senders, connections, foreignSenders, idleSession, waitingSessions } = crowd;
  const senderEvictions = unmetClaimantsOf("sender")
    .slice(Math.max(0, senders.allowed - senders.used))
    .flatMap((member, index): Eviction[] => {
      const occupant = foreignSenders[index];
      return occupant === undefined ? [] : [{ ...occupant, of: "sender", member }];
    });
  const [member] = connections.used < connections.allowed ? [] : unmetClaimantsOf("connection");
  if (member === undefined) return senderEvictions;
  const sessions = [
    ...(idleSession === null ? [] : [idleSession]),
    ...(areCommitsBlocked ? waitingSessions : []),
  ];
  return [...senderEvictions, ...sessions.map((each): Eviction => ({ ...each, of: "connection", member }))];
}
