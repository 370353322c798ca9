/** Ranks members that could all become the primary. Every choice of a primary uses this order. */
import { type Member, unconfirmedDamageOf } from "../member.ts";
import { hasOtherCollationVersion, whyUnfitForSomeClients } from "../status/fitness.ts";
import { refusesAllClients } from "../status/refusal.ts";
import { type RiskView, risksOf } from "./risks.ts";

export interface PrimaryPreference {
  /** Whether the member's PostgreSQL refuses the sessions of all applications. */
  readonly refusesAllApplications: boolean;
  /** Whether a damaged page was found in the member's data, and that finding is still open. */
  readonly isDamaged: boolean;
  /** Whether another member cannot resolve this member's host name, and remembers no address for it. */
  readonly isHostNameUnresolved: boolean;
  /** Whether some applications would not work on this member. */
  readonly isUnfit: boolean;
  /**
   * Whether the member has another version of a collation than the indexes were built with, while the primary
   * does not.
   */
  readonly hasOtherCollation: boolean;
  readonly lacksSocket: boolean;
  /**
   * Whether the member could not archive WAL in the last readiness test of a standby cluster. Absent if it
   * could, or if that is unknown.
   */
  readonly cannotArchive?: boolean;
  /** Whether the member's promotion would have to wait for a checkpoint. Absent if it would not. */
  readonly isRuleUnproven?: boolean;
  readonly isInPreferredZone: boolean;
  readonly priority: number;
  /**
   * Whether the standby admits no session yet. That is no defect, since a promotion opens it, but its
   * databases have not been tested.
   */
  readonly admitsNoSessions: boolean;
}

/**
 * Sorts the better member first: one without known defects, then one in the preferred zone, then the highest
 * `failover-priority`, then one that admits sessions.
 */
export function byPreference(one: PrimaryPreference, other: PrimaryPreference): number {
  return (
    Number(one.refusesAllApplications) - Number(other.refusesAllApplications) ||
    Number(one.isDamaged) - Number(other.isDamaged) ||
    Number(one.isHostNameUnresolved) - Number(other.isHostNameUnresolved) ||
    Number(one.isUnfit) - Number(other.isUnfit) ||
    Number(one.hasOtherCollation) - Number(other.hasOtherCollation) ||
    Number(one.lacksSocket) - Number(other.lacksSocket) ||
    Number(one.cannotArchive === true) - Number(other.cannotArchive === true) ||
    Number(one.isRuleUnproven === true) - Number(other.isRuleUnproven === true) ||
    Number(other.isInPreferredZone) - Number(one.isInPreferredZone) ||
    other.priority - one.priority ||
    Number(one.admitsNoSessions) - Number(other.admitsNoSessions)
  );
}

/** Returns a member's preference from its tags alone, as if it had no defects. */
export function preferenceByTags(
  preferredZone: string | undefined,
  { zone, failoverPriority }: { readonly zone?: string | null; readonly failoverPriority: number },
): PrimaryPreference {
  return {
    refusesAllApplications: false,
    isDamaged: false,
    isHostNameUnresolved: false,
    isUnfit: false,
    admitsNoSessions: false,
    hasOtherCollation: false,
    lacksSocket: false,
    isInPreferredZone: preferredZone !== undefined && zone === preferredZone,
    priority: failoverPriority,
  };
}

/** Returns a member's preference from its tags and from the members' last statuses. */
export function preferenceOf(hosts: RiskView, member: Member): PrimaryPreference {
  const { id, tags } = member;
  const status = hosts.observations.get(id)?.status;
  return {
    ...preferenceByTags(hosts.state.spec.placement?.preferredZone, tags),
    refusesAllApplications: refusesAllClients(status?.checks?.refusal),
    isDamaged: unconfirmedDamageOf(member) !== null,
    isHostNameUnresolved: risksOf(hosts, member).some(
      ({ kind, blocksUnattendedChange: isGrave }) => kind === "name" && isGrave,
    ),
    isUnfit: whyUnfitForSomeClients(hosts, status) !== null,
    admitsNoSessions: status?.postgres.kind === "standby" && status.postgres.whyShut !== undefined,
    hasOtherCollation: hasOtherCollationVersion(hosts, status),
    lacksSocket: status?.checks?.refusal?.cause.startsWith("socket") === true,
    isRuleUnproven: status?.isRuleUnproven === true,
    cannotArchive: [...hosts.observations.values()].some(
      (each) => each.isConnected && each.status.cannotArchive?.includes(id) === true,
    ),
  };
}
