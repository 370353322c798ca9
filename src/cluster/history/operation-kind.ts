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

/** Work on one host, beside its PostgreSQL. `restore` recovers a backup, which `restore-adopt` then makes the cluster's. */
export const HOST_OPERATIONS = ["backup", "restore", "restore-adopt", "restore-forget", "rehearsal"] as const;

export type HostOperationKind = (typeof HOST_OPERATIONS)[number];

/** Whether `agent/backup/host-operations-loop.ts` follows it. */
export function isHostOperation(kind: OperationKind): kind is HostOperationKind {
  return HOST_OPERATIONS.some((each) => each === kind);
}
