/** Declares the spec's section `access`, which has the `pg_hba.conf` rules and the user name maps. */
import { t } from "elysia";
import { isSameJson } from "../../base/json-hash.ts";
import { missingMapWarnings } from "../../cluster/hba/hba-lint.ts";
import { TLS_RULES } from "../../cluster/hba/hba-own.ts";
import { IDENT_MAPS_MAX, OTHER_SITE_PREFIX, RULES_MAX } from "../../cluster/hba/hba-rule.ts";
import { findPlainTextRule } from "../../cluster/hba/plain-text.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { NO_EXTRA_PROPERTIES, orNull } from "../http/schema.ts";
import { section } from "../spec/section.ts";
import { HbaRuleSchema, IdentMapSchema } from "./access-documents.ts";
import { maskedRule } from "./describe-hba.ts";
import { canonicalMaps, canonicalRules } from "./requested-rules.ts";
import { withCallerTrust } from "./trusted-access.ts";
import { unmaskedRules } from "./unmasked-rules.ts";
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
        description:
          "The pg_hba.conf rules and user name maps; null restores the default rules, but keeps TLS required",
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
    const hba = unmaskedRules(sent, state.spec.access?.hba ?? [], "access.rules");
    return buildAccessSpec(state, hba, canonicalMaps(identMaps, "access.identMaps"));
  },
  // The default rules of a cluster from an earlier release admit plain text. A file that was written before TLS
  // was required there must not lift that requirement.
  readNull({ state }) {
    const { access: _, ...spec } = state.spec;
    const wouldLiftTls = findPlainTextRule(state) === null && findPlainTextRule({ ...state, spec }) !== null;
    return wouldLiftTls ? buildAccessSpec(state, TLS_RULES, []) : null;
  },
  // The comparison ignores `revision` and `untrusted`, which only record when and with which scope the rules
  // were set.
  isSame: (a, b) => isSameJson(a && [a.hba, a.identMaps ?? []], b && [b.hba, b.identMaps ?? []]),
  async checkOnServers(target, { ports, snapshot, state, caller }) {
    if (target.access === undefined) return {};
    const stored = withCallerTrust(state, caller, { ...target.access, revision: state.generation + 1 });
    const notices = missingMapWarnings(stored).map(
      ({ rule, message }) => `access.rules.${rule}: ${message}.`,
    );
    return { stored, notices, tried: await validateRules(ports, snapshot, stored) };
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
