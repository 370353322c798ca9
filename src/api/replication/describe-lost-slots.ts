/** Replication slots that PostgreSQL has invalidated: whoever uses them stands still. */
import { declaredSlots } from "../../cluster/replication/replication-slots.ts";
import { memberName } from "../../cluster/state.ts";
import { type ClusterSnapshot, statusOf } from "../../decision/cluster-snapshot.ts";
import type { Warning } from "../status/warning.ts";

const PREVENTION = "A larger max_slot_wal_keep_size lets it stay away longer.";

export function describeLostSlots(snapshot: ClusterSnapshot): Warning[] {
  const { reign, spec } = snapshot.state;
  if (reign === null) return [];
  const primary = memberName(snapshot.state, reign.primaryId);
  const status = statusOf(snapshot, reign.primaryId);
  const physical = (status?.slots?.slots ?? []).filter(({ wasLost }) => wasLost === true);
  const lost = status?.lostSlots ?? [];
  const byHand = lost.filter(({ name, database }) => database == null && !declaredSlots(spec).includes(name));
  // Only this list has those of an older release.
  const watched = (status?.logical?.slots ?? []).filter(({ isLost }) => isLost);
  const logical = [
    ...watched,
    ...lost.filter(({ name, database }) => database != null && !watched.some((each) => each.name === name)),
  ];
  return [
    ...physical.map(({ name }) => ({
      about: name,
      text: `PostgreSQL on ${primary} has removed WAL that the replication slot ${name} was keeping. The slot is made anew, but its user cannot continue where it was.`,
      hint: `Let it begin anew: a backup tool with a new base backup, a standby with a new copy. ${PREVENTION} If nothing needs the slot: 'guacamole slot remove ${name}'.`,
    })),
    ...byHand.map(({ name }) => ({
      about: name,
      text: `PostgreSQL on ${primary} has invalidated the replication slot ${name}. It keeps no WAL any more, and its user cannot continue where it was.`,
      hint: `Run SELECT pg_drop_replication_slot('${name}') on ${primary}. If it is still needed, 'guacamole slot add ${name}' makes it on every member; its user has to begin anew, a backup tool with a new base backup. ${PREVENTION}`,
    })),
    ...logical.map(({ name, database }) => ({
      about: name,
      text: `PostgreSQL on ${primary} has invalidated the logical replication slot ${name} of database ${database}. Its consumer gets no more changes.`,
      hint: `Run SELECT pg_drop_replication_slot('${name}') on ${primary}, and have the consumer copy everything anew, with a new slot. ${PREVENTION}`,
    })),
  ].map((warning) => ({ code: "slot-lost", ...warning }));
}
