/**
 * Determines what a member knows about the server at the other end of its replication streams, and which of
 * its WAL senders are abandoned.
 */

import type { MemberId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import { isSameAddress } from "../../base/same-address.ts";
import { failureTimeoutsOf, idleCheckIntervalMsOf } from "../../cluster/failover/timeouts.ts";
import { respondedAtMs } from "../../cluster/monitoring/current-status.ts";
import { asSeenByClients, type Observation, type WalSender } from "../../cluster/observation.ts";
import { memberById, standbyNameOf } from "../../cluster/state.ts";
import type { MemberView } from "../member-view.ts";
import { observedSourcePrimary, siteUpstreamIdOf } from "../site/follow-source.ts";
import { chooseUpstream } from "./choose-upstream.ts";

/** The server from which a standby streams, or to which it is connecting. */
export interface ObservedUpstream {
  /** The upstream's address, as `host:port`. */
  readonly address: string;
  /** True if the upstream is not a member but the remote source of a standby cluster. */
  readonly isFar: boolean;
  /** The time of the last contact with the upstream's member. Null if there was none. */
  readonly heardAtMs: number | null;
  /**
   * The upstream's WAL position, and the time at which that position applied. Null if no reachable member
   * reports that the upstream is running.
   */
  readonly wal: { readonly lsn: Lsn; readonly atMs: number } | null;
  /** For how long the primary has missed acknowledgements that this standby has sent. */
  readonly unacknowledgedMs: number;
}

/** Returns what this member knows about its upstream, or null if it has no upstream. */
export function observeUpstream(view: MemberView, nowMs: number): ObservedUpstream | null {
  const address = upstreamAddressOf(view);
  if (address === null) return null;
  const upstreamMember = memberAt(view, address);
  if (upstreamMember === null) {
    const source = observedSourcePrimary(view);
    const wal = source === null ? null : { lsn: source.lsn, atMs: nowMs };
    return { address, isFar: view.state.following != null, heardAtMs: null, wal, unacknowledgedMs: 0 };
  }
  const peerPostgres =
    upstreamMember.observation && asSeenByClients(upstreamMember.observation.status.postgres);
  const lsn =
    peerPostgres?.kind === "primary"
      ? peerPostgres.writtenLsn
      : peerPostgres?.kind === "standby"
        ? peerPostgres.receivedLsn
        : null;
  const hasFreshPosition = lsn !== null && hasRecentContact(view, upstreamMember.observation, nowMs);
  return {
    address,
    isFar: false,
    heardAtMs: upstreamMember.observation?.heardAtMs ?? null,
    wal: hasFreshPosition ? { lsn, atMs: positionValidUntilMs(view, upstreamMember.observation) } : null,
    unacknowledgedMs: hasFreshPosition ? unacknowledgedMsOf(view, upstreamMember.observation) : 0,
  };
}

/** The age that an upstream's status may have when the duration of a network outage is measured from it. */
const STATUS_AGE_MS_MAX = 500;

/**
 * Returns the latest time at which the WAL position in a status can be assumed to have been current. An idle
 * stream gives no other evidence, and the longer interval between probes on an idle host must not use up the
 * heartbeat timeout.
 */
function positionValidUntilMs({ state }: MemberView, { statusAtMs, heardAtMs }: Observation): number {
  const laterMs = Math.min(
    heardAtMs,
    statusAtMs + idleCheckIntervalMsOf(state.spec.timing) - STATUS_AGE_MS_MAX,
  );
  return Math.max(statusAtMs, laterMs);
}

function upstreamAddressOf(view: MemberView): string | null {
  const { state, selfId, postgres } = view;
  const connectedAddress = postgres.kind === "standby" ? postgres.walReceiver?.upstream : undefined;
  if (connectedAddress !== undefined && connectedAddress !== "") return connectedAddress;
  const { following, reign } = state;
  if (following != null) {
    if (following.headId === selfId) return following.address;
    return memberById(state, siteUpstreamIdOf(following, selfId))?.postgresAddress ?? null;
  }
  if (reign === null || reign.fence !== null || reign.primaryId === selfId) return null;
  return memberById(state, chooseUpstream(view, reign))?.postgresAddress ?? null;
}

/** Returns the member whose PostgreSQL has the given `host:port`, or null if there is no such member. */
export function memberAt(
  { state, observations }: MemberView,
  address: string,
): { readonly id: MemberId; readonly observation: Observation | undefined } | null {
  const member = state.members.find(
    ({ kind, postgresAddress }) => kind === "data" && isSameAddress(postgresAddress, address),
  );
  return member === undefined ? null : { id: member.id, observation: observations.get(member.id) };
}

/** Checks whether a member is connected, and neither its next heartbeat nor its next status is overdue. */
export function hasRecentContact(
  { state }: Pick<MemberView, "state">,
  observation: Observation | undefined,
  nowMs: number,
): observation is Observation {
  return (
    observation?.isConnected === true &&
    nowMs - respondedAtMs(observation) < failureTimeoutsOf(state.spec).relayedContactMs
  );
}

/**
 * Returns for how long the primary has missed acknowledgements that this standby has sent. TCP backs off
 * separately in each direction, so after an outage WAL may arrive long before the replies do.
 */
function unacknowledgedMsOf({ state, selfId, postgres }: MemberView, { status }: Observation): number {
  if (postgres.kind !== "standby" || status.postgres.kind !== "primary") return 0;
  const ownName = standbyNameOf(state, selfId);
  const stuckDurations = status.postgres.standbys
    .filter(({ name }) => name === ownName)
    .map(({ flushedLsn, stuckMs = 0 }) => ((flushedLsn ?? 0) < postgres.receivedLsn ? stuckMs : 0));
  return stuckDurations.length === 0 ? 0 : Math.min(...stuckDurations);
}

/**
 * Returns the process ids of the primary's unresponsive WAL senders that only occupy a sender or a slot:
 * their standby has another stream, or is reachable and reports no stream from this server. Any other
 * unresponsive sender may still recover.
 */
export function abandonedSenderPids(
  view: MemberView,
  unresponsiveSenders: readonly WalSender[],
  nowMs: number,
): readonly number[] {
  const { state, selfId, postgres, observations } = view;
  if (postgres.kind !== "primary") return [];
  const ownAddress = memberById(state, selfId)?.postgresAddress ?? "";
  const isAbandoned = (name: string): boolean => {
    if (postgres.standbys.some((each) => each.name === name)) return true;
    const member = state.members.find(({ id }) => standbyNameOf(state, id) === name);
    const observation = member === undefined ? undefined : observations.get(member.id);
    if (!hasRecentContact(view, observation, nowMs)) return false;
    const peerPostgres = observation.status.postgres;
    if (peerPostgres.kind !== "standby")
      return peerPostgres.kind === "stopped" || peerPostgres.kind === "absent";
    // A sender is not abandoned while the standby's WAL receiver still names this server. A receiver that
    // merely gets no data stays while replay is behind, and PostgreSQL would not start another one before
    // replay has caught up.
    return !isSameAddress(peerPostgres.walReceiver?.upstream ?? "", ownAddress);
  };
  return unresponsiveSenders.filter(({ name }) => isAbandoned(name)).map(({ pid }) => pid);
}
