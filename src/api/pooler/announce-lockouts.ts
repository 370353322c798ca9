/** Describes which roles a change of the spec would lock out of the poolers, before the change is made. */

import { isSameJson } from "../../base/json-hash.ts";
import type { Change } from "../../cluster/command.ts";
import { DESCRIBE_POOLER } from "../../cluster/pooler/calls.ts";
import { hasPoolers } from "../../cluster/pooler/pooler-access.ts";
import {
  admittedNames,
  PASSWORD_CHANGED,
  refusalRuleOf,
  remedyForRefusal,
} from "../../cluster/pooler/refusals.ts";
import { ruleNotices } from "../../cluster/pooler/rule-notices.ts";
import { quoteShellArgument } from "../../cluster/replication/slot-advice.ts";
import {
  changedDeclaration,
  type DatabaseSpec,
  type DeclaredSpec,
  databaseSpecOf,
  type RoleSpec,
  roleSpecOf,
} from "../../cluster/roles/declared.ts";
import { impliedConnectOf } from "../../cluster/roles/implied-connect.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { type ClusterSnapshot, isUnreachable } from "../../decision/cluster-snapshot.ts";
import { findLockouts, type Lockout } from "../../decision/pooler/lockouts.ts";
import { askPoolerAdmission } from "../http/ask-primary.ts";
import type { ApiPorts } from "../http/ports.ts";

const ROLES_LISTED_MAX = 5;

/**
 * Returns a sentence or two for each affected role. No host is asked if the change cannot lock anybody out.
 */
export async function announceLockouts(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
  change: Change | null,
): Promise<readonly string[]> {
  const { state } = snapshot;
  if (!hasPoolers(state) || (change?.kind !== "declare" && change?.kind !== "change-spec")) return [];
  const { roles = {}, databases: changedDatabases = {} } =
    (change.kind === "declare" ? change.changes : change.declares) ?? {};
  const declared = changedDeclaration(state.spec.declared, { roles }, state.generation + 1);
  const spec = { ...(change.kind === "declare" ? state.spec : change.spec), ...(declared && { declared }) };
  const admitted = admittedNames(spec);
  const databases = Object.fromEntries(
    Object.entries(changedDatabases).flatMap(([name, each]) => {
      const [before, after] = [grantsOf(databaseSpecOf(state.spec.declared, name)), grantsOf(each)];
      return each === null || isSameJson(before, after) ? [] : [[name, after] as const];
    }),
  );
  const mayLockOut =
    Object.keys(databases).length > 0 ||
    Object.entries(roles).some(([name, role]) =>
      mayAffectLogin(roleSpecOf(state.spec.declared, name), role),
    ) ||
    !isSameJson(spec.access?.hba ?? null, state.spec.access?.hba ?? null) ||
    admittedNames(state.spec).some((name) => !admitted.includes(name));
  if (!mayLockOut) return [];
  const hosts = state.members.filter(({ hasPooler }) => hasPooler === true);
  const reports = await Promise.all(
    hosts.map(async ({ id }) => {
      const answer = isUnreachable(snapshot, id)
        ? null
        : await ports.ask(id, DESCRIBE_POOLER, { isFresh: true });
      return answer?.ok === true ? answer.value : null;
    }),
  );
  const pools = reports.flatMap((report) => report?.pools ?? []);
  if (pools.length === 0) return [];
  const after = { ...state, spec };
  const names = [...new Set(pools.map(({ role }) => role))];
  const used = [...new Set(pools.map(({ database }) => database))];
  const judgedRoles = await askPoolerAdmission(ports, snapshot, { names, roles, databases, used, admitted });
  const hostNotices = describeRefusedHosts(state, after);
  if (!judgedRoles.ok)
    return [
      ...hostNotices,
      `It is not known whether this locks a role out of the poolers, because ${judgedRoles.error}.`,
    ];
  const lockouts = findLockouts([state, after], pools, judgedRoles.value);
  const unresponsiveHosts = hosts.filter((_host, index) => reports[index] === null).map(({ name }) => name);
  return [
    ...hostNotices,
    ...lockouts.slice(0, ROLES_LISTED_MAX).map((each) => describeLockout(spec.declared, each)),
    ...(lockouts.length > ROLES_LISTED_MAX
      ? [`This also locks out ${lockouts.length - ROLES_LISTED_MAX} more roles.`]
      : []),
    ...(lockouts.length > 0 && unresponsiveHosts.length > 0
      ? [`The clients of ${unresponsiveHosts.join(", ")} could not be counted.`]
      : []),
  ];
}

