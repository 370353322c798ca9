/**
 * Sums up what a member knows about the other hosts' poolers, for the decision whether its own pooler listens
 * (`cluster/pooler/listening.ts`).
 */

import type { MemberId } from "../../base/ids.ts";
import type { Member } from "../../cluster/member.ts";
import type { ObservationView } from "../../cluster/monitoring/current-status.ts";
import type { OtherPoolers } from "../../cluster/pooler/listening.ts";
import type { PoolerStatus } from "../../cluster/pooler/pooler.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { isUnreachable } from "../cluster-snapshot.ts";
import { isMemberUnresponsive } from "../replication/serves-readers.ts";

export interface OtherPoolersView extends ObservationView {
  readonly hasLeader: boolean;
  readonly voterIds: readonly MemberId[];
  /** The addresses of the poolers whose hosts have refused a connection, because nothing listens there. */
  readonly refusing: ReadonlySet<string>;
}

/**
 * Returns the members with poolers that follow this member in the connection string of `guacamole dsn
 * --pooler`.
 */
export function poolersLaterInDsn({ members }: ClusterState, selfId: MemberId): readonly Member[] {
  return members.slice(members.findIndex(({ id }) => id === selfId) + 1).filter(({ hasPooler }) => hasPooler);
}

/**
 * Checks whether every other pooler has last reported that it has had no reader (a client of `NAME_ro`, the
 * database name that is routed to a standby). Readers use the first host that answers, so the other poolers'
 * readers come to this pooler when it is the only one remaining.
 */
export function othersHaveNoReaders({
  state,
  selfId,
  observations,
}: Omit<ObservationView, "nowMs">): boolean {
  return state.members.every(
    ({ id, hasPooler }) =>
      id === selfId || hasPooler !== true || observations.get(id)?.status.pooler?.hasNoReaders === true,
  );
}

/**
 * Returns the state of the other poolers. While there is a leader, only the poolers that this host is in
 * contact with are considered, because this host is then on the side of a partition that may have a primary.
 */
export function judgeOtherPoolers(view: OtherPoolersView): OtherPoolers {
  const { state, selfId, observations, voterIds } = view;
  // A primary that is cut off has waited for the others already, so their last statuses must not delay its pooler.
  const isCutOff = !view.hasLeader && observations.get(selfId)?.status.reason === "cut-off";
  const isOutOfContact = (id: MemberId) =>
    id !== selfId &&
    (isCutOff || !observations.has(id) || isUnreachable(view, id) || isMemberUnresponsive(view, id));
  const statusOf = (id: MemberId) => observations.get(id)?.status.pooler;
  const otherPoolerMembers = state.members.filter(({ id, hasPooler }) => hasPooler === true && id !== selfId);
  const reachableStatuses = otherPoolerMembers.flatMap(({ id }) =>
    isOutOfContact(id) ? [] : (statusOf(id) ?? []),
  );
  if (reachableStatuses.some((status) => isWorking(status) && status.hasFailed !== true)) return "serve";
  if (reachableStatuses.some((status) => isWorking(status) || ["starting", "paused"].includes(status.state)))
    return "wait";

  const primaryId = state.reign?.primaryId ?? selfId;
  const mayOtherSideHavePrimary =
    isOutOfContact(primaryId) || 2 * voterIds.filter(isOutOfContact).length > voterIds.length;
  if (view.hasLeader || !mayOtherSideHavePrimary || !otherPoolerMembers.some(({ id }) => isOutOfContact(id)))
    return "fail";
  const mayServe = ({ id }: Member) => isOutOfContact(id) && !view.refusing.has(statusOf(id)?.address ?? "");
  return poolersLaterInDsn(state, selfId).some(mayServe) ? "unheard" : "unheard-before";
}

function isWorking({ state }: PoolerStatus): boolean {
  return state === "serving" || state === "read-only";
}
