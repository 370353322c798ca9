/** Warnings of what others hold that members need: locks on catalogs, WAL senders and connections. */
import type { MemberId } from "../../base/ids.ts";
import { memberName } from "../../cluster/state.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../../decision/cluster-snapshot.ts";
import type { Warning } from "./warning.ts";

/** Only of the primary: its standbys replay the same locks. */
export function describeCrowding(snapshot: ClusterSnapshot): Warning[] {
  const id = snapshot.state.reign?.primaryId;
  if (id === undefined || isUnreachable(snapshot, id)) return [];
  const member = memberName(snapshot.state, id);
  const { checks, crowding: { senders, connections } = {} } = statusOf(snapshot, id) ?? {};
  const warnings: Warning[] = [];
  if (checks?.lockWait !== undefined) {
    const { catalog, holderPid } = checks.lockWait;
    const held = holderPid === null ? "" : `, which process ${holderPid} holds`;
    const end =
      holderPid === null ? "end its holder (pg_locks)" : `run SELECT pg_terminate_backend(${holderPid})`;
    warnings.push({
      code: "catalog-locked",
      member,
      text: `guacamole's logins on ${member} wait for a lock on ${catalog ?? "a catalog"}${held}. PostgreSQL works and is not replaced, but new sessions of applications may wait, too.`,
      hint: `Wait for the end of that VACUUM FULL, REINDEX or transaction, or ${end} in a session that is open.`,
    });
  }
  if (senders !== undefined)
    warnings.push({
      code: "wal-senders-low",
      member,
      text: `Other consumers leave ${senders.left} of ${senders.allowed} WAL senders on ${member}, and the standbys and a clone need ${senders.needed}. When a member finds none, the newest consumer is disconnected.`,
      hint: `End consumers that are not needed (pg_stat_replication), or run 'guacamole config set max_wal_senders=${senders.allowed + senders.needed - senders.left}' and restart.`,
    });
  if (connections !== undefined && checks?.refusal?.cause !== "full")
    warnings.push({
      code: "connections-low",
      member,
      text: `Nearly all ${connections.allowed} connections that are not reserved are in use on ${member}. When a member finds none for a rewind, the newest idle session is ended.`,
      hint: adviseOnSessions(snapshot, id, "max_connections"),
    });
  return warnings;
}

/** Who has a server's connections, and how to get some back. Only the primary has counted them. */
export function adviseOnSessions(snapshot: ClusterSnapshot, id: MemberId, limit: string): string {
  const { pooled = 0, allowed = 0 } = statusOf(snapshot, id)?.crowding?.connections ?? {};
  if (2 * pooled > allowed)
    return `The poolers hold ${pooled} of its ${allowed} connections, and 'guacamole pooler show' says for whom. Have applications keep fewer sessions, raise the reserve with 'guacamole pooler set --reserve', or raise ${limit}.`;
  const hasPoolers = snapshot.state.members.some(
    (member) => statusOf(snapshot, member.id)?.pooler !== undefined,
  );
  const pooler = hasPoolers ? "see in 'guacamole pooler show' which the poolers hold" : "use a pooler";
  return `End sessions that are not needed (pg_stat_activity), ${pooler}, or raise ${limit}.`;
}
