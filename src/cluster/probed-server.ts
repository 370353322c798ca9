/** What SQL says of a running PostgreSQL: the probe reads it (`postgres/probe.ts`), and the member's loop uses it. */
import type { TimelineId } from "../base/ids.ts";
import type { Lsn } from "../base/lsn.ts";
import type {
  ArchiveFailure,
  EntryProblem,
  IdleSlot,
  PrimaryStatus,
  ServerLimits,
  StandbyStatus,
  WalSender,
} from "./observation.ts";
import type { NamedSlot } from "./replication/slot-advice.ts";
import type { LockWait } from "./status/obstacles.ts";
import type { ReadOnlyDefaults } from "./status/read-only.ts";
import type { Refusal } from "./status/refusal.ts";

export interface CheckQuestion {
  readonly isPrimary: boolean;
  /** Also what waits for a start, for which every parameter is read. */
  readonly withParameters: boolean;
  /** A session is ended if it keeps logins out while its commit waits for a standby. Absent: none is. */
  readonly freesLogins?: true;
  /** Whether a primary writes a little WAL. Absent: unless others have written some since the check before. */
  readonly writes?: boolean;
  /** Catalogs may have changed since the check before. Absent: only if `withParameters`. */
  readonly isAfterWal?: boolean;
  /** The session stays for the next check. `any`: and that of the last one will do. Absent: only where logins are logged. */
  readonly keepsSession?: "new" | "any";
  /** Also how the clients fare. Absent: no disk is in trouble. */
  readonly withClients?: true;
}

/** What a disk in trouble may do to the clients of a primary. */
export interface ClientTrouble {
  /** The statements and logins that wait for a disk now, or for a process that may be waiting for one. Each has the same name at every check. */
  readonly waiting: readonly string[];
  /** How many transactions the server has rolled back. */
  readonly rollbacks: number;
}

/** What a glance at a server shows, as reasons for a check. The texts are only good to be compared. */
export interface Signs {
  /** Changes with all WAL that is written or replayed. */
  readonly wal: string;
  /** Changes when a file comes or goes that logins may need. */
  readonly files: string;
  /** Changes with a reload, a setting of a role, the state of a slot, a failure of the archive, and when connections run out. */
  readonly settings: string;
  /** WAL waits for the disk or a process for a lightweight lock, and no WAL was flushed since the look before. */
  readonly isFlushOwed: boolean;
  /** The postmaster has woken since the member's last login, as it does for each client. */
  readonly isLoginTried: boolean;
  readonly archives: boolean;
}

/** `unknown`: not asked, or the server said itself why it did not (it is there, then). */
export interface CheckResult {
  readonly connection: "works" | "failed" | "unknown";
  readonly write: "works" | "failed" | "unknown";
  /** Why something failed; null: nothing did. */
  readonly detail: string | null;
  /** Parameters that wait for PostgreSQL to be started again. Absent: not asked this time. */
  readonly pendingRestart?: readonly string[];
  /** Told together with it. */
  readonly limits?: ServerLimits;
  /** Told together with it. */
  readonly idleSlots?: readonly IdleSlot[];
  /** Told together with it. */
  readonly lostSlots?: readonly NamedSlot[];
  /** Told together with it. Null: new sessions may write. */
  readonly readOnly?: ReadOnlyDefaults | null;
  /** Null: the archive takes WAL, or there is none. */
  readonly archiveFailure?: ArchiveFailure | null;
  /** Why the superuser does not get in; null: it does. Absent: not asked this time. */
  readonly entry?: EntryProblem | null;
  /** Why others do not get in either; null: they do. Absent: nothing was learnt of that. */
  readonly refusal?: Refusal | null;
  /** Absent: the check did not wait for a lock. */
  readonly lockWait?: LockWait;
  /** The session that was ended for `freesLogins`. Absent: none was. */
  readonly endedPid?: number;
  /** Absent: not asked this time. */
  readonly clients?: ClientTrouble;
  /** The check had a new session, and not one that was kept. */
  readonly isAdmitted?: true;
}

/** What a server says to whoever replicates from it. */
export interface OutsideLook {
  readonly isStandby: boolean;
  readonly systemIdentifier: string;
  /** Of a standby: the one that it replays. */
  readonly timeline: TimelineId;
  /** How far its WAL goes on that timeline. */
  readonly lsn: Lsn;
  readonly synchronousStandbyNames: string;
}

export type ProbedStatus =
  | ServerStatus
  /** It answers, and lets the member into no database. `outside` is null where it does not replicate either. */
  | {
      readonly kind: "closed";
      readonly detail: string;
      readonly outside: OutsideLook | null;
      /** Absent: it may let others in. */
      readonly refusal?: Refusal;
    };

/** A server that answers queries, without what only the member knows (since when a setting is in effect). */
export type ProbedServer =
  | StandbyStatus
  | (Omit<PrimaryStatus, "synchronous" | "ancestors" | "commitWaitMs" | "standbys"> & {
      readonly standbys: readonly WalSender[];
      readonly synchronousStandbyNames: string;
      readonly waitingCommits: readonly string[];
    });

/** What is known of a server, by whatever way. */
type ServerStatus =
  | ProbedServer
  /** It does not take connections yet. */
  | { readonly kind: "starting"; readonly detail: string }
  /** It should answer and does not. */
  | { readonly kind: "unresponsive"; readonly detail: string };
