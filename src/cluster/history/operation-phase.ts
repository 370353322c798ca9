/** The phases of long-running operations, with the meanings that the OpenAPI document gives them. */
export const OPERATION_PHASES = {
  scheduled: "a switchover waits for its time",
  planned: "a rolling restart is about to choose its next member",
  waiting: "a rolling restart cannot go on yet, and the log says why",
  paused: "a rolling restart is paused",
  initdb: "the first member creates its data directory",
  "take-over": "a running PostgreSQL is being taken over",
  cloning: "members copy the data",
  stopping: "PostgreSQL is being stopped",
  starting: "PostgreSQL, or the work on a host, is being started",
  pledging: "the standbys stop replicating and report their positions",
  promoting: "the successor is being promoted",
  ceded: "this site's primary has stopped, and the other site has not answered yet",
  taken: "the other site has accepted the site switchover",
  "other-site": "a rolling restart waits for the other site",
  leaving: "the removal of a member has begun",
  cohort: "the member is being removed from the synchronous standbys",
  head: "another member has to become the standby leader",
  postgres: "the PostgreSQL of the leaving member is stopping",
  group: "the member is being removed from the Raft group",
  recovered: "the cluster was recovered from one member",
  checking: "the hosts are checked for an upgrade, or a backup or its restored copy is checked",
  rehearsing: "a trial upgrade runs",
  upgrading: "pg_upgrade runs",
  relinking: "the standbys get the upgraded data",
  completing: "the new major version serves, and the last steps run",
  undoing: "an upgrade is being undone",
  ending: "a cancelled restart finishes its step, or a rollback stops the new major version",
  trusting: "the members learn to trust the new CA",
  signing: "the members get certificates of the new CA",
  held: "the replacement of the CA is paused",
  "going-back": "the members return to the old CA",
  checkpoint: "a backup waits for a checkpoint",
  copying: "files are being copied",
  verifying: "a backup's files are being verified",
  recovering: "WAL is being replayed",
  searching: "the WAL is being searched",
  open: "a temporary copy accepts connections",
  removing: "a copy is being removed",
  cancelling: "the work on a host is being stopped",
  succeeded: "the operation has succeeded",
  failed: "the operation has failed",
} as const;

export type OperationPhase = keyof typeof OPERATION_PHASES;

/**
 * A phase as an argument. The compiler refuses a literal that the table lacks, and accepts a computed text,
 * such as the name of the member that is restarting.
 */
export type PhaseArgument<Text extends string> = string extends Text ? Text : Text & OperationPhase;
