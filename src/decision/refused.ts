/**
 * A refusal with its explanation, for decisions that an API route and a loop share. The route sends the
 * refusal as its answer, and the loop records it.
 */
import { err, type Result } from "../base/result.ts";
import { adviceWithoutPrimary, type ClusterSnapshot } from "./cluster-snapshot.ts";

export interface Refused {
  readonly code:
    | "archive-behind"
    | "archive-unknown"
    | "backup-refused"
    | "backup-unknown"
    | "following"
    | "member-unsuitable"
    | "not-initialized"
    | "rehearsal-refused";
  readonly detail: string;
  readonly hint: string;
}

/** The result of a decision: the chosen value, or the refusal. */
export type ChoiceOrRefusal<Value> = Result<Value, Refused>;

/** Returns a refusal that can serve as the result of a decision of any type. */
export function refused(code: Refused["code"], detail: string, hint: string): ChoiceOrRefusal<never> {
  return err({ code, detail, hint });
}

/**
 * Returns the refusal for a cluster that has no epoch, because it is not initialized or is a standby cluster.
 * @param purpose completes the sentence "There is no primary …".
 */
export function refusedWithoutPrimary(snapshot: ClusterSnapshot, purpose: string): ChoiceOrRefusal<never> {
  const [code, why] =
    snapshot.state.following == null
      ? (["not-initialized", "PostgreSQL is not initialized"] as const)
      : (["following", "this is a standby cluster. Nothing was changed"] as const);
  return refused(code, `There is no primary ${purpose}: ${why}.`, `${adviceWithoutPrimary(snapshot)}.`);
}
