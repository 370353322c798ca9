/**
 * Answers the call `JUDGE_ROLES` from this host's PostgreSQL: whether the poolers admit certain roles, before
 * and after a planned change.
 */
import { needsPoolerRole } from "../../cluster/pooler/pooler-access.ts";
import type { RoleAccessChange, RoleAccessRequest } from "../../cluster/pooler/refusals.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { predictRoleAccess } from "../../decision/pooler/judge-roles.ts";
import type { MemberPostgres } from "../local-postgres.ts";

/**
 * Reads the catalog, and evaluates the change against it. The promise rejects if the server cannot be
 * queried.
 */
export async function judgeRolesLocally(
  { newCatalog, poolerRole }: Pick<MemberPostgres, "newCatalog" | "poolerRole">,
  state: ClusterState,
  question: RoleAccessRequest,
): Promise<readonly RoleAccessChange[]> {
  const { spec, generation } = state;
  const catalog = newCatalog();
  try {
    const observed = await catalog.read();
    const admissions = await poolerRole.admissions(needsPoolerRole(state) ? question.names : []);
    return predictRoleAccess({ observed, admissions, declared: spec.declared, generation }, question);
  } finally {
    await catalog.close();
  }
}
