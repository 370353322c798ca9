import { hashJson } from "../../base/json-hash.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { type Caller, mayDo } from "../http/access.ts";
import { authorityOf, type Grant } from "./session.ts";

/** What a caller passes on to the console: its own rights, and never more than those of `operator`. */
export function grantOf(caller: Caller, state: ClusterState, isReadOnly: boolean): Grant {
  const { by, scopes, name = null, vouched } = caller;
  const scope = !isReadOnly && mayDo(scopes, "operator") ? "operator" : "viewer";
  const rights = {
    by,
    name,
    scope,
    signOutAllCount: state.signOutAllCount ?? 0,
    authority: authorityOf(state),
  } as const;
  if (vouched !== undefined) {
    const settings = hashJson(vouched.settings ?? null);
    return {
      ...rights,
      credential: { kind: "identity", settings, generation: state.generation },
      endsAtMs: vouched.endsAtMs,
    };
  }
  if (by === "local") return { ...rights, credential: { kind: "socket" }, endsAtMs: null };
  const token = state.tokens.find(({ id }) => id === by);
  return {
    ...rights,
    name: token?.name ?? null,
    credential: { kind: "token" },
    endsAtMs: token?.expiresAtMs ?? null,
  };
}
