/** Declares the spec's section `access`, which has the `pg_hba.conf` rules and the user name maps. */
import { t } from "elysia";
import { hashJson, isSameJson } from "../../base/json-hash.ts";
import { type HbaRule, IDENT_MAPS_MAX, OTHER_SITE_PREFIX, RULES_MAX } from "../../cluster/hba/hba-rule.ts";
import { hasMask, MASK, maskedText, unmasked } from "../../cluster/spec/secrets.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { NO_EXTRA_PROPERTIES, orNull } from "../http/schema.ts";
import { maskWithoutValueProblem } from "../spec/masked-values.ts";
import { section } from "../spec/section.ts";
import { HbaRuleSchema, IdentMapSchema } from "./access-documents.ts";
import { maskedRule } from "./describe-hba.ts";
import { canonicalMaps, canonicalRules } from "./requested-rules.ts";
import { withCallerTrust } from "./trusted-access.ts";
import { buildAccessSpec, validateRules } from "./validate-rules.ts";

export const access = section("access", {
  scope: "access",
  schema: orNull(
    t.Object(
      {
        rules: t.Array(HbaRuleSchema, {
          maxItems: RULES_MAX,
          description: "The pg_hba.conf rules, which follow guacamole's own. The first matching rule applies",
        }),
        identMaps: t.Optional(
          t.Array(IdentMapSchema, { maxItems: IDENT_MAPS_MAX, description: "The lines of pg_ident.conf" }),
        ),
      },
      {
        ...NO_EXTRA_PROPERTIES,
        description: "The pg_hba.conf rules and user name maps; null restores the default rules",
      },
    ),
  ),
  defaultToShow: () => null,
  show: ({ hba, identMaps = [] }, _state, hides) => ({
    rules: hba.map((rule) => maskedRule(rule, hides) as typeof HbaRuleSchema.static),
    identMaps: [...identMaps],
  }),
  read({ rules, identMaps = [] }, { state }) {
    const sent = canonicalRules(withOtherSitePrefixes(state, rules), "access.rules");
    const hba = unmaskedRules(sent, state.spec.access?.hba ?? []);
    return buildAccessSpec(state, hba, canonicalMaps(identMaps, "access.identMaps"));
  },
  // The comparison ignores `revision` and `untrusted`, which only record when and with which scope the rules
  // were set.
  isSame: (a, b) => isSameJson(a && [a.hba, a.identMaps ?? []], b && [b.hba, b.identMaps ?? []]),
  async checkOnServers(target, { ports, snapshot, state, caller }) {
    if (target.access === undefined) return {};
    const stored = withCallerTrust(state, caller, { ...target.access, revision: state.generation + 1 });
    return { stored, tried: await validateRules(ports, snapshot, stored) };
  },
});

/**
 * Adds the prefix `other-site:` to member names that belong to the linked site, so that one spec file can be
 * applied to both sites. A name gets the prefix if this site has no such member, and the current rules
 * already list the name with the prefix.
 */
function withOtherSitePrefixes<Rule extends { readonly members?: readonly string[] }>(
  { members, spec }: ClusterState,
  rules: readonly Rule[],
): readonly Rule[] {
  const namesInCurrentRules = new Set(spec.access?.hba.flatMap((rule) => rule.members ?? []));
  const qualifyName = (name: string) =>
    namesInCurrentRules.has(`${OTHER_SITE_PREFIX}${name}`) && !members.some((member) => member.name === name)
      ? `${OTHER_SITE_PREFIX}${name}`
      : name;
  return rules.map((rule) =>
    rule.members === undefined ? rule : { ...rule, members: rule.members.map(qualifyName) },
  );
}

/**
 * Restores the secrets of rules that were sent back masked. A masked rule gets the secret of the current rule
 * that equals it apart from name and comment, at any position in the list.
 * @throws {ApiProblem} if there is no such rule, or several with different secrets.
 */
function unmaskedRules(rules: readonly HbaRule[], currentRules: readonly HbaRule[]): readonly HbaRule[] {
  const keyedRules = currentRules.map((rule) => ({ rule, key: keyOf(rule) }));
  return rules.map((rule, index) => {
    const maskedField = Object.entries({ ...rule.options, comment: rule.comment ?? "" }).find(
      ([name, value]) => (value === MASK ? name !== "comment" : hasMask(value)),
    );
    if (maskedField === undefined) return rule;
    const key = keyOf(rule);
    const candidates = keyedRules
      .filter((each) => each.key === key && haveMatchingOptions(rule, each.rule))
      .map((each) => each.rule);
    const [first] = candidates;
    const isUnambiguous = candidates.every(({ options }) => hashJson(options) === hashJson(first?.options));
    if (first === undefined || !isUnambiguous)
      throw maskWithoutValueProblem(`access.rules.${index + 1}.${maskedField[0]}`);
    const ruleWithSameComment = candidates.find(
      ({ comment = "" }) => maskedText(comment) === (rule.comment ?? ""),
    );
    const comment = ruleWithSameComment?.comment ?? rule.comment;
    if (comment !== undefined && hasMask(comment))
      throw maskWithoutValueProblem(`access.rules.${index + 1}.comment`);
    return {
      ...rule,
      ...(first.options === undefined ? {} : { options: first.options }),
      ...(comment === undefined ? {} : { comment }),
    };
  });
}

/**
 * Checks whether each sent option equals the option of the current rule, either literally or in masked form.
 */
function haveMatchingOptions({ options: sent = {} }: HbaRule, { options = {} }: HbaRule): boolean {
  return Object.entries(sent).every(([name, value]) => unmasked(value, options[name]) === options[name]);
}

function keyOf({ comment: _, name: __, options = {}, ...rule }: HbaRule): string {
  return hashJson([rule, Object.keys(options).sort()]);
}
