/**
 * Warns of logins that may be locked out by a rotation, either of a role's password or of the cluster's CA.
 */
import { covers } from "../../cluster/hba/hba-lint.ts";
import type { HbaRule } from "../../cluster/hba/hba-rule.ts";
import { tokenOf } from "../../cluster/hba/hba-text.ts";
import { formatToken } from "../../cluster/hba/hba-token.ts";
import { type DeclaredSpec, roleSpecOf } from "../../cluster/roles/declared.ts";
import { loginName, roleOfLogin } from "../../cluster/roles/login-pair.ts";
import { newestCertificates } from "../../cluster/roles/role-certificate.ts";
import type { ClusterState } from "../../cluster/state.ts";
import type { Warning } from "../status/warning.ts";

export function describeRotationLockouts(state: ClusterState, wallMs: number): Warning[] {
  const rules = state.spec.access?.hba ?? [];
  const ruleWarnings = Object.entries(state.spec.declared?.roles ?? {}).flatMap(
    ([role, { logins, isAbsent }]) => {
      if (logins === undefined || isAbsent === true) return [];
      const login = loginName(role, logins.newest);
      const numbers = rulesMissingLogin(role, login, rules);
      if (numbers.length === 0) return [];
      return {
        code: "rule-misses-login" as const,
        about: role,
        reporters: [],
        text: `The password of ${role} is rotated, and its new login ${login} is not matched by rule ${numbers.join(", ")}: it is neither allowed nor rejected by that pg_hba.conf rule.`,
        hint: `Write ${formatToken(`+${role}`, false)} as the rule's user, to match both logins: 'guacamole hba change ${numbers[0]} LINE'. 'guacamole hba show' prints the current line.`,
      };
    },
  );
  const certificateWarnings = newestCertificates(state.roleCertificates ?? [], wallMs)
    .filter(({ isEnded }) => isEnded === true)
    .map(({ role }) => ({
      code: "role-certificate-ended" as const,
      about: role,
      reporters: [],
      text: `PostgreSQL refuses the newest certificate of the role ${role}: its CA was replaced.`,
      hint: `'guacamole role certificate issue ${role}' issues a new one. If no client uses it: 'guacamole role certificate revoke ${role} --all'.`,
    }));
  return [...ruleWarnings, ...certificateWarnings];
}

/** Returns each `pg_hba.conf` rule that names a rotated role or one of its logins, but misses the newest login. */
export function rulesMissingNewestLogins(declared: DeclaredSpec | undefined, rules: readonly HbaRule[]) {
  const named = new Set(
    rules.flatMap(({ users }) => users.map((user) => roleOfLogin(declared, tokenOf(user).text))),
  );
  return [...named].flatMap((role) => {
    const { logins, isAbsent } = roleSpecOf(declared, role) ?? {};
    if (logins === undefined || isAbsent === true) return [];
    const login = loginName(role, logins.newest);
    return rulesMissingLogin(role, login, rules).map((rule) => ({ rule, role, login }));
  });
}

/**
 * Returns the numbers of the `pg_hba.conf` rules that name a rotated role or one of its logins, unless a rule
 * with the same method covers the same connections for `login`.
 */
export function rulesMissingLogin(role: string, login: string, rules: readonly HbaRule[]): number[] {
  const roleAndLogins = [role, loginName(role, "a"), loginName(role, "b")];
  const userTokensOf = ({ users }: HbaRule) => users.map(tokenOf);
  const rulesForLogin = rules.filter((rule) =>
    userTokensOf(rule).some(
      ({ text, isQuoted }) => text === login || (!isQuoted && (text === "all" || text === `+${role}`)),
    ),
  );
  const isCoveredBy = (rule: HbaRule, other: HbaRule) =>
    other.method === rule.method && covers({ ...other, users: rule.users }, rule);
  return rules.flatMap((rule, index) =>
    userTokensOf(rule).some(({ text }) => roleAndLogins.includes(text)) &&
    !rulesForLogin.some((other) => isCoveredBy(rule, other))
      ? [index + 1]
      : [],
  );
}
