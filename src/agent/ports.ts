/**
 * The interfaces through which the loops reach the supervisor, PostgreSQL and the host. `main` supplies the
 * real implementations, and the simulator supplies models.
 */

import type { BackupTool } from "../cluster/backup/backup-tool.ts";
import type { LeavingClients } from "../cluster/failover/closed-server.ts";
import type { HooksStatus } from "../cluster/failover/hooks-status.ts";
import type { ManagedSettings } from "../cluster/managed-settings.ts";
import type { DiskStatus } from "../cluster/observation.ts";
import type {
  ChangeIndicators,
  CheckResult,
  HealthCheckRequest,
  ProbedStatus,
} from "../cluster/probed-server.ts";
import type { ReplicationReport } from "../cluster/replication/logical-replication.ts";
import type { ObservedLogicalSlots } from "../cluster/replication/logical-slots.ts";
import type { RestorePause, SubscriptionRef } from "../cluster/replication/paused-subscriptions.ts";
import type { PublicationChanges, PublicationFacts } from "../cluster/replication/replica-identity.ts";
import type { ObservedSlots, SlotStep } from "../cluster/replication/replication-slots.ts";
import type { RecordLeftoverSlot } from "../cluster/replication/subscriptions.ts";
import type { UnblockedReplay } from "../cluster/replication/unblocked-replay.ts";
import type {
  CatalogFailure,
  CatalogFingerprint,
  CatalogStatement,
  ObservedCatalog,
} from "../cluster/roles/catalog.ts";
import type { DatabaseContentsRequest, DatabaseSpec } from "../cluster/roles/declared.ts";
import type { PrimaryChange } from "../decision/failover/primary-changes.ts";
import type { Action } from "../decision/plan.ts";
import type { ServedRole } from "../decision/served-role.ts";
import type { StandbyLimits } from "../postgres/parameters/standby-limits.ts";
import type { SupervisorRequester } from "../supervisor/socket/ask.ts";
import type { SupervisorEvent } from "../supervisor/socket/protocol.ts";
import type { DrainAction } from "./pooler/drain-poolers.ts";

/** The connection to the supervisor, the process that runs the local PostgreSQL. */
export interface SupervisorPort extends SupervisorRequester {
  onEvent(listener: (event: SupervisorEvent) => void): () => void;
  /**
   * The state of the disks that the supervisor sent instead of its last report, because that report was
   * blocked on a disk. Empty or absent if the report was not blocked.
   */
  readonly stalledDisks?: readonly DiskStatus[];
}

/** The SQL connection to the local PostgreSQL. */
export interface ProbePort {
  /**
   * Probes the server's role, position and replication state.
   * @param instance identifies the running server, and is absent if that is unknown.
   * @param isIdle whether the member is idle. Facts need then not be read again unless a change indicator
   * shows that they have changed.
   */
  readStatus(deadlineMs: number, instance?: string | null, isIdle?: boolean): Promise<ProbedStatus>;
  /**
   * The change indicators from the last probe, if that was made while idle. If absent or null, anything may
   * have changed.
   */
  readonly signs?: ChangeIndicators | null;
  /** Creates the roles for replication and rewinds on the primary. */
  provision(deadlineMs: number): Promise<void>;
  /**
   * Runs `CHECKPOINT`.
   * @param remainingMs is called whenever the deadline passes, and returns how much longer the checkpoint may
   * take.
   */
  checkpoint(deadlineMs: number, isBeforeStop?: boolean, remainingMs?: () => Promise<number>): Promise<void>;
  /** Makes a primary switch to a new WAL segment. */
  switchWal(deadlineMs: number): Promise<void>;
  /**
   * Removes whatever blocks a standby's replay, if anything does. `onUnblocked` is called with each
   * terminated session, and with null if a paused replay was resumed.
   */
  unblockReplay(deadlineMs: number, onUnblocked: (session: string | null) => void): Promise<void>;
  /** Lists the sessions that must leave a primary that has become read-only. */
  leavingClients(deadlineMs: number): Promise<LeavingClients>;
  /** Terminates those of these sessions that have nothing to commit. */
  terminateReaders(pids: readonly number[], deadlineMs: number): Promise<void>;
  /** Lists the processes that stay when the sessions of a closed server are terminated. */
  sparedProcesses(isCatalogLocked: boolean, deadlineMs: number): Promise<readonly number[]>;
  /** Terminates the given WAL senders. If this method is absent, they are left to exit by themselves. */
  endSessionsOf?(targets: { readonly senderPids: readonly number[] }, deadlineMs: number): Promise<unknown>;
  /**
   * Opens a test connection and, on a primary that writes nothing else, writes a little WAL. Never rejects.
   */
  check(question: HealthCheckRequest, deadlineMs: number): Promise<CheckResult>;
  /**
   * Reads the standby limits with which the server runs, without a session. Resolves with null if that fails.
   * If this method is absent, only a check reads them.
   */
  runningLimits?(deadlineMs: number): Promise<StandbyLimits | null>;
}

/**
 * Reads and changes the catalogs of roles and databases on the local PostgreSQL, while it is the primary.
 * Each method rejects if the server cannot be queried.
 */
