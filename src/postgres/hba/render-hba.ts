/** The texts of `pg_hba.conf` and `pg_ident.conf`. `supervisor/configuration.ts` writes them. */

import { DEFAULT_RULES, ownRules, REPLICATION_ROLE } from "../../cluster/hba/hba-own.ts";
import { renderRuleLine } from "../../cluster/hba/hba-text.ts";
import { commonNameOf, MEMBER_NAME_PREFIX } from "../../cluster/identity/common-name.ts";
import type { AccessLines, ManagedSettings } from "../../cluster/managed-settings.ts";

/**
 * Who may connect: the superuser from this host, members by certificate, who is let in for a while, and then whoever the rules
 * let in.
 */
export function renderHba(
  access: Pick<AccessLines, "hba"> | null,
  breakGlassRules: readonly string[] = [],
  asksPassword = false,
  admitsPoolers = false,
  admitsLink = false,
): string {
  return [
    "# Written by guacamole. Changes made here are lost.",
    ...ownRules(asksPassword, admitsPoolers, admitsLink).map(renderRuleLine),
    ...(breakGlassRules.length === 0 ? [] : ["# Break-glass access.", ...breakGlassRules]),
    "",
    ...(access === null ? DEFAULT_RULES.map(renderRuleLine) : access.hba),
    "",
  ].join("\n");
}

/**
 * The text of `pg_ident.conf`: system users that are the superuser, and certificates that are members.
 *
 * @param memberIds undefined: every certificate of a member lets replication in.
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
