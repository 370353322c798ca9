/**
 * Renders the texts of `pg_hba.conf` and `pg_ident.conf`. `supervisor/configuration.ts` writes them to disk.
 */

import {
  CLOSED_RULES,
  DEFAULT_RULES,
  internalRules,
  REPLICATION_ROLE,
  UNKNOWN_BREAK_GLASS_RULES,
} from "../../cluster/hba/hba-own.ts";
import { renderRuleLine } from "../../cluster/hba/hba-text.ts";
import { commonNameOf, MEMBER_NAME_PREFIX } from "../../cluster/identity/common-name.ts";
import type { AccessLines, ManagedSettings } from "../../cluster/managed-settings.ts";

/** Matches the lines that may apply to physical replication. */
const FOR_REPLICATION = /\breplication\b/;

/**
 * Renders `pg_hba.conf`. guacamole's own rules come first, then the break-glass rules, and then the
 * configured rules, or `DEFAULT_RULES` if `access` is null.
 */
export function renderHba(
  access: Pick<AccessLines, "hba"> | null,
  breakGlassRules: readonly string[] = [],
  asksPassword = false,
  admitsPoolers = false,
  admitsLink = false,
  isClosed = false,
): string {
  const configured = access === null ? DEFAULT_RULES.map(renderRuleLine) : access.hba;
  return [
    "# Written by guacamole. Changes made here are lost.",
    ...internalRules(asksPassword, admitsPoolers, admitsLink).map(renderRuleLine),
    "# Break-glass access.",
    ...breakGlassRules,
    ...UNKNOWN_BREAK_GLASS_RULES.map(renderRuleLine),
    ...(isClosed
      ? [
          "# No application gets in until standbys have confirmed every commit.",
          ...CLOSED_RULES.map(renderRuleLine),
        ]
      : []),
    "",
    // PostgreSQL keeps its old rules if one of the new ones fails to load, as for a name that a partition hides.
    ...(isClosed ? configured.filter((line) => FOR_REPLICATION.test(line)) : configured),
    "",
  ].join("\n");
}

/**
 * Renders `pg_ident.conf`: the system users that may log in as the superuser, the certificates that identify
 * members, and the configured entries.
 *
 * @param memberIds the members whose certificates may be used for replication. If undefined, every member
 * certificate is accepted.
 */
export function renderIdent(
  superuserSystemUsers: readonly string[],
  memberIds: ManagedSettings["memberIds"],
  access: Pick<AccessLines, "identMaps"> | null,
): string {
  const members = memberIds?.map(commonNameOf) ?? [`/^${MEMBER_NAME_PREFIX}[0-9a-f-]+$`];
  return [
    "# Written by guacamole. Changes made here are lost.",
    ...[...new Set(superuserSystemUsers)].flatMap((user) =>
      ["postgres", REPLICATION_ROLE].map((role) => `guacamole          "${user}"  ${role}`),
    ),
    ...members.map((name) => `guacamole_members  ${name}  ${REPLICATION_ROLE}`),
    ...(access?.identMaps ?? []),
    "",
  ].join("\n");
}
