/** Decides the next step in scaling a cluster down to the number of members that its Helm chart asks for. */
import { type DesiredPods, isSurplusPod, podNamesOf } from "../../cluster/kubernetes/pod.ts";
import type { ObservationView } from "../../cluster/monitoring/current-status.ts";
import { memberById } from "../../cluster/state.ts";
import { servesReaders } from "../replication/serves-readers.ts";

export type ShrinkStep =
  | { readonly reason: "as-wanted" | "under-way" }
  /** No member can be removed yet, because the remaining pods in `lacking` are not members with data. */
  | { readonly reason: "too-few-left"; readonly lacking: readonly string[] }
  /**
   * The primary is a surplus member, so a switchover comes first. Any of `successors` may become primary, and
   * they are listed best first.
   */
  | { readonly reason: "primary-surplus"; readonly successors: readonly string[] }
  | { readonly reason: "surplus"; readonly name: string };

/**
 * Removes one member at a time, and only while all remaining pods are members with data, because a surplus
 * member may hold the last good copy.
 */
export function decideShrink(view: ObservationView, desiredPods: DesiredPods): ShrinkStep {
  const { members, reign, following, switchover } = view.state;
  const surplus = members.filter(({ name }) => isSurplusPod(desiredPods, name));
  const lastSurplus = surplus.at(-1);
  if (lastSurplus === undefined) return { reason: "as-wanted" };
  const isPrimaryChanging = reign === null ? following == null : reign.fence !== null || switchover != null;
  if (isPrimaryChanging || members.some(({ isLeaving }) => isLeaving)) return { reason: "under-way" };
  const names = podNamesOf(desiredPods);
  const staying = members.filter(({ name, data }) => names.includes(name) && data === "ready");
  const lacking = names.filter((name) => !staying.some((member) => member.name === name));
  if (lacking.length > 0) return { reason: "too-few-left", lacking };
  const primary = reign === null ? undefined : memberById(view.state, reign.primaryId);
  if (primary === undefined || !surplus.includes(primary))
    return { reason: "surplus", name: lastSurplus.name };
  const servingStandbys = staying.filter((member) => servesReaders(view, member, false));
  const successors = [...new Set([...servingStandbys, ...staying])].map(({ name }) => name);
  return { reason: "primary-surplus", successors };
}
