/** Replication slots that PostgreSQL has invalidated: whoever uses them stands still. */
import { memberName } from "../cluster/state.ts";
import type { ClusterDocument } from "./cluster-documents.ts";
import { type ClusterSnapshot, statusOf } from "./cluster-snapshot.ts";

const PREVENTION = "A larger max_slot_wal_keep_size lets it stay away longer.";

export function describeLostSlots(snapshot: ClusterSnapshot): ClusterDocument["warnings"] {
  const { reign } = snapshot.state;
  if (reign === null) return [];
  const primary = memberName(snapshot.state, reign.primaryId);
  const status = statusOf(snapshot, reign.primaryId);
  const physical = (status?.slots?.slots ?? []).filter(({ wasLost }) => wasLost === true);
  const logical = (status?.logical?.slots ?? []).filter(({ isLost }) => isLost);
  return [
    ...physical.map(({ name }) => ({
      text: `PostgreSQL on ${primary} has removed WAL that the replication slot ${name} was keeping. The slot is made anew, but its user cannot continue where it was.`,
      hint: `Let it begin anew: a backup tool with a new base backup, a standby with a new copy. ${PREVENTION} If nothing needs the slot: 'guacamole slot remove ${name}'.`,
    })),
    ...logical.map(({ name, database }) => ({
      text: `PostgreSQL on ${primary} has invalidated the logical replication slot ${name} of database ${database}. Its consumer gets no more changes.`,
      hint: `Run SELECT pg_drop_replication_slot('${name}') on ${primary}, and have the consumer copy everything anew, with a new slot. ${PREVENTION}`,
    })),
  ].map((warning) => ({ code: "slot-lost", ...warning }));
}
