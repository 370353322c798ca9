/** Decides the next step by which a cluster gets as small as its chart asks. */
import { isSurplus, namesOf, type WantedPods } from "../../cluster/kubernetes/pod.ts";
import { memberById } from "../../cluster/state.ts";
import { type ReaderView, servesReaders } from "../replication/serves-readers.ts";

export type ShrinkStep =
  | { readonly reason: "as-wanted" | "under-way" }
  /** The members that are to stay cannot do without the others yet. */
  | { readonly reason: "too-few-left"; readonly lacking: readonly string[] }
  /** Any of these may become primary. */
  | { readonly reason: "primary-surplus"; readonly successors: readonly string[] }
  | { readonly reason: "surplus"; readonly name: string };

/** One member at a time, and only while all that stay are members with data: a surplus one may hold the last good copy. */
export function decideShrink(view: ReaderView, wanted: WantedPods): ShrinkStep {
  const { members, reign, following, switchover } = view.state;
  const surplus = members.filter(({ name }) => isSurplus(wanted, name));
  const last = surplus.at(-1);
  if (last === undefined) return { reason: "as-wanted" };
  const isChanging = reign === null ? following == null : reign.fence !== null || switchover != null;
  if (isChanging || members.some(({ isLeaving }) => isLeaving)) return { reason: "under-way" };
  const names = namesOf(wanted);
  const staying = members.filter(({ name, data }) => names.includes(name) && data === "ready");
  const lacking = names.filter((name) => !staying.some((member) => member.name === name));
  if (lacking.length > 0) return { reason: "too-few-left", lacking };
  const primary = reign === null ? undefined : memberById(view.state, reign.primaryId);
  if (primary === undefined || !surplus.includes(primary)) return { reason: "surplus", name: last.name };
  const able = staying.filter((member) => servesReaders(view, member, false));
  const successors = [...new Set([...able, ...staying])].map(({ name }) => name);
  return { reason: "primary-surplus", successors };
}
