/**
 * Guards the end of a rotation. Afterwards no command for the role covers its logins, so a later lock would be
 * reported as in force while a login still works.
 */
import { roleSpecOf } from "../../cluster/roles/declared.ts";
import { usedLoginNames } from "../../cluster/roles/login-pair.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import { askPoolerAdmission } from "../http/ask-primary.ts";
import type { ApiPorts } from "../http/ports.ts";
import { conflict } from "../http/problem.ts";

/** @throws {ApiProblem} 409 unless the primary shows that the logins of each rotated role among `roles` are locked. */
export async function requireLockedLogins(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
  roles: readonly string[],
): Promise<void> {
  const { spec, initialization } = snapshot.state;
  if (initialization === null) return;
  for (const role of roles) {
    const logins = roleSpecOf(spec.declared, role)?.logins;
    if (logins === undefined) continue;
    const answer = await askPoolerAdmission(ports, snapshot, { names: usedLoginNames(role, logins) });
    // A role that only has the name of a login, and is no member, is somebody else's.
    const open = (answer.ok ? answer.value : [])
      .filter(({ now }) => now.refusal !== "no-login" && now.groups.includes(role))
      .map(({ name }) => name);
    if (answer.ok && open.length === 0) continue;
    const why = answer.ok
      ? `${open.join(" and ")} can still log in`
      : `it is not known whether its logins are locked, because ${answer.error}`;
    throw conflict(
      "logins-not-locked",
      `The password of ${role} is rotated, and ${why}. Without the rotation, no command for the role would cover its logins. Nothing was changed.`,
      "First lock the role and its logins with 'guacamole role set ROLE --no-login'. Or remove them with 'guacamole role drop ROLE'.",
    );
  }
}
