/** A long-running operation as the API shows it. */

import { memberName, type Operation } from "../../cluster/state.ts";
import type { OperationDocument } from "../history/event-documents.ts";
import { type ClusterSnapshot, statusOf } from "./cluster-snapshot.ts";
import { toInstant } from "./instant.ts";
import { lineText } from "./line-sentences.ts";

export function describeOperation(snapshot: ClusterSnapshot, operation: Operation): OperationDocument {
  const isRunning = operation.status === "running";
  return {
    id: operation.id,
    kind: operation.kind,
    member: memberName(snapshot.state, operation.memberId),
    status: operation.status,
    phase: operation.phase,
    by: operation.by,
    startedAt: toInstant(operation.startedAtMs),
    finishedAt: operation.finishedAtMs === null ? null : toInstant(operation.finishedAtMs),
    log: operation.log.map((line) => ({ at: toInstant(line.atMs), message: lineText(line) })),
    ...describeRestart(snapshot, operation),
    work: !isRunning
      ? []
      : snapshot.state.members.flatMap((member) => {
          const work = statusOf(snapshot, member.id)?.work ?? null;
          return work === null ? [] : [{ member: member.name, work }];
        }),
  };
}

function describeRestart(snapshot: ClusterSnapshot, { id }: Operation): Pick<OperationDocument, "restart"> {
  const { restart } = snapshot.state;
  if (restart?.operationId !== id) return {};
  const { strategy, isPaused = false, step, targets } = restart;
  return {
    restart: {
      strategy,
      isPaused,
      members: targets.map(({ memberId, instance, restarts }) => {
        const runs = statusOf(snapshot, memberId)?.instance;
        const isDone = restarts > 0 || (runs !== undefined && runs !== instance);
        const state = step?.memberId === memberId ? "restarting" : isDone ? "restarted" : "waiting";
        return { member: memberName(snapshot.state, memberId), state };
      }),
    },
  };
}
