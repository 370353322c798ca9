/** The part of an adoption's plan that covers the roles and databases that members need on the server. */

import { shortenMessage } from "../../base/shortened.ts";
import { REPLICATION_ROLE } from "../hba/hba-own.ts";
import { hasPoolers, POOLER_ROLE } from "../pooler/pooler-access.ts";
import { BREAK_GLASS_PREFIX } from "../roles/break-glass.ts";
import type { DeclaredSpec } from "../roles/declared.ts";
import { LINK_ROLE } from "../site/link.ts";
import type { AdoptionInput } from "./host.ts";
import type { PlanPart } from "./part.ts";

/**
 * Plans guacamole's roles and their `pg_hba.conf` rules. An existing role that has one of guacamole's names
 * but is not guacamole's is an obstacle, because it would lose its password or be dropped.
 */
export function planRoles({ primary, state }: AdoptionInput): PlanPart {
  const { roles = [], connectionLimit = -1 } = primary.facts.access ?? {};
  const conflictingRoles = roles.filter(({ name, isAsOurs }) =>
    name === REPLICATION_ROLE || name === LINK_ROLE ? !isAsOurs : name.startsWith(BREAK_GLASS_PREFIX),
  );
  const isReplicationRoleNew = !roles.some(({ name }) => name === REPLICATION_ROLE);
  // A server that was released while it was linked to another site still has the link's role. The new cluster
  // has no data yet, and so has no link.
  const hasOldLinkRole = roles.some(({ name, isAsOurs }) => name === LINK_ROLE && isAsOurs);
  const replicationRoleChange = {
    member: null,
    subject: `role ${REPLICATION_ROLE}`,
    before: "not there",
    after: "replicates, monitors, and reads the server's files",
    why: "members log in to each other with it",
  };
  return {
    changes: [
      ...(isReplicationRoleNew ? [replicationRoleChange] : []),
      {
        ...replicationRoleChange,
        subject: `rules for ${REPLICATION_ROLE}`,
        after: "first in pg_hba.conf: only members can log in",
      },
      {
        ...replicationRoleChange,
        subject: `rules for ${LINK_ROLE}`,
        after: "first in pg_hba.conf: rejected over TCP until a second site is linked",
        why: "a second site logs in with it",
      },
      {
        ...replicationRoleChange,
        subject: "rules for break-glass roles",
        after: "first in pg_hba.conf: rejected without a grant",
        why: "such a role is a superuser, and replicates",
      },
      ...(hasOldLinkRole
        ? [
            {
              member: null,
              subject: `role ${LINK_ROLE}`,
              before: "lets a second site stream",
              after: "dropped, and its sessions end",
              why: "a former standby cluster used this role, and this cluster has none",
            },
          ]
        : []),
      ...(hasPoolers(state)
        ? [
            {
              ...replicationRoleChange,
              subject: `rules for ${POOLER_ROLE}`,
              after: "first in pg_hba.conf: only poolers can log in",
              why: "poolers look up passwords with it",
            },
          ]
        : []),
    ],
    warnings: declaredObjectWarnings(state.spec.declared),
    obstacles: [
      ...conflictingRoles.map(
        ({ name }) =>
          `The role ${name} has a name that guacamole needs for itself. Rename it: ALTER ROLE "${name.replaceAll('"', '""')}" RENAME TO …`,
      ),
      ...(connectionLimit === 0
        ? [
            "The database postgres lets only superusers in, and members need it. Run: ALTER DATABASE postgres CONNECTION LIMIT -1",
          ]
        : []),
    ],
  };
}

/**
 * Warns of the roles and databases that the spec already declares, because a spec may have been applied
 * before the adoption.
 */
function declaredObjectWarnings({
  roles = {},
  databases = {},
}: Partial<DeclaredSpec> = {}): readonly string[] {
  const names = [
    ...Object.keys(roles).map((name) => `role ${name}`),
    ...Object.keys(databases).map((name) => `database ${name}`),
  ];
  if (names.length === 0) return [];
  return [
    `The cluster's spec manages: ${shortenMessage(names.join(", "))}. Those that exist on this server are changed to match, including passwords and privileges, but no role, database, extension, schema, publication or subscription is dropped. To keep them as they are, first apply a file with 'declared: null'.`,
  ];
}
