/** The spec's section `breakGlass`: the policy for emergency access. */
import { t } from "elysia";
import { assertAllFieldsHandled } from "../../base/assert.ts";
import { type BreakGlassPolicy, DEFAULT_BREAK_GLASS } from "../../cluster/roles/break-glass.ts";
import { NO_EXTRA_PROPERTIES, orNull } from "../http/schema.ts";
import { conflictingValueProblem, section } from "../spec/section.ts";
import { type BreakGlassPolicyChange, policyFields } from "./break-glass-documents.ts";

/** The policy as the API shows it, with durations in seconds. */
type PolicyFields = Required<BreakGlassPolicyChange>;

export const breakGlass = section("breakGlass", {
  scope: "admin",
  schema: orNull(
    t.Object(policyFields, { ...NO_EXTRA_PROPERTIES, description: "The policy for temporary superusers" }),
  ),
  defaultToShow: () => DEFAULT_BREAK_GLASS,
  show: describePolicy,
  read: policyFrom,
});

export function describePolicy(policy: BreakGlassPolicy): PolicyFields {
  const { approvals, durationMsDefault, durationMsMax, ...rest } = policy;
  assertAllFieldsHandled(rest);
  return { approvals, defaultSeconds: durationMsDefault / 1_000, maxSeconds: durationMsMax / 1_000 };
}

/** @throws {ApiProblem} 422 if the default duration exceeds the maximum. */
export function policyFrom({ approvals, defaultSeconds, maxSeconds }: PolicyFields): BreakGlassPolicy {
  if (defaultSeconds > maxSeconds)
    throw conflictingValueProblem("defaultSeconds", "must not be more than maxSeconds");
  return { approvals, durationMsDefault: defaultSeconds * 1_000, durationMsMax: maxSeconds * 1_000 };
}