/**
 * Checks whether a role's declaration changes in a way that may affect its logins. A role whose declaration
 * is removed stays as it is.
 */
function mayAffectLogin(before: RoleSpec | null, after: Omit<RoleSpec, "since"> | null): boolean {
  if (after === null) return false;
  const fieldsOf = ({ since, settings, databaseSettings, ...rest }: Partial<RoleSpec>) => rest;
  return !isSameJson(fieldsOf(before ?? {}), fieldsOf(after));
}

/** Returns the part of a database's declaration that decides who has `CONNECT`. */
function grantsOf(database: Omit<DatabaseSpec, "since"> | null): Pick<DatabaseSpec, "owner" | "privileges"> {
  const { owner, privileges: listed } = database ?? {};
  const { admitted, withdrawn } = impliedConnectOf(database ?? {});
  const implied = [
    ...admitted.map((role) => [role, ["connect"]] as const),
    ...withdrawn.filter((role) => role !== owner).map((role) => [role, []] as const),
  ];
  const privileges = implied.length === 0 ? listed : { ...Object.fromEntries(implied), ...listed };
  return { ...(owner === undefined ? {} : { owner }), ...(privileges === undefined ? {} : { privileges }) };
}

function describeRefusedHosts(before: ClusterState, after: ClusterState): readonly string[] {
  const alreadyRefused = ruleNotices(before).refusedHosts.map(({ member }) => member);
  const names = ruleNotices(after)
    .refusedHosts.map(({ member }) => member)
    .filter((name) => !alreadyRefused.includes(name));
  if (names.length === 0) return [];
  return [
    `These pg_hba.conf rules reject connections from the pooler on ${names.join(", ")}, so its clients get errors, even those already connected. Add a rule for that host: after this change, 'guacamole hba show' prints the command.`,
  ];
}

function describeLockout(
  declared: DeclaredSpec | undefined,
  { role, clients, why, databases }: Lockout,
): string {
  const count = `${clients} connected client${clients === 1 ? "" : "s"}`;
  if (why === PASSWORD_CHANGED)
    return `This changes the password of ${role}, which has ${count} on the poolers. They are disconnected between two transactions, and need the new password. 'guacamole role rotate ${quoteShellArgument(role)}' keeps the old one valid meanwhile.`;
  const locksOutText = `This locks ${role} out of the poolers (${count})`;
  const clientsStayText = "Connected clients stay, and new logins are refused.";
  const disconnectedText = "They are disconnected, also in a transaction.";
  if (why === "connect")
    return `${locksOutText}, because then it has no CONNECT for ${databases.slice(0, 3).join(", ")}. ${disconnectedText} To keep its access, grant it CONNECT in the same command.`;
  if (why === "rules")
    return `${locksOutText}, because no rule that a pooler can enforce admits it to ${databases.slice(0, 3).join(", ")} then. ${clientsStayText} To keep its access, give it a rule with 'guacamole hba add'.`;
  const { because, keepsClients } = refusalRuleOf(why);
  const effect = keepsClients === true ? clientsStayText : disconnectedText;
  return `${locksOutText}, because then ${because}. ${effect} To keep its access, ${remedyForRefusal(declared, role, why)}.`;
}
