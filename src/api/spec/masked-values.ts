/**
 * Resolves masks in requests. A masked secret (`***`) that a client sends back stands for the present value
 * at the same path.
 */

import { mapValues, ownProperty } from "../../base/records.ts";
import { type HidingRule, MASK, unmasked } from "../../cluster/spec/secrets.ts";
import { ApiProblem } from "../http/problem.ts";

type SettingValues = Readonly<Record<string, string | null>>;

/**
 * Returns the sent parameters or settings, with each mask replaced by the present value.
 * @param hides selects the names for which `***` is a mask and not a literal value. For a spec that is every
 * name, because the spec may be the export of a cluster in which other names are secret.
 * @throws {ApiProblem} 422 for a mask without a present value.
 */
export function unmaskedValues(
  sent: SettingValues = {},
  present: SettingValues = {},
  hides: HidingRule = () => true,
): SettingValues {
  return mapValues(sent, (sentValue, name) => {
    if (sentValue === null || (sentValue === MASK && !hides(name))) return sentValue;
    const value = unmasked(sentValue, ownProperty(present, name) ?? undefined);
    if (value === null) throw maskWithoutValueProblem(name);
    return value;
  });
}

/** Creates the 422 error for a mask that has no present value to stand for. */
export function maskWithoutValueProblem(field: string): ApiProblem {
  return new ApiProblem({
    status: 422,
    code: "invalid-request",
    detail: `${field}: the secret is masked, and the cluster has no current value to keep. Nothing was changed.`,
    hint: "Write the secret itself, or remove the value.",
    errors: [{ field, message: "*** stands for the current value, and there is none" }],
  });
}
