import { shouldRun } from "../../cluster/member.ts";
import { memberById } from "../../cluster/state.ts";
import type { MemberView } from "../member-view.ts";
import { act, type Plan, wait } from "../plan.ts";

/**
 * Decides what a member does with data whose system identifier is not the cluster's. Such data is never
 * touched (invariant F7 in `roadmap/0002-failover.md`), unless a major upgrade or its rollback has left it
 * behind. Returns null if the data has the cluster's identifier, or if either identifier is unknown.
 *
 * @param clone the function of `decide-member.ts` that plans a clone.
 */
export function decideSystemIdMismatch(
  view: MemberView,
  clone: (view: MemberView, why: string) => Plan,
): Plan | null {
  const { state, postgres, selfId } = view;
  if (state.systemIdentifier === null || !("systemIdentifier" in postgres)) return null;
  if (postgres.systemIdentifier === state.systemIdentifier) return null;
  if (state.formerSystems?.includes(postgres.systemIdentifier) !== true)
    return wait("data-directory-foreign", "its system identifier is not this cluster's");
  // The server's readers would get data that the cluster has abandoned.
  if (postgres.kind !== "stopped") return act("superseded", { kind: "stop", mode: "immediate" });
  const member = memberById(state, selfId);
  const why = "its data is from another major version";
  if (member === undefined || member.data === "ready")
    return wait("data-directory-foreign", `${why}: 'guacamole member reinit NAME' clones it again`);
  if (!shouldRun(member)) return wait("stopped-by-operator", member.stopped?.reason ?? null);
  return state.reign?.fence === null ? clone(view, why) : wait("waiting-for-primary", why);
}
