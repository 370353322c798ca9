/** Whom the primary's member ends, so that another member gets in (`cluster/status/crowding.ts`). */
import type { MemberId } from "../../base/ids.ts";
import { shouldRun } from "../../cluster/member.ts";
import type { MemberStatus, Observation } from "../../cluster/observation.ts";
import { type ClusterState, isNamedByReign, standbyNameOf } from "../../cluster/state.ts";
import {
  type Crowd,
  lacksConnection,
  type Occupant,
  SENDERS_OF_CLONE,
} from "../../cluster/status/crowding.ts";

/** A member that waits to get into the primary. */
export interface Claim {
  readonly member: string;
  readonly of: "sender" | "connection";
  readonly count: number;
  /** The `application_name` under which it shows once it is in. Null: a sender with its name may be left from a broken connection. */
  readonly name: string | null;
}

export interface Eviction extends Occupant {
  readonly of: Claim["of"];
  /** The member that needs the place. */
  readonly member: string;
}

/** The parameter is named in every language. */
const NO_SENDER = /max_wal_senders/;

/** By what the other members report. None while the epoch is being ended. */
export function claimsOn(
  state: ClusterState,
  observations: ReadonlyMap<MemberId, Observation>,
  primaryId: MemberId,
): readonly Claim[] {
  if (state.reign?.primaryId !== primaryId || state.reign.fence !== null) return [];
  return state.members.flatMap((member) => {
    const seen = observations.get(member.id);
    if (member.id === primaryId || !shouldRun(member) || seen?.isConnected !== true) return [];
    const claim = claimOf(state, seen.status);
    return claim === null ? [] : [{ member: member.name, ...claim }];
  });
}

/**
 * A standby that commits may wait for has tried to log in to this primary, in vain. If logins wait for a lock whose holder waits for a standby
 * at its commit, neither wait ever ends.
 */
export function isStandbyKeptOut(
  state: ClusterState,
  observations: ReadonlyMap<MemberId, Observation>,
  primaryId: MemberId,
): boolean {
  if (state.reign?.primaryId !== primaryId || state.reign.fence !== null) return false;
  return [...observations.values()].some(
    ({ isConnected, status }) =>
      isConnected && status.obstacles?.upstream !== undefined && isNamedByReign(state, status.memberId),
  );
}

/**
 * The name of a member whose stream, rewind or clone this primary has refused for too many clients. Null: there is none.
 *
 * @param isFull the primary's own member finds it full. Then a stream that fails in any way counts.
 */
export function memberCrowdedOut(
  state: ClusterState,
  observations: ReadonlyMap<MemberId, Observation>,
  primaryId: MemberId,
  isFull: boolean,
): string | null {
  if (state.reign?.primaryId !== primaryId || state.reign.fence !== null) return null;
  const refused = state.members.find((member) => {
    const seen = observations.get(member.id);
    if (member.id === primaryId || !shouldRun(member) || seen?.isConnected !== true) return false;
    const { obstacles, detail } = seen.status;
    if (obstacles?.upstream !== undefined) return isFull || lacksConnection(obstacles.upstream.why);
    return /pg_rewind|pg_basebackup/.test(detail ?? "") && lacksConnection(detail ?? "");
  });
  return refused?.name ?? null;
}

function claimOf(state: ClusterState, status: MemberStatus): Omit<Claim, "member"> | null {
  const { memberId, reason, detail, obstacles, postgres } = status;
  if (detail?.includes("pg_rewind") === true && lacksConnection(detail))
    return { of: "connection", count: 1, name: "guacamole_rewind" };
  if (NO_SENDER.test(detail ?? "")) return { of: "sender", count: SENDERS_OF_CLONE, name: "guacamole_clone" };
  if (obstacles?.upstream !== undefined)
    return NO_SENDER.test(obstacles.upstream.why) ? { of: "sender", count: 1, name: null } : null;
  // A standby takes seconds to find out why it does not get in, and commits must not wait for that.
  const isAwaited =
    reason === "connecting" &&
    postgres.kind === "standby" &&
    postgres.isReplayingOwnWal !== true &&
    isNamedByReign(state, memberId);
  return isAwaited ? { of: "sender", count: 1, name: standbyNameOf(state, memberId) } : null;
}

/** Nobody is ended while there is room. Whoever takes the place first is the newest then, and goes at the next turn. */
export function decideEvictions(claims: readonly Claim[], crowd: Crowd): readonly Eviction[] {
  const unmet = (of: Claim["of"]) =>
    claims
      .filter((claim) => claim.of === of)
      .flatMap(({ member, count, name }) => {
        const held = crowd.ownNames.filter((each) => each === name).length;
        return Array.from({ length: Math.max(0, count - held) }, () => member);
      });
  const { senders, connections, foreignSenders, idleSession } = crowd;
  const ofSenders = unmet("sender")
    .slice(Math.max(0, senders.allowed - senders.used))
    .flatMap((member, index): Eviction[] => {
      const occupant = foreignSenders[index];
      return occupant === undefined ? [] : [{ ...occupant, of: "sender", member }];
    });
  const [member] = connections.used < connections.allowed ? [] : unmet("connection");
  return member === undefined || idleSession === null
    ? ofSenders
    : [...ofSenders, { ...idleSession, of: "connection", member }];
}
