/** A masked secret that is sent back stands for the present value at the same place. */

import { own } from "../../base/records.ts";
import { type Hides, MASK, unmasked } from "../../cluster/spec/secrets.ts";
import { ApiProblem } from "../http/problem.ts";

type Values = Readonly<Record<string, string | null>>;

/**
 * Parameters or settings by name, with their secrets.
 *
 * @param hides the names whose `***` is a mask. In a spec that is all of them, since it may be the export of a cluster with other secrets.
 * @throws {ApiProblem} 422 for a mask without a present value.
 */
export function unmaskedValues(sent: Values = {}, present: Values = {}, hides: Hides = () => true): Values {
  return Object.fromEntries(
    Object.entries(sent).map(([name, given]) => {
      if (given === null || (given === MASK && !hides(name))) return [name, given];
      const value = unmasked(given, own(present, name) ?? undefined);
      if (value === null) throw maskOfNothing(name);
      return [name, value];
    }),
  );
}

export function maskOfNothing(field: string): ApiProblem {
  return new ApiProblem({
    status: 422,
    code: "invalid-request",
    detail: `${field}: the secret is masked, and the cluster has no current value to keep. Nothing was changed.`,
    hint: "Write the secret itself, or remove the value.",
    errors: [{ field, message: "*** stands for the current value, and there is none" }],
  });
}
