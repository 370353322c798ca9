/** Each kind has a row in `operation-table.ts`. */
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
 * Work on one host, beside its PostgreSQL, with the first feature level that knows it. `restore` recovers a backup, which `restore-adopt`
 * then makes the cluster's.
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

/** Whether `agent/backup/host-operations-loop.ts` follows it. */
export function isHostOperation(kind: OperationKind): kind is HostOperationKind {
  return Object.hasOwn(HOST_OPERATIONS, kind);
}
