/** Describes the poolers' connection budget for the API. */
import { type BudgetUse, budgetUseOf } from "../../cluster/pooler/budget.ts";
import type { Pool } from "../../cluster/pooler/pooler.ts";
import { modeOf, type PoolerSpec, poolerOf, queryWaitTimeoutOf } from "../../cluster/pooler/pooler-spec.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../../decision/cluster-snapshot.ts";
import type { Warning } from "../status/warning.ts";

const BUDGET_REMEDY =
  "Raise max_connections with 'guacamole config set', lower the reserve with 'guacamole pooler set --reserve', or have applications keep fewer sessions.";

/** Returns the use of the budget, or null if no reachable pooler has counted the primary's connections. */
export function budgetIn(snapshot: ClusterSnapshot): BudgetUse | null {
  const reachable = snapshot.state.members.filter(({ id }) => !isUnreachable(snapshot, id));
  return budgetUseOf(reachable.flatMap(({ id }) => statusOf(snapshot, id)?.pooler ?? []));
}

/**
 * Returns a notice if the current clients could ask for more connections than the budget has.
 * @param pools the pools of all hosts that are routed to the primary.
 */
export function describeExcessDemand(
  budget: BudgetUse | null,
  spec: PoolerSpec,
  pools: readonly Pool[],
): string[] {
  if (budget === null) return [];
  if (budget.connections === 0)
    return [
      `max_connections (${budget.maxConnections}) leaves no connections for the poolers, so each pool gets one connection. ${BUDGET_REMEDY}`,
    ];
  const demands = pools
    .map(({ role, activeClients, waitingClients }) =>
      Math.min(
        activeClients + waitingClients,
        modeOf(spec, role) === "session" ? Number.POSITIVE_INFINITY : spec.poolSize,
      ),
    )
    .filter((count) => count > 0);
  const total = demands.reduce((sum, count) => sum + count, 0);
  if (total <= budget.connections) return [];
  return [
    `The clients of ${demands.length} ${demands.length === 1 ? "pool" : "pools"} can ask for ${total} connections to the primary at once, but the poolers may use only ${budget.connections}. Then transactions wait their turn, and new sessions wait for others to end. ${BUDGET_REMEDY}`,
  ];
}

/**
 * Returns a warning if clients are waiting for the budget. Each pooler reports only its own waiting clients,
 * so the numbers are added up.
 */
export function describeBudgetWaits(snapshot: ClusterSnapshot): Warning[] {
  const budget = budgetIn(snapshot);
  if (budget === null || budget.waiting === 0) return [];
  const { waiting, used, connections, available } = budget;
  const directClientsClause =
    available < connections ? `, and direct clients have taken ${connections - available} of them` : "";
  return [
    {
      code: "pooler-budget-used",
      text: `${waiting} ${waiting === 1 ? "client is waiting" : "clients are waiting"} for a server connection. The poolers use ${used} of the ${connections} connections that they may open to the primary${directClientsClause}. In transaction pooling they queue. In session pooling a new client waits for a session to end, and fails with query_wait_timeout after ${queryWaitTimeoutOf(poolerOf(snapshot.state.spec))} s.`,
      hint: `'guacamole pooler show' lists the pools. ${BUDGET_REMEDY}`,
    },
  ];
}
