/** Keeps the rotation of a role that is declared again after PostgreSQL has refused to drop it. */
import { ownProperty } from "../../base/records.ts";
import type { RoleSpec } from "../../cluster/roles/declared.ts";
import { loginName, OVERLAP_SECONDS_DEFAULT } from "../../cluster/roles/login-pair.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { askPoolerAdmission } from "../http/ask-primary.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem } from "../http/problem.ts";
import { readSnapshot } from "../http/read-snapshot.ts";

type NextRoles = Readonly<Record<string, { readonly state?: string; readonly isAbsent?: true } | null>>;

/**
 * Returns the state from which the next declarations are to be derived. A rotated role that is to be dropped, that
 * is still on the server, and that `next` keeps, is rotated and locked there. Otherwise it would count as a new
 * role, and an older spec file would bring back its password from before the rotation.
 * @throws {ApiProblem} 503 if the primary does not say whether such a role still exists.
 */
export async function withRefusedDropsUndone(
  ports: ApiPorts,
  state: ClusterState,
  next: NextRoles = {},
): Promise<ClusterState> {
  const { declared } = state.spec;
  const kept: [string, RoleSpec][] = [];
  for (const [name, role] of Object.entries(next)) {
    const { isAbsent, logins, since = 0 } = ownProperty(declared?.roles, name) ?? {};
    const isKept = role !== null && role.state !== "absent" && role.isAbsent !== true;
    if (!isKept || isAbsent !== true || logins === undefined) continue;
    const names = [loginName(name, logins.newest)];
    const answer = await askPoolerAdmission(ports, readSnapshot(ports), { names });
    if (!answer.ok)
      throw new ApiProblem({
        status: 503,
        code: "member-unreachable",
        detail: `It is not known whether the rotated role ${name} has been dropped, because ${answer.error}. Nothing was changed.`,
      });
    const { groups = [], validUntil } = answer.value[0]?.now ?? {};
    if (!groups.includes(name)) continue;
    const rotation = { overlapSeconds: OVERLAP_SECONDS_DEFAULT };
    kept.push([name, { since, login: false, ...(validUntil && { validUntil }), rotation, logins }]);
  }
  if (declared === undefined || kept.length === 0) return state;
  const roles = { ...declared.roles, ...Object.fromEntries(kept) };
  return { ...state, spec: { ...state.spec, declared: { ...declared, roles } } };
}
