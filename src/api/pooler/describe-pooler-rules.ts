/** Describes the cases in which a pooler refuses clients that the `pg_hba.conf` rules admit. */
import { accessInForce } from "../../cluster/hba/hba-own.ts";
import { type RefusedHost, type RuleNotice, ruleNotices } from "../../cluster/pooler/rule-notices.ts";
import type { ClusterState } from "../../cluster/state.ts";
import type { HbaDocument } from "../hba/access-documents.ts";
import type { Warning } from "../status/warning.ts";

const RULES_LISTED_MAX = 5;

/** Returns the warnings for `guacamole status`. */
export function describePoolerRules(state: ClusterState): Warning[] {
  const { unenforced, refusedHosts } = ruleNotices(state);
  const listed = unenforced
    .slice(0, RULES_LISTED_MAX)
    .map(({ rule, message }) => `Rule ${rule}: ${message}.`);
  const more =
    unenforced.length > listed.length ? ` There are ${unenforced.length - listed.length} more.` : "";
  const warnings: Warning[] = [];
  if (refusedHosts.length > 0)
    warnings.push({
      code: "pooler-host-refused",
      text: `Logins through the pooler on ${namesOf(refusedHosts)} fail: PostgreSQL sees the pooler's address instead of the client's, and no pg_hba.conf rule allows that address.`,
      hint: `Run ${addRuleCommandsFor(state, refusedHosts)}. That admits only clients with both a password and a trusted certificate, which a pooler has.`,
    });
  if (unenforced.length > 0)
    warnings.push({
      code: "pooler-rule-unenforced",
      text: `Poolers are stricter than the pg_hba.conf rules. ${listed.join(" ")}${more}`,
      hint: `'guacamole hba show' lists the rules. ${leftoverRuleHint(state, unenforced) ?? "Let"} those clients connect to PostgreSQL's own port, or give them a rule with names, a CIDR range and scram-sha-256.`,
    });
  return warnings;
}

/**
 * Returns the start of a hint to remove a `pg_hba.conf` rule that may be left over from a removed pooler, or
 * null if there is none. The rules that `addRuleCommandsFor` suggests stay when their host is removed. Only
 * the last such rule is named, because removing a rule renumbers those after it.
 */
function leftoverRuleHint(state: ClusterState, unenforced: readonly RuleNotice[]): string | null {
  const { hba } = accessInForce(state);
  const last = unenforced.findLast(({ rule }) => {
    const { address = "", options } = hba[rule - 1] ?? {};
    return options?.["clientcert"] === "verify-ca" && /^[\d.]+\/32$|\/128$/.test(address);
  });
  return last === undefined
    ? null
    : `If rule ${last.rule} was for a pooler that has gone from that address, run 'guacamole hba remove ${last.rule}'. Otherwise let`;
}

/**
 * Returns the warnings about clients that a pooler refuses although the `pg_hba.conf` rules admit them, for
 * the endpoints that show and change those rules.
 */
export function poolerRuleWarnings(state: ClusterState): HbaDocument["warnings"] {
  const { unenforced, refusedHosts } = ruleNotices(state);
  const [first] = refusedHosts;
  const notices = unenforced.map((notice) => ({ ...notice, code: "pooler-rule-unenforced" }));
  if (first === undefined) return notices;
  const message = `PostgreSQL refuses these clients if they come through the pooler on ${namesOf(refusedHosts)}, because it sees the pooler's address instead of theirs. Run ${addRuleCommandsFor(state, refusedHosts)}`;
  return [{ rule: first.admitting, code: "pooler-host-refused", message }, ...notices];
}

function namesOf(hosts: readonly RefusedHost[]): string {
  return hosts.map(({ member }) => member).join(", ");
}

/**
 * Returns the commands that add a rule for each of these hosts. The rule goes as late in the list as
 * possible, where it changes least for other clients on those hosts.
 */
function addRuleCommandsFor(state: ClusterState, hosts: readonly RefusedHost[]): string {
  const { hba } = accessInForce(state);
  const method = hba.some((rule) => rule.method === "md5") ? "md5" : "scram-sha-256";
  const firstRefusingRule = Math.min(...hosts.map(({ refusing }) => refusing ?? Number.POSITIVE_INFINITY));
  const positionOption = Number.isFinite(firstRefusingRule)
    ? `--before ${firstRefusingRule}`
    : `--after ${hba.length}`;
  return [...new Set(hosts.map(({ address }) => address))]
    .map(
      (address) =>
        `'guacamole hba add hostssl all all ${address} ${method} clientcert=verify-ca ${positionOption}'`,
    )
    .join(" and ");
}
