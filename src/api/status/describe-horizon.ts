/**
 * Warnings that VACUUM cannot remove or freeze old rows. Each names the *holder*: the session, prepared
 * transaction, slot or standby that holds back the xmin horizon.
 */

import { formatDuration } from "../../base/duration.ts";
import type { MemberId } from "../../base/ids.ts";
import type { Member } from "../../cluster/member.ts";
import { memberSlotOf } from "../../cluster/replication/logical-slots.ts";
import { declaredSlots } from "../../cluster/replication/replication-slots.ts";
import { declaredLogicalSlots } from "../../cluster/roles/declared.ts";
import { SITE_SLOT } from "../../cluster/site/carried-slots.ts";
import { type ClusterState, memberName, standbyNameOf } from "../../cluster/state.ts";
import {
  type HorizonHolder,
  type Wraparound,
  wraparoundStopsWrites,
} from "../../cluster/status/obstacles.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../../decision/cluster-snapshot.ts";
import type { Warning } from "./warning.ts";

/** A warning about replication slots on one member. */
export interface SlotWarning extends Warning {
  /** The slots that this warning names because they retain WAL, and the member that has them. */
  readonly keeping?: { readonly member: string; readonly slots: readonly string[] };
}

/** A holder of the xmin horizon, with the name of the member on whose server it is. */
interface LocatedHolder extends HorizonHolder {
  readonly member: string;
}

/**
 * Returns the advice on running VACUUM. It mentions autovacuum because `vacuumdb` cannot connect to
 * `template0`.
 */
function vacuumAdvice(wraparound: Wraparound): string {
  const outcome = wraparoundStopsWrites(wraparound) ? "Writes resume" : "The warning ends";
  return `run 'vacuumdb --all' as superuser, without --full, --freeze or --analyze. ${outcome} once autovacuum has also frozen template0.`;
}

export function describeWraparound(snapshot: ClusterSnapshot): Warning[] {
  const { reign } = snapshot.state;
  const wraparound = reign === null ? undefined : statusOf(snapshot, reign.primaryId)?.obstacles?.wraparound;
  if (reign === null || wraparound === undefined) return [];
  const { kind, database, left, holder } = wraparound;
  const primary = memberName(snapshot.state, reign.primaryId);
  const refused = kind === "transaction" ? "all writes" : "row locks shared by several transactions";
  const refusalText =
    left === 0 ? `refuses ${refused}` : `will refuse ${refused} after ${left} more ${kind} IDs`;
  const holderText =
    holder === null ? null : describeHolder(snapshot.state, traceHolder(snapshot, reign.primaryId, holder));
  const cause = holderText === null ? "" : `, and cannot while ${holderText.cause}`;
  return [
    {
      code: "wraparound",
      text: `PostgreSQL ${refusalText}, to prevent a wraparound: VACUUM has not frozen the old rows of database ${database}${cause}. A failover does not help.`,
      hint: `${holderText === null ? "On" : `${holderText.remedy} Then, on`} ${primary}: ${vacuumAdvice(wraparound)}`,
    },
  ];
}

/**
 * Returns the warnings about slots, plus one about an xmin horizon that does not advance. If a slot warning
 * already names the holder, that warning is extended instead. If the wraparound warning names a holder,
 * nothing is added.
 */
export function withHorizonWarning(
  snapshot: ClusterSnapshot,
  slotWarnings: readonly SlotWarning[],
): readonly Warning[] {
  const { reign } = snapshot.state;
  const { horizon, wraparound } =
    (reign === null ? null : statusOf(snapshot, reign.primaryId))?.obstacles ?? {};
  if (reign === null || horizon === undefined || wraparound?.holder != null) return slotWarnings;
  const holder = traceHolder(snapshot, reign.primaryId, horizon.holder);
  const duration = formatDuration(Math.floor(horizon.forMs / 60_000) * 60_000);
  const holdsOnlyCatalogs = holder.kind === "slot" && holder.database !== null;
  const effect = `For ${duration} VACUUM has had to keep deleted and updated rows${holdsOnlyCatalogs ? " of the system catalogs" : ""}`;
  const { cause, remedy } = describeHolder(snapshot.state, holder);
  const warningOfSlot = slotWarnings.find(
    ({ keeping }) =>
      holder.kind === "slot" && keeping?.member === holder.member && keeping.slots.includes(holder.name),
  );
  if (warningOfSlot === undefined)
    return [
      ...slotWarnings,
      { code: "vacuum-held-back", text: `${effect}, because ${cause}.`, hint: remedy },
    ];
  return slotWarnings.map((each) =>
    each === warningOfSlot ? { ...each, text: `${each.text} ${effect} for the slot ${holder.name}.` } : each,
  );
}