export interface CatalogPort {
  /** Reads a cheap fingerprint of the catalogs, which stays equal as long as nothing has changed. */
  readFingerprint(): Promise<CatalogFingerprint>;
  /**
   * Reads the catalogs.
   * @param databases the databases whose contents are read too, each with what must be read from it.
   * @param onRead is called after each of these databases.
   */
  read(
    databases: ReadonlyMap<string, DatabaseContentsRequest>,
    onRead?: () => void,
  ): Promise<ObservedCatalog>;
  /** Runs the statements in order. Returns for each statement why it failed, or null if it succeeded. */
  run(
    statements: readonly CatalogStatement[],
    recordLeftoverSlot: RecordLeftoverSlot,
  ): Promise<readonly (CatalogFailure | null)[]>;
  /** Returns the statements of earlier runs that are still running in the background. */
  runningStatements(): readonly CatalogStatement[];
  /**
   * Reports the current state of logical replication. Subscriptions are read only from databases that declare
   * some.
   */
  replication(declared: Readonly<Record<string, DatabaseSpec>>): Promise<ReplicationReport>;
  /**
   * Reads the facts that show what these changes of a database's publications would do. Null if the database
   * does not exist.
   */
  publicationFacts(database: string, changes: PublicationChanges): Promise<PublicationFacts | null>;
  /**
   * Pauses all subscriptions, but only once for each `pause`, which belongs to the restore that started an
   * epoch.
   * @returns the subscriptions that are still paused.
   */
  keepPaused(pause: RestorePause | null): Promise<readonly SubscriptionRef[]>;
  close(): Promise<void>;
}

/**
 * Reads and changes the replication slots on the local PostgreSQL. Each method rejects if the server cannot
 * be queried.
 */
export interface SlotsPort {
  /** Reads the slots with the given names, and the slots that retain WAL for members. */
  slots(names: readonly string[], deadlineMs: number): Promise<ObservedSlots>;
  changeSlot(step: SlotStep, deadlineMs: number): Promise<void>;
}

/** Reads and changes the slots for logical replication on the local PostgreSQL. */
export interface LogicalSlotsPort extends Pick<SlotsPort, "changeSlot"> {
  /** Reads the logical slots, and the members' physical slots. */
  logicalSlots(deadlineMs: number): Promise<ObservedLogicalSlots>;
  /**
   * Makes the primary write its running transactions to the WAL, so that the standbys' copies of its logical
   * slots become usable.
   */
  logRunningTransactions(deadlineMs: number): Promise<void>;
}

/** Runs the hook programs that the host's owner has configured for changes of role and of the primary. */
export interface HooksPort {
  readonly status: HooksStatus;
  /**
   * Called with the member's role after every check. Only a changed role runs a hook. Never waits and never
   * throws.
   */
  notifyRole(role: ServedRole | null): void;
  /**
   * Called after every check with all changes of the primary that the cluster state remembers. Only a change
   * that was not passed before runs a hook.
   */
  notifyPrimaryChanges(changes: readonly PrimaryChange[]): void;
}

/** The local PostgreSQL, and everything else on this host that the member's loop uses. */
export interface LocalPostgres {
  readonly supervisor: SupervisorPort;
  readonly probe: ProbePort;
  /**
   * Checks whether the PostgreSQL at `address` (host:port) responds within the deadline. Never rejects. If
   * absent, no server is probed.
   */
  readonly isResponding?: (address: string, deadlineMs: number) => Promise<boolean>;
  /**
   * As `isResponding`, but with packets of full size in both directions. A server that is starting or stopping
   * does not count.
   */
  readonly isRespondingAtFullSize?: (address: string, deadlineMs: number) => Promise<boolean>;
  /**
   * Checks whether the host refuses connections to `address` (host:port), which shows that nothing listens
   * there. Never rejects. If absent, no port is probed.
   */
  readonly isRefusing?: (address: string) => Promise<boolean>;
  /** Returns for how long this member has waited for a processor, in total. If absent, it never waits. */
  readonly processorWaitMs?: () => number;
  /** Returns the IP addresses to which each host name last resolved. */
  readonly knownAddresses?: () => ReadonlyMap<string, readonly string[]>;
  /**
   * Records in the cluster's events how a standby's blocked replay was unblocked. Never waits and never
   * throws. If absent, nothing is recorded.
   */
  readonly tellReplayFreed?: (freed: UnblockedReplay) => void;
  /**
   * Writes a message about a clone to the log and to the member's running operation. `message` is the rest of
   * a sentence that starts with the member's name. Never waits and never throws.
   */
  readonly tellCloning?: (message: string) => void;
  /**
   * Makes the primary switch to a new WAL segment, so that the current one is archived. Never waits and never
   * throws.
   */
  readonly closePrimaryWal?: () => void;
  /** Waits until no pooler uses this server. Absent if there are no poolers. */
  readonly drainPoolers?: (drain: DrainAction) => Promise<void>;
  /**
   * Fetches the files that a major upgrade needs from another host, and passes them to the supervisor. Absent
   * if no other host can be called.
   */
  readonly feedUpgrade?: (feed: Extract<Action, { kind: "feed-upgrade" }>) => Promise<void>;
  /** Returns the backup tool. If the function is absent or returns null, this host makes no backups. */
  readonly toolInUse?: () => BackupTool | null;
  readonly settings: Pick<ManagedSettings, "listenAddresses" | "port" | "socketDirectory">;
  readonly hashSettings: (settings: ManagedSettings) => string;
}
