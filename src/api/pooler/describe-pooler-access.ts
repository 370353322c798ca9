/**
 * Describes the warnings about roles that the poolers refuse, and about servers whose certificates they
 * cannot verify.
 */
import { hasPoolers } from "../../cluster/pooler/pooler-access.ts";
import { PASSWORD_CHANGED, refusalRuleOf, remedyForRefusal } from "../../cluster/pooler/refusals.ts";
import { serversTrustOf, type UnverifiedReason } from "../../cluster/pooler/server-trust.ts";
import { quoteShellArgument } from "../../cluster/replication/slot-advice.ts";
import type { DeclaredSpec } from "../../cluster/roles/declared.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import type { Warning } from "../status/warning.ts";
import { poolerStatusOf } from "./describe-pooler.ts";

const ROLES_LISTED_MAX = 5;

/**
 * Returns one warning for all poolers and refused roles. The warning is needed because a refused client only
 * learns that its password is wrong.
 */
export function describeRefusedRoles(snapshot: ClusterSnapshot): Warning[] {
  const reported = snapshot.state.members.flatMap(({ id }) => poolerStatusOf(snapshot, id)?.turnedAway ?? []);
  const roles = [...new Map(reported.map(({ role, why }) => [role, why]))].sort();
  if (roles.length === 0) return [];
  const listed = roles
    .slice(0, ROLES_LISTED_MAX)
    .map(([role, why]) => describeRefusedRole(role, why, snapshot.state.spec.declared));
  const more = roles.length > listed.length ? ` There are ${roles.length - listed.length} more roles.` : "";
  const text = `${listed.map((each) => each.text).join(" ")}${more}`;
  return [{ code: "pooler-role-refused", text, hint: listed.map(({ hint }) => hint).join(" ") }];
}

function describeRefusedRole(
  role: string,
  why: string,
  declared: DeclaredSpec | undefined,
): { readonly text: string; readonly hint: string } {
  if (why === PASSWORD_CHANGED)
    return {
      text: `Poolers have disconnected idle clients of ${role}, because its password was changed.`,
      hint: `They have to log in again. 'guacamole role rotate ${quoteShellArgument(role)}' changes a password without disconnecting clients.`,
    };
  const { because } = refusalRuleOf(why);
  const remedy = remedyForRefusal(declared, role, why);
  return {
    text: `Poolers refuse logins of ${role}, because ${because}.`,
    hint: `If ${role} is meant to stay out, stop the clients that still try it. Otherwise, ${remedy}.`,
  };
}

const UNVERIFIED_TEXTS: Readonly<Record<UnverifiedReason, readonly [lack: string, remedy: string]>> = {
  "not-said": ["it is not known yet which CA signed the server certificate", "Start those members."],
  "no-root": [
    "the server certificate has no valid chain to a root CA on that host",
    "Append the intermediate CAs and the root CA to certificate-file.",
  ],
  expires: ["a certificate or one of its CAs has expired, or expires within an hour", "Renew it."],
  "not-named": [
    "the certificate does not name the host of postgres.advertise",
    "Get a certificate with that name or address, or advertise a name that it has.",
  ],
};

export function describeUnverifiedServers({ state, nowWallMs }: ClusterSnapshot): Warning[] {
  const { verifies, obstacles } = serversTrustOf(state, nowWallMs);
  if (verifies === "name" || !hasPoolers(state)) return [];
  const obstaclesByCause = [...Map.groupBy(obstacles, ({ why }) => why)];
  const causes = obstaclesByCause.map(
    ([why, all]) => `on ${all.map(({ member }) => member).join(", ")} ${UNVERIFIED_TEXTS[why][0]}`,
  );
  const verification =
    verifies === "ca"
      ? "verify the CA of PostgreSQL's certificates, but not the host names"
      : "use TLS, but do not verify PostgreSQL's certificates";
  const hint = obstaclesByCause.map(([why]) => UNVERIFIED_TEXTS[why][1]).join(" ");
  return [
    { code: "pooler-servers-unverified", text: `Poolers ${verification}: ${causes.join("; ")}.`, hint },
  ];
}
