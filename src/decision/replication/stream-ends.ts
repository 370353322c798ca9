/**
 * Determines what a member knows about the server at the other end of its replication streams, and which of
 * its WAL senders are abandoned.
 */

import type { MemberId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import { isSameAddress } from "../../base/same-address.ts";
import { calmMsOf, patienceOf } from "../../cluster/failover/patience.ts";
import { type Observation, servedAs, type WalSender } from "../../cluster/observation.ts";
import { memberById, standbyNameOf } from "../../cluster/state.ts";
import type { MemberView } from "../member-view.ts";
import { feederId, seenSource } from "../site/follow-source.ts";
import { chooseUpstream } from "./choose-upstream.ts";

/** The server from which a standby streams, or to which it is connecting. */
export interface SeenUpstream {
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
export function seeUpstream(view: MemberView, nowMs: number): SeenUpstream | null {
  const address = addressOf(view);
  if (address === null) return null;
  const seen = memberAt(view, address);
  if (seen === null) {
    const source = seenSource(view);
    const wal = source === null ? null : { lsn: source.lsn, atMs: nowMs };
    return { address, isFar: view.state.following != null, heardAtMs: null, wal, unacknowledgedMs: 0 };
  }
  const theirs = seen.observation && servedAs(seen.observation.status.postgres);
  const lsn =
    theirs?.kind === "primary" ? theirs.writtenLsn : theirs?.kind === "standby" ? theirs.receivedLsn : null;
  const isTold = lsn !== null && isHeard(view, seen.observation, nowMs);
  return {
    address,
    isFar: false,
    heardAtMs: seen.observation?.heardAtMs ?? null,
    wal: isTold ? { lsn, atMs: standsUntilMs(view, seen.observation) } : null,
    unacknowledgedMs: isTold ? unacknowledgedMs(view, seen.observation) : 0,
  };
}

/** The age that an upstream's status may have when the duration of a network outage is measured from it. */
const STATUS_AGE_MS_MAX = 500;

/**
 * Returns the latest time at which the WAL position in a status can be assumed to have been current. An idle
 * stream gives no other evidence, and the longer interval between probes on an idle host must not use up the
 * heartbeat timeout.
 */
function standsUntilMs({ state }: MemberView, { statusAtMs, heardAtMs }: Observation): number {
  const laterMs = Math.min(heardAtMs, statusAtMs + calmMsOf(state.spec.timing) - STATUS_AGE_MS_MAX);
  return Math.max(statusAtMs, laterMs);
}

function addressOf(view: MemberView): string | null {
  const { state, selfId, postgres } = view;
  const connected = postgres.kind === "standby" ? postgres.walReceiver?.upstream : undefined;
  if (connected !== undefined && connected !== "") return connected;
  const { following, reign } = state;
  if (following != null) {
    if (following.headId === selfId) return following.address;
    return memberById(state, feederId(following, selfId))?.postgresAddress ?? null;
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

/** Checks whether a member is connected, and its latest heartbeat is not overdue. */
export function isHeard(
  { state }: Pick<MemberView, "state">,
  observation: Observation | undefined,
  nowMs: number,
): observation is Observation {
  return (
    observation?.isConnected === true && nowMs - observation.heardAtMs < patienceOf(state.spec).hearsayMs
  );
}

/**
 * Returns for how long the primary has missed acknowledgements that this standby has sent. TCP backs off
 * separately in each direction, so after an outage WAL may arrive long before the replies do.
 */
function unacknowledgedMs({ state, selfId, postgres }: MemberView, { status }: Observation): number {
  if (postgres.kind !== "standby" || status.postgres.kind !== "primary") return 0;
  const ownName = standbyNameOf(state, selfId);
  const waits = status.postgres.standbys
    .filter(({ name }) => name === ownName)
    .map(({ flushedLsn, stuckMs = 0 }) => ((flushedLsn ?? 0) < postgres.receivedLsn ? stuckMs : 0));
  return waits.length === 0 ? 0 : Math.min(...waits);
}

/**
 * Returns the process ids of the primary's unresponsive WAL senders that only occupy a sender or a slot:
 * their standby has another stream, or is reachable and reports no stream from this server. Any other
 * unresponsive sender may still recover.
 */
export function sendersInTheWay(
  view: MemberView,
  gone: readonly WalSender[],
  nowMs: number,
): readonly number[] {
  const { state, selfId, postgres, observations } = view;
  if (postgres.kind !== "primary") return [];
  const ownAddress = memberById(state, selfId)?.postgresAddress ?? "";
  const isLeft = (name: string): boolean => {
    if (postgres.standbys.some((each) => each.name === name)) return true;
    const member = state.members.find(({ id }) => standbyNameOf(state, id) === name);
    const seen = member === undefined ? undefined : observations.get(member.id);
    if (!isHeard(view, seen, nowMs)) return false;
    const theirs = seen.status.postgres;
    if (theirs.kind !== "standby") return theirs.kind === "stopped" || theirs.kind === "absent";
    // A sender is not abandoned while the standby's WAL receiver still names this server. A receiver that
    // merely gets no data stays while replay is behind, and PostgreSQL would not start another one before
    // replay has caught up.
    return !isSameAddress(theirs.walReceiver?.upstream ?? "", ownAddress);
  };
  return gone.filter(({ name }) => isLeft(name)).map(({ pid }) => pid);
}
