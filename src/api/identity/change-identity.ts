import type { IdentitySpec } from "../../cluster/identity/identity.ts";
import type { ClusterSpec } from "../../cluster/spec/spec.ts";
import { changeSpec, type RequestedChange } from "../http/change-spec.ts";
import { type ClusterSnapshot, readSnapshot } from "../http/cluster-snapshot.ts";
import type { ApiPorts } from "../http/ports.ts";

/** Sets who else vouches for callers: identity providers, and client certificates. @throws {ApiProblem} as `changeSpec` does. */
export async function changeIdentity(
  ports: ApiPorts,
  requested: RequestedChange,
  make: (present: ClusterSpec) => IdentitySpec | null,
): Promise<ClusterSnapshot> {
  await changeSpec(ports, requested, async ({ state }, generation) => {
    const { identity: _, ...others } = state.spec;
    const identity = make(state.spec);
    const spec = { ...others, ...(identity === null ? {} : { identity }) };
    return { change: { kind: "change-spec", generation, spec }, told: null };
  });
  return readSnapshot(ports);
}
