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
 * The operations that run on one host, beside its PostgreSQL, each with the first feature level that supports
 * it. `restore` recovers a backup, and `restore-adopt` then makes the restored data the cluster's data.
 * `rehearsal` is a restore test.
 */
export const HOST_OPERATIONS = {
  backup: 6,
  restore: 6,
  "restore-adopt": 6,
  "restore-forget": 6,
  rehearsal: 6,
  "restore-find": 8,
  "restore-open": 8,
} as const;

export type HostOperationKind = keyof typeof HOST_OPERATIONS;

/**
 * Checks whether operations of this kind run on one host, where `agent/backup/host-operations-loop.ts` tracks
 * them.
 */
export function isHostOperation(kind: OperationKind): kind is HostOperationKind {
  return Object.hasOwn(HOST_OPERATIONS, kind);
}
