/** Resolves the masks in the `pg_hba.conf` rules of a request, so that no mask is stored as a secret. */
import { hashJson, isSameJson } from "../../base/json-hash.ts";
import type { HbaRule } from "../../cluster/hba/hba-rule.ts";
import { hasMask, MASK, maskedText, unmasked } from "../../cluster/spec/secrets.ts";
import { maskWithoutValueProblem } from "../spec/masked-values.ts";

/**
 * Restores the secrets of rules that were sent back masked. A masked rule gets the secret of the current rule
 * that equals it apart from name and comment, at any position in the list.
 * @throws {ApiProblem} if there is no such rule, or several with different secrets.
 */
export function unmaskedRules(
  rules: readonly HbaRule[],
  currentRules: readonly HbaRule[],
  field: string,
): readonly HbaRule[] {
  const keyedRules = currentRules.map((rule) => ({ rule, key: keyOf(rule) }));
  return rules.map((rule, index) => {
    const maskedField = Object.entries({ ...rule.options, comment: rule.comment ?? "" }).find(
      ([name, value]) => (value === MASK ? name !== "comment" : hasMask(value)),
    );
    if (maskedField === undefined || currentRules.some((each) => isSameJson(each, rule))) return rule;
    const key = keyOf(rule);
    const candidates = keyedRules
      .filter((each) => each.key === key && haveMatchingOptions(rule, each.rule))
      .map((each) => each.rule);
    const [first] = candidates;
    const isUnambiguous = candidates.every(({ options }) => hashJson(options) === hashJson(first?.options));
    if (first === undefined || !isUnambiguous)
      throw maskWithoutValueProblem(`${field}.${index + 1}.${maskedField[0]}`);
    const ruleWithSameComment = candidates.find(
      ({ comment = "" }) => maskedText(comment) === (rule.comment ?? ""),
    );
    const comment = ruleWithSameComment?.comment ?? rule.comment;
    if (comment !== undefined && hasMask(comment))
      throw maskWithoutValueProblem(`${field}.${index + 1}.comment`);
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
