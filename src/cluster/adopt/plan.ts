/**
 * Computes the plan of an adoption, as a pure function of the cluster state and the hosts' facts. `guacamole
 * adopt --dry-run` shows the plan, and `guacamole adopt` computes it again and carries it out.
 */

import { planCertificates } from "./certificates.ts";
import { planConsumers } from "./consumers.ts";
import { planDurability } from "./durability.ts";
import { planEquipment } from "./equipment.ts";
import { planFollowing } from "./following.ts";
import { planFormerWays } from "./former-ways.ts";
import type { Takeover } from "./host.ts";
import { planParameters } from "./parameters.ts";
import { type PlanPart, sumOf } from "./part.ts";
import { planPatroni } from "./patroni/plan.ts";
import { planRoles } from "./roles.ts";
import { planRules } from "./rules.ts";
import { planServers } from "./servers.ts";
import { planSlots } from "./slots.ts";
import { planStandbys } from "./standbys.ts";
import { planUnlogged } from "./unlogged.ts";

export type TakeoverPlan = Required<PlanPart>;

const PARTS: readonly ((takeover: Takeover) => PlanPart)[] = [
  // The parts are listed in the order in which people read them.
  planServers,
  planFormerWays,
  planParameters,
  planStandbys,
  planEquipment,
  planUnlogged,
  planRoles,
  planRules,
  planCertificates,
  planDurability,
  planFollowing,
  planPatroni,
  planSlots,
  planConsumers,
];

/**
 * Combines the parts of all subjects into one plan.
 * @param more additional parts that a higher layer has computed.
 */
export function planTakeover(takeover: Takeover, ...more: readonly PlanPart[]): TakeoverPlan {
  return sumOf([...PARTS.map((plan) => plan(takeover)), ...more]);
}
