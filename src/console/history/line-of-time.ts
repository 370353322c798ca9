import type { FailoverDocument } from "../../api/failover/failover-documents.ts";
import type { OperationDocument } from "../../api/http/operation-document.ts";
import type { SpecVersionDocument } from "../../api/spec/spec-documents.ts";

/** One thing that has happened. */
export type Entry = { readonly key: string; readonly at: string } & (
  | {
      readonly kind: "failover";
      readonly failover: FailoverDocument;
      readonly operation: OperationDocument | null;
    }
  | { readonly kind: "operation"; readonly operation: OperationDocument }
  | { readonly kind: "spec"; readonly version: SpecVersionDocument }
);

/** All three on one line of time, newest first. A switchover that has succeeded is an operation too, and stands once. */
export function lineOfTime(
  failovers: readonly FailoverDocument[],
  operations: readonly OperationDocument[],
  versions: readonly SpecVersionDocument[],
): readonly Entry[] {
  const changes = failovers.map((failover) => ({
    kind: "failover" as const,
    key: `failover ${failover.number}`,
    at: failover.at,
    failover,
    operation: operations.find((operation) => hasMade(operation, failover)) ?? null,
  }));
  const others = operations
    .filter((operation) => !changes.some((change) => change.operation === operation))
    .map((operation) => ({
      kind: "operation" as const,
      key: operation.id,
      at: operation.startedAt,
      operation,
    }));
  const specs = versions.map((version) => ({
    kind: "spec" as const,
    key: `spec ${version.generation}`,
    at: version.at,
    version,
  }));
  return [...changes, ...others, ...specs].toSorted(
    (one, other) => Date.parse(other.at) - Date.parse(one.at),
  );
}

function hasMade(
  { kind, status, member, startedAt, finishedAt }: OperationDocument,
  failover: FailoverDocument,
): boolean {
  const isSwitchover = kind === "switchover" && failover.kind === "switchover";
  const isDuring = startedAt <= failover.at && failover.at <= (finishedAt ?? "");
  return isSwitchover && status === "succeeded" && member === failover.to && isDuring;
}
