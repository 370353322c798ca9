/** Hosts as the plan of a takeover sees them. */
import { err, ok } from "../../../src/base/result.ts";
import type { ExistingServer } from "../../../src/cluster/adopt/existing-server.ts";
import type { AdoptionHost, AdoptionInput, HostFacts } from "../../../src/cluster/adopt/host.ts";
import { stateOf } from "../../unit/api/fixture.ts";
import { EXISTING, hostFactsOf } from "./host-facts.ts";

/** What runs on m1, m2 and m3, at 10.0.0.1 to 10.0.0.3. Null: that data directory is empty. */
export function takeoverOf(
  primary: Partial<ExistingServer> = {},
  standbys: readonly (Partial<ExistingServer> | null)[] = [null, null],
  facts: readonly Partial<HostFacts>[] = [],
): AdoptionInput {
  const state = stateOf({ initialization: null, reign: null, systemIdentifier: null });
  const [first, ...others] = state.members.map((member, at): AdoptionHost => {
    const own = [primary, ...standbys][at] ?? null;
    const server = { ...EXISTING, isStandby: at > 0, ...own };
    return {
      member: { ...member, postgresAddress: `10.0.0.${at + 1}:5432` },
      data:
        own === null
          ? null
          : { systemIdentifier: "1", serves: at > 0 ? "standby" : "primary", manager: null },
      facts: hostFactsOf(own === null ? err("no PostgreSQL runs there") : ok(server), facts[at]),
    };
  });
  if (first === undefined) throw new Error("the cluster has members");
  return { state, primary: first, server: { ...EXISTING, ...primary }, others, choices: {} };
}
