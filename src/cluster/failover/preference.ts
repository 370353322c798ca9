/** Which of several members that could all take over should do so. Every choice of a primary uses this order. */
import { type Member, openDamageOf } from "../member.ts";
import { sortsOtherwise, whyUnfit } from "../status/fitness.ts";
import { keepsAllOut } from "../status/refusal.ts";
import { type RiskView, risksOf } from "./risks.ts";

export interface Preference {
  readonly refusesAll: boolean;
  readonly isDamaged: boolean;
  /** Another member cannot resolve its host name, and has no address for it. */
  readonly isUnresolved: boolean;
  readonly isUnfit: boolean;
  readonly sortsOtherwise: boolean;
  readonly lacksSocket: boolean;
  /** By the last trial of a site that follows. Absent: it can, or that is not known. */
  readonly cannotArchive?: boolean;
  readonly isInPreferredZone: boolean;
  readonly priority: number;
  /** It admits no session yet. That is no defect, since a promotion opens it, but nobody has tried its databases. */
  readonly isShut: boolean;
}

/** The better one first: a sound host, then the preferred zone, then the highest `failover-priority`, then one that is open. */
export function byPreference(one: Preference, other: Preference): number {
  return (
    Number(one.refusesAll) - Number(other.refusesAll) ||
    Number(one.isDamaged) - Number(other.isDamaged) ||
    Number(one.isUnresolved) - Number(other.isUnresolved) ||
    Number(one.isUnfit) - Number(other.isUnfit) ||
    Number(one.sortsOtherwise) - Number(other.sortsOtherwise) ||
    Number(one.lacksSocket) - Number(other.lacksSocket) ||
    Number(one.cannotArchive === true) - Number(other.cannotArchive === true) ||
    Number(other.isInPreferredZone) - Number(one.isInPreferredZone) ||
    other.priority - one.priority ||
    Number(one.isShut) - Number(other.isShut)
  );
}

/** By the settings alone, as if the host were sound. */
export function preferenceByTags(
  preferredZone: string | undefined,
  { zone, failoverPriority }: { readonly zone?: string | null; readonly failoverPriority: number },
): Preference {
  return {
    refusesAll: false,
    isDamaged: false,
    isUnresolved: false,
    isUnfit: false,
    isShut: false,
    sortsOtherwise: false,
    lacksSocket: false,
    isInPreferredZone: preferredZone !== undefined && zone === preferredZone,
    priority: failoverPriority,
  };
}

/** By the settings, and the member's last report. */
export function preferenceOf(hosts: RiskView, member: Member): Preference {
  const { id, tags } = member;
  const status = hosts.observations.get(id)?.status;
  return {
    ...preferenceByTags(hosts.state.spec.placement?.preferredZone, tags),
    refusesAll: keepsAllOut(status?.checks?.refusal),
    isDamaged: openDamageOf(member) !== null,
    isUnresolved: risksOf(hosts, member).some(({ kind, isGrave }) => kind === "name" && isGrave),
    isUnfit: whyUnfit(hosts, status) !== null,
    isShut: status?.postgres.kind === "standby" && status.postgres.whyShut !== undefined,
    sortsOtherwise: sortsOtherwise(hosts, status),
    lacksSocket: status?.checks?.refusal?.cause.startsWith("socket") === true,
    cannotArchive: [...hosts.observations.values()].some(
      (each) => each.isConnected && each.status.cannotArchive?.includes(id) === true,
    ),
  };
}
