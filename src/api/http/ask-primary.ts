import { err, type Result } from "../../base/result.ts";
import type { HostCall } from "../../cluster/host-call.ts";
import type { HostMethod } from "../../cluster/host-calls.ts";
import { JUDGE_ROLES } from "../../cluster/pooler/calls.ts";
import type { RoleAccessRequest } from "../../cluster/pooler/refusals.ts";
import { memberName } from "../../cluster/state.ts";
import {
  adviceWithoutPrimary,
  type ClusterSnapshot,
  isUnreachable,
} from "../../decision/cluster-snapshot.ts";
import type { ApiPorts } from "./ports.ts";

/** Sends a host call to the member that runs the primary. The error says why there is no answer. */
export async function askPrimary<Request, Answer>(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
  call: HostCall<HostMethod, Request, Answer>,
  request: NoInfer<Request>,
): Promise<Result<Answer, string>> {
  const { state } = snapshot;
  const { reign } = state;
  if (reign === null) return err(`there is no primary: ${adviceWithoutPrimary(snapshot)}`);
  const { primaryId } = reign;
  const name = memberName(state, primaryId);
  if (isUnreachable(snapshot, primaryId)) return err(`the primary ${name} cannot be reached`);
  const report = await ports.ask(primaryId, call, request);
  return report.ok ? report : err(`the primary ${name} does not report it: ${report.error}`);
}

/** Asks the primary whether the poolers admit or refuse the given PostgreSQL roles. */
export function askPoolerAdmission(ports: ApiPorts, snapshot: ClusterSnapshot, question: RoleAccessRequest) {
  return askPrimary(ports, snapshot, JUDGE_ROLES, question);
}
