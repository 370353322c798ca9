/**
 * Computes the plan of an adoption, as a pure function of the cluster state and the hosts' facts. `guacamole
 * adopt --dry-run` shows the plan, and `guacamole adopt` computes it again and carries it out.
 */

import { planCache } from "./cache.ts";
import { planCertificates } from "./certificates.ts";
import { planLogicalReplication } from "./consumers.ts";
import { planDurability } from "./durability.ts";
import type { AdoptionInput } from "./host.ts";
import { planParameters } from "./parameters.ts";
import { combineParts, type PlanPart } from "./part.ts";
import { planPatroni } from "./patroni/plan.ts";
import { planFormerStarts } from "./plan-former-starts.ts";
import { planPrerequisites } from "./prerequisites.ts";
import { planRoles } from "./roles.ts";
import { planRules } from "./rules.ts";
import { planServers } from "./servers.ts";
import { planSlots } from "./slots.ts";
import { planStandbys } from "./standbys.ts";
import { planUnloggedTables } from "./unlogged.ts";
import { planUpstreamsAndDelays } from "./upstreams-and-delays.ts";

export type AdoptionPlan = Required<PlanPart>;

const PART_PLANNERS: readonly ((adoption: AdoptionInput) => PlanPart)[] = [
  // The parts are listed in the order in which people read them.
  planServers,
  planFormerStarts,
  planParameters,
  planStandbys,
  planPrerequisites,
  planUnloggedTables,
  planRoles,
  planRules,
  planCertificates,
  planDurability,
  planUpstreamsAndDelays,
  planPatroni,
  planSlots,
  planLogicalReplication,
  planCache,
];

/**
 * Plans each topic, such as certificates or slots, and combines the results into one plan.
 * @param extraParts further results that the caller has computed.
 */
export function planAdoption(adoption: AdoptionInput, ...extraParts: readonly PlanPart[]): AdoptionPlan {
  return combineParts([...PART_PLANNERS.map((plan) => plan(adoption)), ...extraParts]);
}
