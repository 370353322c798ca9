/** The poolers as the API shows them. */
import type { MemberId } from "../../base/ids.ts";
import type { PoolerStatus } from "../../cluster/pooler/pooler.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../http/cluster-snapshot.ts";
import type { MemberPoolerDocument } from "./pooler-documents.ts";

/** Of a member that is not heard only the address still holds. Null: it has no pooler, as far as is known. */
export function poolerStatusOf(snapshot: ClusterSnapshot, id: MemberId): PoolerStatus | null {
  const pooler = statusOf(snapshot, id)?.pooler;
  if (pooler === undefined || !isUnreachable(snapshot, id)) return pooler ?? null;
  return { state: "unknown", address: pooler.address, clients: 0, waiting: 0 };
}

export function describeMemberPooler(status: PoolerStatus): MemberPoolerDocument {
  const { state, address, problem = null, version = null, primary = null, standby = null } = status;
  const { clients = null, waiting = null } = state === "unknown" ? {} : status;
  return { state, address, problem, version, primary, standby, clients, waiting };
}
