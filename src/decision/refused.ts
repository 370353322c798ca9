/** A refusal with its sentence, for a decision that a route and a loop share: one answers with it, the other records it. */
import { err, type Result } from "../base/result.ts";
import { type ClusterSnapshot, firstStep } from "./cluster-snapshot.ts";

export interface Refused {
  readonly code:
    | "archive-behind"
    | "archive-unknown"
    | "backup-refused"
    | "backup-unknown"
    | "feature-level-low"
    | "following"
    | "member-unsuitable"
    | "not-initialized"
    | "rehearsal-refused";
  readonly detail: string;
  readonly hint: string;
}

export type Decided<Value> = Result<Value, Refused>;

/** As the result of any decision. */
export function refused(code: Refused["code"], detail: string, hint: string): Decided<never> {
  return err({ code, detail, hint });
}

/** The cluster has no reign. `purpose` ends the sentence. */
export function noPrimary(snapshot: ClusterSnapshot, purpose: string): Decided<never> {
  const [code, why] =
    snapshot.state.following == null
      ? (["not-initialized", "PostgreSQL is not initialized"] as const)
      : (["following", "this is a standby cluster. Nothing was changed"] as const);
  return refused(code, `There is no primary ${purpose}: ${why}.`, `${firstStep(snapshot)}.`);
}
