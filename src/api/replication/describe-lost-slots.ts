/** Warnings about replication slots that PostgreSQL has invalidated or that are gone, whose clients cannot continue. */
import { declaredSlots } from "../../cluster/replication/replication-slots.ts";
import { slotAddCommand } from "../../cluster/replication/slot-advice.ts";
import { declaredLogicalSlots } from "../../cluster/roles/declared.ts";
import { memberName } from "../../cluster/state.ts";
import { type ClusterSnapshot, statusOf } from "../../decision/cluster-snapshot.ts";
import type { Warning } from "../status/warning.ts";

const PREVENTION_HINT = "Raise max_slot_wal_keep_size to allow longer outages.";

export function describeLostSlots(snapshot: ClusterSnapshot): Warning[] {
  const { reign, spec } = snapshot.state;
  if (reign === null) return [];
  const primary = memberName(snapshot.state, reign.primaryId);
  const status = statusOf(snapshot, reign.primaryId);
  const managedPhysicalSlots = (status?.slots?.slots ?? []).filter(({ wasLost }) => wasLost === true);
  const invalidatedSlots = status?.lostSlots ?? [];
  const undeclaredPhysicalSlots = invalidatedSlots.filter(
    ({ name, database }) => database == null && !declaredSlots(spec).includes(name),
  );
  const logicalSlots = invalidatedSlots.filter(({ database }) => database != null);
  const declaredLogical = declaredLogicalSlots(spec.declared);
  const missingSlots = declaredLogical.filter(
    ({ name }) =>
      status?.declared?.missingSlots?.includes(name) && !logicalSlots.some((slot) => slot.name === name),
  );
  // A declared slot that is dropped with SQL stays declared, and cannot be added again until it is removed.
  const recreateAdvice = ({ name, database }: (typeof declaredLogical)[number]) => {
    const plugin = spec.declared?.databases?.[database]?.logicalSlots?.[name]?.plugin ?? null;
    return `Run 'guacamole slot remove ${name}'. If the slot is still needed, then run '${slotAddCommand({ name, database, plugin })}', and resynchronize the consumer from scratch.`;
  };
  return [
    ...managedPhysicalSlots.map(({ name }) => ({
      about: name,
      text: `PostgreSQL on ${primary} has removed WAL that the replication slot ${name} was retaining. guacamole recreates the slot, but its client cannot resume where it stopped.`,
      hint: `Reinitialize that client: a backup tool or a standby needs a new base backup. ${PREVENTION_HINT} If nothing needs the slot, run 'guacamole slot remove ${name}'.`,
    })),
    ...undeclaredPhysicalSlots.map(({ name }) => ({
      about: name,
      text: `PostgreSQL on ${primary} has invalidated the replication slot ${name}. It no longer retains WAL, and its client cannot resume where it stopped.`,
      hint: `Run SELECT pg_drop_replication_slot('${name}') on ${primary}. If it is still needed, 'guacamole slot add ${name}' creates it on every member; its client must then start over (a backup tool needs a new base backup). ${PREVENTION_HINT}`,
    })),
    ...logicalSlots.map(({ name, database }) => {
      const declared = declaredLogical.find((slot) => slot.name === name && slot.database === database);
      const advice =
        declared === undefined
          ? `Run SELECT pg_drop_replication_slot('${name}') on ${primary}, and resynchronize the consumer from scratch with a new slot.`
          : recreateAdvice(declared);
      return {
        about: name,
        text: `PostgreSQL on ${primary} has invalidated the logical replication slot ${name} of database ${database}. Its consumer gets no more changes.`,
        hint: `${advice} ${PREVENTION_HINT}`,
      };
    }),
    ...missingSlots.map((slot) => ({
      about: slot.name,
      text: `The logical replication slot ${slot.name} of database ${slot.database} is gone from the primary ${primary}. Its consumer gets no more changes.`,
      hint: recreateAdvice(slot),
    })),
  ].map((warning) => ({ code: "slot-lost", ...warning }));
}
