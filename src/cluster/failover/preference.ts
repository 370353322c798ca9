/** Which of several members that could all take over should do so. Every choice of a primary uses this order. */
import type { Member } from "../member.ts";
import type { ClusterState } from "../state.ts";
import { type Hosts, sortsOtherwise } from "../status/fitness.ts";

export interface Preference {
  readonly sortsOtherwise: boolean;
  readonly lacksSocket: boolean;
  readonly isInPreferredZone: boolean;
  readonly priority: number;
}

/** The better one first: a sound host, then the preferred zone, then the highest `failover-priority`. */
export function byPreference(one: Preference, other: Preference): number {
  return (
    Number(one.sortsOtherwise) - Number(other.sortsOtherwise) ||
    Number(one.lacksSocket) - Number(other.lacksSocket) ||
    Number(other.isInPreferredZone) - Number(one.isInPreferredZone) ||
    other.priority - one.priority
  );
}

/** By the settings alone, as if the host were sound. */
export function preferenceByTags(
  preferredZone: string | undefined,
  { zone, failoverPriority }: { readonly zone?: string | null; readonly failoverPriority: number },
): Preference {
  return {
    sortsOtherwise: false,
    lacksSocket: false,
    isInPreferredZone: preferredZone !== undefined && zone === preferredZone,
    priority: failoverPriority,
  };
}

/** By the settings, and the member's last report. */
export function preferenceOf(
  hosts: Hosts & { readonly state: Pick<ClusterState, "spec"> },
  { id, tags }: Member,
): Preference {
  const status = hosts.observations.get(id)?.status;
  return {
    ...preferenceByTags(hosts.state.spec.placement?.preferredZone, tags),
    sortsOtherwise: sortsOtherwise(hosts, status),
    lacksSocket: status?.checks?.refusal?.cause.startsWith("socket") === true,
  };
}