/**
 * Traces a holder through the members' `hot_standby_feedback` to the server on which the cause is. A
 * standby's oldest holder is the cause only if it has the same xid as the feedback.
 */
function traceHolder(
  snapshot: ClusterSnapshot,
  id: MemberId,
  holder: HorizonHolder,
  visitedIds: readonly MemberId[] = [],
): LocatedHolder {
  const standby = feedbackSenderOf(snapshot.state, holder);
  const canTrace =
    standby !== undefined && !visitedIds.includes(standby.id) && !isUnreachable(snapshot, standby.id);
  const standbyHolder = canTrace ? statusOf(snapshot, standby.id)?.obstacles?.holder : undefined;
  return standby !== undefined && standbyHolder !== undefined && standbyHolder.xid === holder.xid
    ? traceHolder(snapshot, standby.id, standbyHolder, [...visitedIds, id])
    : { ...holder, member: memberName(snapshot.state, id) };
}

/**
 * Returns the member whose `hot_standby_feedback` the holder represents. Undefined if the holder is neither a
 * member's slot nor a member's replication connection.
 */
function feedbackSenderOf(state: ClusterState, { kind, name }: HorizonHolder): Member | undefined {
  return state.members.find(({ id }) =>
    kind === "slot"
      ? name === memberSlotOf(id)
      : kind === "standby" && name.toLowerCase() === standbyNameOf(state, id).toLowerCase(),
  );
}

/** Describes a holder of the xmin horizon. In the result, `cause` is a clause and `remedy` is a sentence. */
function describeHolder(
  state: ClusterState,
  holder: LocatedHolder,
): { readonly cause: string; readonly remedy: string } {
  const { kind, name, database, role, member } = holder;
  const literal = `'${name.replaceAll("'", "''")}'`;
  const standby = feedbackSenderOf(state, holder)?.name;
  if (standby !== undefined)
    return {
      cause: `the standby ${standby} still needs them (hot_standby_feedback)`,
      remedy: `Check that ${standby} is running and replaying WAL, and end its oldest transaction (pg_stat_activity there).`,
    };
  if (kind === "slot" && name === SITE_SLOT)
    return {
      cause:
        "the standby leader of the other site still needs them (hot_standby_feedback), since it copies logical slots",
      remedy: "Check that it is replaying WAL, and end its oldest transaction (pg_stat_activity there).",
    };
  switch (kind) {
    case "prepared":
      return {
        cause: `the prepared transaction ${literal} is open`,
        remedy: `On ${member}, in database ${database}: COMMIT PREPARED ${literal} or ROLLBACK PREPARED ${literal}, as its transaction manager has decided.`,
      };
    case "slot": {
      const declared = [
        ...declaredSlots(state.spec),
        ...declaredLogicalSlots(state.spec.declared).map((each) => each.name),
      ];
      const isOnPrimary = state.reign !== null && member === memberName(state, state.reign.primaryId);
      const dropCommand =
        isOnPrimary && declared.includes(name)
          ? `'guacamole slot remove ${name}'`
          : `SELECT pg_drop_replication_slot(${literal}) on ${member}`;
      const firstRemedy =
        database === null
          ? "Start the slot's standby, or end its oldest transaction"
          : "Let the slot's consumer catch up";
      return {
        cause: `the replication slot ${name} on ${member} needs them`,
        remedy: `${firstRemedy}. If nothing needs the slot: ${dropCommand}.`,
      };
    }
    case "session":
      return {
        cause: `the transaction of process ${name} on ${member} is open (${role == null ? "" : `role ${role}, `}database ${database})`,
        remedy: `Let it end, or run SELECT pg_terminate_backend(${name}) on ${member}.`,
      };
    case "standby":
      return {
        cause: `the standby ${name}, which streams from ${member}, still needs them (hot_standby_feedback)`,
        remedy: `End the oldest transaction on ${name}, or turn hot_standby_feedback off there.`,
      };
  }
}
