/** The part of a takeover's plan that makes the server's pg_hba.conf and pg_ident.conf the cluster's rules. */
import type { Takeover } from "../cluster/takeover/host.ts";
import type { PlanPart } from "../cluster/takeover/part.ts";
import { ApiProblem } from "./problem.ts";
import { requestedAccess } from "./requested-rules.ts";

/** The server has accepted these files, so no other one needs to check them. */
export function planRules({ state, server: { hba, ident } }: Takeover): PlanPart {
  if (state.spec.access !== undefined) return {};
  try {
    const maps = ident.trim() === "" ? { identMaps: [] } : { identText: ident };
    const access = requestedAccess(state, { text: hba, ...maps });
    return { spec: (spec) => ({ ...spec, access }) };
  } catch (error) {
    if (error instanceof ApiProblem) return { obstacles: [error.parts.detail] };
    throw error;
  }
}
