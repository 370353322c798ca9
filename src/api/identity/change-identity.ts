import type { IdentitySpec } from "../../cluster/identity/identity.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { type Prepared, toSpec } from "../http/change-spec.ts";

/** The change to other identity providers or client certificates. Null: neither is accepted. */
export function changeIdentity(state: ClusterState, identity: IdentitySpec | null): Prepared {
  const { identity: _, ...others } = state.spec;
  return toSpec(state, identity === null ? others : { ...others, identity });
}
