/** What the API says while guacamole cannot log in to PostgreSQL as superuser. */
import { memberName } from "../../cluster/state.ts";
import { type ClusterSnapshot, statusOf } from "../../decision/cluster-snapshot.ts";
import { conflict } from "../http/problem.ts";

export function superuserRepairHint(remedy: string): string {
  return `As another superuser, on the primary: ${remedy}. If there is none, use single-user mode: see 'Repair the superuser' in docs/guide/troubleshooting.md.`;
}

/** @throws {ApiProblem} 409 if the primary cannot create or change the role of a break-glass access. */
export function requireSuperuserLogin(snapshot: ClusterSnapshot): void {
  const { state } = snapshot;
  if (state.reign === null) return;
  const { primaryId } = state.reign;
  const problem = statusOf(snapshot, primaryId)?.entry;
  if (problem === undefined) return;
  throw conflict(
    "superuser-locked-out",
    `Break-glass access cannot work, because guacamole cannot log in as superuser on the primary ${memberName(state, primaryId)}: ${problem.why}. Nothing was changed.`,
    `${superuserRepairHint(problem.remedy)} guacamole notices a repair within about a minute.`,
  );
}
