/** What the loops ask of the world. `main` hands in the real thing, the simulator its model. */

import type { BackupTool } from "../cluster/backup/backup-tool.ts";
import type { HooksStatus } from "../cluster/failover/hooks-status.ts";
import type { ManagedSettings } from "../cluster/managed-settings.ts";
import type { DiskStatus } from "../cluster/observation.ts";
import type { CheckQuestion, CheckResult, ProbedStatus, Signs } from "../cluster/probed-server.ts";
import type { FreedReplay } from "../cluster/replication/freed-replay.ts";
import type { ReplicationReport } from "../cluster/replication/logical-replication.ts";
import type { SeenLogicalSlots } from "../cluster/replication/logical-slots.ts";
import type { RestorePause, SubscriptionPlace } from "../cluster/replication/paused-subscriptions.ts";
import type { PublicationChanges, PublicationFacts } from "../cluster/replication/replica-identity.ts";
import type { SeenSlots, SlotStep } from "../cluster/replication/replication-slots.ts";
import type { NoteLeftSlot } from "../cluster/replication/subscriptions.ts";
import type {
  CatalogFailure,
  CatalogGlance,
  CatalogStatement,
  ObservedCatalog,
} from "../cluster/roles/catalog.ts";
import type { DatabaseSpec, InsideQuestion } from "../cluster/roles/declared.ts";
import type { PrimaryChange } from "../decision/failover/primary-changes.ts";
import type { Action } from "../decision/plan.ts";
import type { ServedRole } from "../decision/served-role.ts";
import type { Askable } from "../supervisor/socket/ask.ts";
import type { SupervisorEvent } from "../supervisor/socket/protocol.ts";
import type { Drain } from "./pooler/drain-poolers.ts";

/** The small process beside PostgreSQL. */
export interface SupervisorPort extends Askable {
  onEvent(listener: (event: SupervisorEvent) => void): () => void;
  /** What the supervisor said of its disks in place of the last look, which waited for one of them. Empty or absent: it did not. */
  readonly stalledDisks?: readonly DiskStatus[];
}

/** The SQL connection to the local PostgreSQL. */
export interface ProbePort {
  /**
   * @param instance names the server that runs. Absent: not known.
   * @param isAtRest what no sign shows to have changed need not be read again.
   */
  look(deadlineMs: number, instance?: string | null, isAtRest?: boolean): Promise<ProbedStatus>;
  /** Of the last look, if that was at rest. Absent or null: there are none, so everything is in doubt. */
  readonly signs?: Signs | null;
  provision(deadlineMs: number): Promise<void>;
  /** @param moreMs asked at each deadline for how much longer it may take. */
  checkpoint(deadlineMs: number, isBeforeStop?: boolean, moreMs?: () => Promise<number>): Promise<void>;
  /** Has a primary begin a new WAL segment. */
  switchWal(deadlineMs: number): Promise<void>;
  /** Ends what holds up a standby's replay, if anything does. `onEnded` is told each session; null stands for a pause. */
  freeReplay(deadlineMs: number, onEnded: (session: string | null) => void): Promise<void>;
  /**
   * Ends the sessions of clients that use a primary which has become read-only.
   *
   * @param waiting what happens to those whose commits wait for a standby.
   * @returns the process ids of the sessions that it has spared for that.
   */
  endClients(waiting: "spared" | "ended", deadlineMs: number): Promise<readonly number[]>;
  /** Ends these WAL senders. Absent: they end by themselves. */
  endSessionsOf?(whom: { readonly senderPids: readonly number[] }, deadlineMs: number): Promise<unknown>;
  /** Opens a new connection and, on a primary that writes nothing else, writes a little WAL. Never rejects. */
  check(question: CheckQuestion, deadlineMs: number): Promise<CheckResult>;
}

/** The catalogs of roles and databases of the local PostgreSQL, while it is primary. Each rejects where it cannot be asked. */
export interface CatalogPort {
  glance(): Promise<CatalogGlance>;
  /** @param inside databases in which to look, each with what has to be known. */
  read(inside: ReadonlyMap<string, InsideQuestion>): Promise<ObservedCatalog>;
  /** In this order; for each why it failed, or null. */
  run(
    statements: readonly CatalogStatement[],
    noteLeft: NoteLeftSlot,
  ): Promise<readonly (CatalogFailure | null)[]>;
  /** What logical replication does now; subscriptions only of databases that declare some. */
  replication(declared: Readonly<Record<string, DatabaseSpec>>): Promise<ReplicationReport>;
  /** Null: there is no such database. */
  publicationFacts(database: string, changes: PublicationChanges): Promise<PublicationFacts | null>;
  /** Pauses all subscriptions, once for the restore that began this epoch. @returns those that are still paused. */
  keepPaused(pause: RestorePause | null): Promise<readonly SubscriptionPlace[]>;
  close(): Promise<void>;
}

/** Replication slots on the local PostgreSQL. Each rejects if it cannot be asked. */
export interface SlotsPort {
  /** The slots with these names, and those that keep WAL for members. */
  slots(names: readonly string[], deadlineMs: number): Promise<SeenSlots>;
  changeSlot(step: SlotStep, deadlineMs: number): Promise<void>;
}

/** The same for logical replication. */
export interface LogicalSlotsPort extends Pick<SlotsPort, "changeSlot"> {
  /** Logical slots, and the physical ones of members. */
  logicalSlots(deadlineMs: number): Promise<SeenLogicalSlots>;
  /** Has the primary write down which transactions run, so that copies of its logical slots become complete. */
  markTransactions(deadlineMs: number): Promise<void>;
}

/** Programs of the host's owner that want to know what the member does. */
export interface HooksPort {
  readonly status: HooksStatus;
  /** Told after every look; only a change means something. Never waits, never throws. */
  tellRole(role: ServedRole | null): void;
  /** Told after every look with all that are remembered; only one that was not told before means something. */
  tellChanges(changes: readonly PrimaryChange[]): void;
}

/** What belongs to this host only. */
export interface LocalPostgres {
  readonly supervisor: SupervisorPort;
  readonly probe: ProbePort;
  /** Whether the PostgreSQL at host:port gives a sign of life in time. Never rejects. Absent: nobody can be asked. */
  readonly askForSign?: (address: string, deadlineMs: number) => Promise<boolean>;
  /** Whether a host says that nothing listens at host:port. Never rejects. Absent: nobody can be asked. */
  readonly isRefusing?: (address: string) => Promise<boolean>;
  /** As in `MemberView`. */
  readonly knownAddresses?: () => ReadonlyMap<string, readonly string[]>;
  /** For the cluster's events. Never waits, never throws. Absent: nobody listens. */
  readonly tellReplayFreed?: (freed: FreedReplay) => void;
  /** The same for the log and the member's operation: the rest of a sentence that begins with its name. */
  readonly tellCloning?: (words: string) => void;
  /** Has the primary end its WAL file, so that it is archived. Never waits, never throws. */
  readonly closePrimaryWal?: () => void;
  /** Absent: there are no poolers. */
  readonly drainPoolers?: (drain: Drain) => Promise<void>;
  /** Absent: no other host can be asked. */
  readonly feedUpgrade?: (feed: Extract<Action, { kind: "feed-upgrade" }>) => Promise<void>;
  /** The tool for backups. Absent or null: this host makes no backups. */
  readonly toolInUse?: () => BackupTool | null;
  readonly settings: Pick<ManagedSettings, "listenAddresses" | "port" | "socketDirectory">;
  readonly hashSettings: (settings: ManagedSettings) => string;
}
