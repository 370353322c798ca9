import { err, type Result } from "../../base/result.ts";
import { JUDGE_ROLES } from "../../cluster/pooler/calls.ts";
import type { JudgedChange, RolesQuestion } from "../../cluster/pooler/refusals.ts";
import { memberName } from "../../cluster/state.ts";
import { type ClusterSnapshot, isUnreachable } from "../../decision/cluster-snapshot.ts";
import type { ApiPorts } from "./ports.ts";

/** Asks the primary's member how roles stand with the poolers. The error says why that is not known. */
export async function askStandings(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
  question: RolesQuestion,
): Promise<Result<readonly JudgedChange[], string>> {
  const { state } = snapshot;
  if (state.reign === null) return err("there is no primary");
  const { primaryId } = state.reign;
  const name = memberName(state, primaryId);
  if (isUnreachable(snapshot, primaryId)) return err(`the primary ${name} cannot be reached`);
  const answer = await ports.ask(primaryId, JUDGE_ROLES, question);
  return answer.ok ? answer : err(`the primary ${name} does not say: ${answer.error}`);
}
