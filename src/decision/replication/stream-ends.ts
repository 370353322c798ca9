/** What a member knows of the other end of its streams, and which of them are in the way. */

import type { MemberId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import { isSameAddress } from "../../base/same-address.ts";
import { calmMsOf, patienceOf } from "../../cluster/failover/patience.ts";
import { type Observation, servedAs, type WalSender } from "../../cluster/observation.ts";
import { memberById, standbyNameOf } from "../../cluster/state.ts";
import type { MemberView } from "../member-view.ts";
import { feederId, seenSource } from "../site/follow-source.ts";
import { chooseUpstream } from "./choose-upstream.ts";

/** The server that a standby streams from, or connects to. */
export interface SeenUpstream {
  /** host:port. */
  readonly address: string;
  /** It is no member. */
  readonly isFar: boolean;
  /** When its member was heard last. Null: never. */
  readonly heardAtMs: number | null;
  /** How much WAL it had, and when. Null: nobody who is heard says that it serves. */
  readonly wal: { readonly lsn: Lsn; readonly atMs: number } | null;
  /** For how long the primary has missed acknowledgements that this standby has sent. */
  readonly unacknowledgedMs: number;
}

/** Null: there is none. */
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

/** A pause of the network is counted from a status that may be so old. */
const STATUS_AGE_MS_MAX = 500;

/** An idle stream has no other sign, and the rarer looks at rest must not use up the patience. */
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

/** Null: no data member has this host:port. */
export function memberAt(
  { state, observations }: MemberView,
  address: string,
): { readonly id: MemberId; readonly observation: Observation | undefined } | null {
  const member = state.members.find(
    ({ kind, postgresAddress }) => kind === "data" && isSameAddress(postgresAddress, address),
  );
  return member === undefined ? null : { id: member.id, observation: observations.get(member.id) };
}

/** Word of it is not overdue. */
export function isHeard(
  { state }: Pick<MemberView, "state">,
  observation: Observation | undefined,
  nowMs: number,
): observation is Observation {
  return (
    observation?.isConnected === true && nowMs - observation.heardAtMs < patienceOf(state.spec).hearsayMs
  );
}

/** TCP backs off in each direction by itself, so WAL may arrive again long before the replies do. */
function unacknowledgedMs({ state, selfId, postgres }: MemberView, { status }: Observation): number {
  if (postgres.kind !== "standby" || status.postgres.kind !== "primary") return 0;
  const ownName = standbyNameOf(state, selfId);
  const waits = status.postgres.standbys
    .filter(({ name }) => name === ownName)
    .map(({ flushedLsn, stuckMs = 0 }) => ((flushedLsn ?? 0) < postgres.receivedLsn ? stuckMs : 0));
  return waits.length === 0 ? 0 : Math.min(...waits);
}

/**
 * Which of a primary's WAL senders that count as gone only occupy a place or a slot: their standby is heard, and has another stream or
 * none. Any other may still come back to life.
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
    // A receiver that is only silent stays while its replay is behind, and PostgreSQL would start no other before.
    return !isSameAddress(theirs.walReceiver?.upstream ?? "", ownAddress);
  };
  return gone.filter(({ name }) => isLeft(name)).map(({ pid }) => pid);
}
