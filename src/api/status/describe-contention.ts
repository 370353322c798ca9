/**
 * Warnings that other clients hold resources that the members need: locks on catalogs, WAL senders and
 * connections.
 */
import type { MemberId } from "../../base/ids.ts";
import { memberName } from "../../cluster/state.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../../decision/cluster-snapshot.ts";
import type { Warning } from "./warning.ts";

/**
 * Warns of locked catalogs, and of too few WAL senders or connections for the members. Only the primary is
 * checked, because its standbys replay the same locks.
 */
export function describeResourceContention(snapshot: ClusterSnapshot): Warning[] {
  const id = snapshot.state.reign?.primaryId;
  if (id === undefined || isUnreachable(snapshot, id)) return [];
  const member = memberName(snapshot.state, id);
  const { checks, crowding: { senders, connections } = {} } = statusOf(snapshot, id) ?? {};
  const warnings: Warning[] = [];
  if (checks?.lockWait !== undefined) {
    const { catalog, holderPid } = checks.lockWait;
    const holderClause = holderPid === null ? "" : `, which process ${holderPid} holds`;
    const terminateAdvice =
      holderPid === null
        ? "terminate the lock's holder (see pg_locks)"
        : `run SELECT pg_terminate_backend(${holderPid})`;
    warnings.push({
      code: "catalog-locked",
      member,
      text: `guacamole's logins on ${member} wait for a lock on ${catalog ?? "a catalog"}${holderClause}. PostgreSQL works and is not replaced, but new sessions of applications may wait, too.`,
      hint: `Wait for the end of that VACUUM FULL, REINDEX or transaction, or ${terminateAdvice} from a session that is already connected.`,
    });
  }
  if (senders !== undefined)
    warnings.push({
      code: "wal-senders-low",
      member,
      text: `Other replication clients leave only ${senders.left} of ${senders.allowed} WAL senders on ${member}, but the standbys and a clone need ${senders.needed}. If a member finds no free sender, guacamole disconnects the newest of those clients.`,
      hint: `Stop replication clients that are not needed (pg_stat_replication), or run 'guacamole config set max_wal_senders=${senders.allowed + senders.needed - senders.left}' and restart.`,
    });
  if (connections !== undefined && checks?.refusal?.cause !== "full")
    warnings.push({
      code: "connections-low",
      member,
      text: `Nearly all ${connections.allowed} connections that are not reserved are in use on ${member}. A former primary whose pg_rewind gets no connection is cloned instead, which takes longer and needs more disk space.`,
      hint: adviseOnSessions(snapshot, id, "max_connections"),
    });
  return warnings;
}

/**
 * Returns a hint on who uses a server's connections, and how to free some. Only the primary counts the
 * poolers' connections.
 * @param limit is the name of the limit that the hint suggests raising.
 */
export function adviseOnSessions(snapshot: ClusterSnapshot, id: MemberId, limit: string): string {
  const { pooled = 0, allowed = 0 } = statusOf(snapshot, id)?.crowding?.connections ?? {};
  if (2 * pooled > allowed)
    return `The poolers hold ${pooled} of its ${allowed} connections, and 'guacamole pooler show' shows for which roles. Have applications keep fewer sessions, raise the reserve with 'guacamole pooler set --reserve', or raise ${limit}.`;
  const hasPoolers = snapshot.state.members.some(
    (member) => statusOf(snapshot, member.id)?.pooler !== undefined,
  );
  const poolerAdvice = hasPoolers ? "check the poolers' share with 'guacamole pooler show'" : "use a pooler";
  return `Terminate sessions that are not needed (pg_stat_activity), ${poolerAdvice}, or raise ${limit}.`;
}
