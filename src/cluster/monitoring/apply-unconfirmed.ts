/** The record of facts that wait for a confirmation. */
import type { Command } from "../command.ts";
import type { ClusterState } from "../state.ts";
import type { Subject } from "./unconfirmed.ts";

/** Records the subjects, each once. Below feature level 7 nothing is recorded. */
export function withUnconfirmed(
  state: ClusterState,
  { atMs, by }: Pick<Command, "atMs" | "by">,
  subjects: readonly Subject[],
): ClusterState {
  if (state.featureLevel < 7 || subjects.length === 0) return state;
  const { unconfirmed = [] } = withoutUnconfirmed(state, subjects);
  return { ...state, unconfirmed: [...unconfirmed, ...subjects.map((subject) => ({ subject, atMs, by }))] };
}

/** Returns `state` itself if it has none of the subjects. */
export function withoutUnconfirmed(state: ClusterState, subjects: readonly Subject[]): ClusterState {
  const { unconfirmed = [], ...rest } = state;
  const left = unconfirmed.filter(({ subject }) => !subjects.includes(subject));
  if (left.length === unconfirmed.length) return state;
  return left.length === 0 ? rest : { ...rest, unconfirmed: left };
}

/** Whether its warning still waits for a person. */
export function isUnconfirmed({ unconfirmed = [] }: ClusterState, subject: Subject): boolean {
  return unconfirmed.some((each) => each.subject === subject);
}
