/**
 * Assigns PgBouncer's `peer_id`s. A request to cancel a query is a new connection, which a load balancer may
 * send to any pooler. The request's cancel key contains the id of the pooler to which it must be forwarded.
 */

import type { MemberId } from "../../base/ids.ts";
import { hashJson } from "../../base/json-hash.ts";
import type { Observation } from "../../cluster/observation.ts";
import type { PoolerPeers } from "../../cluster/pooler/pooler.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { parseHostAndPort } from "../desired-settings.ts";

/** The highest `peer_id` that PgBouncer accepts. */
const PEER_ID_MAX = 16_383;

/**
 * Returns this host's peer id, and the ids and addresses of the other poolers. An id is derived from the
 * member's name, so it stays the same when other members join or leave. If two names hash to the same id, the
 * earlier member keeps that id.
 */
export function peersOf(
  { members }: Pick<ClusterState, "members">,
  observations: ReadonlyMap<MemberId, Observation>,
  selfId: MemberId,
): PoolerPeers {
  const peerIds = new Map<MemberId, number>();
  for (const member of members) {
    let id = 1 + (Number.parseInt(hashJson(member.name).slice(0, 8), 16) % PEER_ID_MAX);
    while ([...peerIds.values()].includes(id)) id = 1 + (id % PEER_ID_MAX);
    peerIds.set(member.id, id);
  }
  const others = [...peerIds].flatMap(([memberId, id]) => {
    const address = observations.get(memberId)?.status.pooler?.address;
    return memberId === selfId || address === undefined ? [] : [{ id, ...parseHostAndPort(address) }];
  });
  return { ownId: peerIds.get(selfId) ?? 0, others };
}
