/** A scheduled backup or rehearsal takes the same way as one that is requested. */
import type { PlanJob } from "../../agent/backup/job-loop.ts";
import { planBackup } from "../../api/backup/plan-backup.ts";
import { planRehearsal } from "../../api/backup/rehearsal-routes.ts";
import type { ApiPorts } from "../../api/http/ports.ts";
import { ApiProblem } from "../../api/http/problem.ts";
import { messageOf } from "../../base/message-of.ts";
import { err, ok, type Result } from "../../base/result.ts";

export function jobPlanner(ports: ApiPorts): PlanJob {
  return (job, request) =>
    attempted(async () => {
      const named = request.member === undefined ? {} : { member: request.member };
      const work = job === "backup" ? planBackup(ports, request) : await planRehearsal(ports, named);
      const pass = (operationId: string) => attempted(() => work.run({ operationId }).then(() => null));
      return { memberId: work.member.id, pass };
    });
}

async function attempted<Value>(step: () => Promise<Value>): Promise<Result<Value, string>> {
  try {
    return ok(await step());
  } catch (error) {
    return err(error instanceof ApiProblem ? error.parts.detail : messageOf(error));
  }
}
