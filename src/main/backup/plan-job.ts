/** A scheduled backup or rehearsal takes the same way as one that is requested. */
import type { PlanJob } from "../../agent/backup/job-loop.ts";
import type { ApiPorts } from "../../api/http/ports.ts";
import { granted } from "../../api/http/problem.ts";
import { dispatcherOf, namedMember, readSnapshot } from "../../api/http/read-snapshot.ts";
import { messageOf } from "../../base/message-of.ts";
import { err, ok, type Result } from "../../base/result.ts";
import type { PlannedJob } from "../../dispatch/dispatcher.ts";
import { planBackup } from "../../dispatch/plan-backup.ts";
import { planRehearsal } from "../../dispatch/plan-rehearsal.ts";

export function jobPlanner(ports: ApiPorts): PlanJob {
  return (job, request) =>
    attempted(async () => {
      const member =
        request.member === undefined ? undefined : namedMember(readSnapshot(ports).state, request.member);
      const work = granted<PlannedJob>(
        await (job === "backup" ? planBackup : planRehearsal)(dispatcherOf(ports), { ...request, member }),
      );
      const pass = (operationId: string) =>
        attempted(() =>
          work
            .begin({ operationId })
            .then(granted)
            .then(() => null),
        );
      return { memberId: work.member.id, pass };
    });
}

async function attempted<Value>(step: () => Promise<Value>): Promise<Result<Value, string>> {
  try {
    return ok(await step());
  } catch (error) {
    return err(messageOf(error));
  }
}
