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
import { type Holder, stopsWrites, type Wraparound } from "../../cluster/status/obstacles.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../../decision/cluster-snapshot.ts";
import type { Warning } from "./warning.ts";

/** A warning about replication slots on one member. */
export interface SlotWarning extends Warning {
  /** The slots that this warning names because they retain WAL, and the member that has them. */
  readonly keeping?: { readonly member: string; readonly slots: readonly string[] };
}

/** A holder of the xmin horizon, with the name of the member on whose server it is. */
interface Placed extends Holder {
  readonly member: string;
}

/**
 * Returns the advice on running VACUUM. It mentions autovacuum because `vacuumdb` cannot connect to
 * `template0`.
 */
function vacuumAdvice(wraparound: Wraparound): string {
  const what = stopsWrites(wraparound) ? "Writes resume" : "The warning ends";
  return `run 'vacuumdb --all' as superuser, without --full, --freeze or --analyze. ${what} once autovacuum has also frozen template0.`;
}

export function describeWraparound(snapshot: ClusterSnapshot): Warning[] {
  const { reign } = snapshot.state;
  const wraparound = reign === null ? undefined : statusOf(snapshot, reign.primaryId)?.obstacles?.wraparound;
  if (reign === null || wraparound === undefined) return [];
  const { kind, database, left, holder } = wraparound;
  const primary = memberName(snapshot.state, reign.primaryId);
  const refused = kind === "transaction" ? "all writes" : "row locks shared by several transactions";
  const when = left === 0 ? `refuses ${refused}` : `will refuse ${refused} after ${left} more ${kind} IDs`;
  const held =
    holder === null ? null : describeHolder(snapshot.state, follow(snapshot, reign.primaryId, holder));
  const cause = held === null ? "" : `, and cannot while ${held.cause}`;
  return [
    {
      code: "wraparound",
      text: `PostgreSQL ${when}, to prevent a wraparound: VACUUM has not frozen the old rows of database ${database}${cause}. A failover does not help.`,
      hint: `${held === null ? "On" : `${held.remedy} Then, on`} ${primary}: ${vacuumAdvice(wraparound)}`,
    },
  ];
}

/**
 * Returns the warnings about slots, plus one about an xmin horizon that does not advance. If a slot warning
 * already names the holder, that warning is extended instead. If the wraparound warning names a holder,
 * nothing is added.
 */
export function withHeldHorizon(
  snapshot: ClusterSnapshot,
  ofSlots: readonly SlotWarning[],
): readonly Warning[] {
  const { reign } = snapshot.state;
  const { horizon, wraparound } =
    (reign === null ? null : statusOf(snapshot, reign.primaryId))?.obstacles ?? {};
  if (reign === null || horizon === undefined || wraparound?.holder != null) return ofSlots;
  const holder = follow(snapshot, reign.primaryId, horizon.holder);
  const lasted = formatDuration(Math.floor(horizon.forMs / 60_000) * 60_000);
  const isOfCatalogs = holder.kind === "slot" && holder.database !== null;
  const harm = `For ${lasted} VACUUM has had to keep deleted and updated rows${isOfCatalogs ? " of the system catalogs" : ""}`;
  const { cause, remedy } = describeHolder(snapshot.state, holder);
  const same = ofSlots.find(
    ({ keeping }) =>
      holder.kind === "slot" && keeping?.member === holder.member && keeping.slots.includes(holder.name),
  );
  if (same === undefined)
    return [...ofSlots, { code: "vacuum-held-back", text: `${harm}, because ${cause}.`, hint: remedy }];
  return ofSlots.map((each) =>
    each === same ? { ...each, text: `${each.text} ${harm} for the slot ${holder.name}.` } : each,
  );
}

/**
 * Traces a holder through the members' `hot_standby_feedback` to the server on which the cause is. A
 * standby's oldest holder is the cause only if it has the same xid as the feedback.
 */
function follow(
  snapshot: ClusterSnapshot,
  id: MemberId,
  holder: Holder,
  passed: readonly MemberId[] = [],
): Placed {
  const next = memberBehind(snapshot.state, holder);
  const isHeard = next !== undefined && !passed.includes(next.id) && !isUnreachable(snapshot, next.id);
  const theirs = isHeard ? statusOf(snapshot, next.id)?.obstacles?.holder : undefined;
  return next !== undefined && theirs !== undefined && theirs.xid === holder.xid
    ? follow(snapshot, next.id, theirs, [...passed, id])
    : { ...holder, member: memberName(snapshot.state, id) };
}

/**
 * Returns the member whose `hot_standby_feedback` the holder represents. Undefined if the holder is neither a
 * member's slot nor a member's replication connection.
 */
function memberBehind(state: ClusterState, { kind, name }: Holder): Member | undefined {
  return state.members.find(({ id }) =>
    kind === "slot"
      ? name === memberSlotOf(id)
      : kind === "standby" && name.toLowerCase() === standbyNameOf(state, id).toLowerCase(),
  );
}

/** Describes a holder of the xmin horizon. In the result, `cause` is a clause and `remedy` is a sentence. */
function describeHolder(
  state: ClusterState,
  holder: Placed,
): { readonly cause: string; readonly remedy: string } {
  const { kind, name, database, role, member } = holder;
  const literal = `'${name.replaceAll("'", "''")}'`;
  const standby = memberBehind(state, holder)?.name;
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
      const isOfPrimary = state.reign !== null && member === memberName(state, state.reign.primaryId);
      const drop =
        isOfPrimary && declared.includes(name)
          ? `'guacamole slot remove ${name}'`
          : `SELECT pg_drop_replication_slot(${literal}) on ${member}`;
      const first =
        database === null
          ? "Start the slot's standby, or end its oldest transaction"
          : "Let the slot's consumer catch up";
      return {
        cause: `the replication slot ${name} on ${member} needs them`,
        remedy: `${first}. If nothing needs the slot: ${drop}.`,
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
