/** The kinds of long-running operations. Each kind has a row in `operation-table.ts`. */
export type OperationKind =
  | "initialize"
  | "switchover"
  | "handover"
  | "promotion"
  | "upgrade"
  | "rollback"
  | "reinitialize"
  | "remove"
  | "recover"
  | "restart"
  | "stop"
  | "start"
  | "authority-change"
  | HostOperationKind;

/**
 * The operations that run on one host, beside its PostgreSQL. `restore` recovers a backup, and
 * `restore-adopt` then makes the restored data the cluster's data. `rehearsal` is a restore test.
 */
const HOST_OPERATIONS = [
  "backup",
  "restore",
  "restore-adopt",
  "restore-forget",
  "rehearsal",
  "restore-find",
  "restore-open",
] as const;

export type HostOperationKind = (typeof HOST_OPERATIONS)[number];

/**
 * Checks whether operations of this kind run on one host, where `agent/backup/host-operations-loop.ts` tracks
 * them.
 */
export function isHostOperation(kind: OperationKind): kind is HostOperationKind {
  return HOST_OPERATIONS.some((each) => each === kind);
}
