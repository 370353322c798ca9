/** Finds the superusers whom one leaked or guessed password lets in from anywhere, for `guacamole doctor`. */
import { PASSWORD_METHODS, quoteRoleName } from "../../cluster/hba/access-trust.ts";
import { matchRule } from "../../cluster/hba/hba-match.ts";
import { accessInForce } from "../../cluster/hba/hba-own.ts";
import type { HbaRule } from "../../cluster/hba/hba-rule.ts";
import { tokenOf } from "../../cluster/hba/hba-text.ts";
import type { RoleAccess } from "../../cluster/pooler/refusals.ts";
import { quoteShellArgument } from "../../cluster/replication/slot-advice.ts";
import { roleOfLogin } from "../../cluster/roles/login-pair.ts";
import type { ClusterState } from "../../cluster/state.ts";
import type { ProductionGap } from "./production-gaps.ts";

/** These addresses are reserved for documentation, so only a rule for any address matches them. */
const STRANGERS = ["203.0.113.1", "2001:db8::1"].flatMap((address) =>
  (["ssl", "none"] as const).map((encryption) => ({ address, encryption })),
);

/** Returns a gap for each of the primary's superusers that a rule admits from any address. */
export function remoteSuperuserGaps(
  state: ClusterState,
  superusers: readonly { readonly name: string; readonly now: RoleAccess }[],
): readonly ProductionGap[] {
  const rules = accessInForce(state).hba;
  const databases = new Set([
    "postgres",
    ...rules.flatMap((rule) => rule.databases).map((each) => tokenOf(each).text),
  ]);
  return superusers.flatMap(({ name: user, now: access }) => {
    const facts = { major: null, memberOf: access.groups };
    const targets = [
      ...[...databases, user].map((database) => ({ database, isReplication: false })),
      { database: "", isReplication: true },
    ];
    const admitting = STRANGERS.flatMap((network) =>
      targets.flatMap((target) => {
        const { index } = matchRule(rules, { user, ...target, network }, facts);
        return index !== null && admits(rules[index], access) ? [index + 1] : [];
      }),
    );
    // The rule for a rotated role must also cover the login of its next password.
    const role = roleOfLogin(state.spec.declared, user);
    const users = role === user ? quoteRoleName(user) : `+${quoteRoleName(role)}`;
    if (admitting.length === 0) return [];
    const ruleNumber = Math.min(...admitting);
    return {
      code: "remote-superuser",
      text: `The superuser ${user} can log in from any address, by rule ${ruleNumber}.`,
      command: `guacamole hba add host all,replication ${quoteShellArgument(users)} all reject --at ${ruleNumber}`,
      note: "That leaves it only the Unix socket. If it needs the network, put a rule for its own addresses before that one. For an emergency, there is break-glass access.",
    };
  });
}

/** A certificate cannot be guessed, so a rule that needs one admits no stranger. */
function admits(rule: HbaRule | undefined, { refusal }: RoleAccess): boolean {
  if (rule === undefined || refusal === "own" || refusal === "no-login") return false;
  if (["reject", "cert"].includes(rule.method) || rule.options?.["clientcert"] !== undefined) return false;
  return !(PASSWORD_METHODS.has(rule.method) && (refusal === "no-password" || refusal === "expired"));
}
