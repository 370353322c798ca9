import type { FailoverDocument } from "../../api/failover/failover-documents.ts";
import type { OperationDocument } from "../../api/http/operation-document.ts";
import type { SpecVersionDocument } from "../../api/spec/spec-documents.ts";

/** One entry of the history screen: a change of primary, an operation or a version of the spec. */
export type HistoryEntry = { readonly key: string; readonly at: string } & (
  | {
      readonly kind: "failover";
      readonly failover: FailoverDocument;
      readonly operation: OperationDocument | null;
    }
  | { readonly kind: "operation"; readonly operation: OperationDocument }
  | { readonly kind: "spec"; readonly version: SpecVersionDocument }
);

/**
 * Merges failovers, operations and versions of the spec into one list, newest first. A successful switchover
 * is both a change of primary and an operation, but appears only once.
 */
export function mergeHistory(
  failovers: readonly FailoverDocument[],
  operations: readonly OperationDocument[],
  versions: readonly SpecVersionDocument[],
): readonly HistoryEntry[] {
  const failoverEntries = failovers.map((failover) => ({
    kind: "failover" as const,
    key: `failover ${failover.number}`,
    at: failover.at,
    failover,
    operation: operations.find((operation) => isSwitchoverThatCaused(operation, failover)) ?? null,
  }));
  const operationEntries = operations
    .filter((operation) => !failoverEntries.some((change) => change.operation === operation))
    .map((operation) => ({
      kind: "operation" as const,
      key: operation.id,
      at: operation.startedAt,
      operation,
    }));
  const specEntries = versions.map((version) => ({
    kind: "spec" as const,
    key: `spec ${version.generation}`,
    at: version.at,
    version,
  }));
  return [...failoverEntries, ...operationEntries, ...specEntries].toSorted(
    (one, other) => Date.parse(other.at) - Date.parse(one.at),
  );
}

/** Checks whether the operation is the successful switchover that caused this change of primary. */
function isSwitchoverThatCaused(
  { kind, status, member, startedAt, finishedAt }: OperationDocument,
  failover: FailoverDocument,
): boolean {
  const isSwitchover = kind === "switchover" && failover.kind === "switchover";
  const isDuring = startedAt <= failover.at && failover.at <= (finishedAt ?? "");
  return isSwitchover && status === "succeeded" && member === failover.to && isDuring;
}
