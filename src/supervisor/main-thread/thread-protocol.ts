/**
 * The messages that the supervisor's main thread and disk thread exchange, as JSON. Each thread receives the
 * other's messages in the order in which they were sent.
 */
import type { LogFields } from "../../base/log.ts";
import type { DiskStatus } from "../../cluster/observation.ts";
import type { StartedProcess } from "../../system/own-processes.ts";
import type { SupervisorStartSettings } from "../process/started-with.ts";
import type { Lease } from "../safety/lease.ts";
import type { SupervisorEvent, SupervisorRequest, SupervisorResponse } from "../socket/protocol.ts";
import type { StatePaths } from "../state-directory.ts";
import type { SupervisorFacts } from "../status/view-without-member.ts";

export interface SupervisorSettings {
  /** The absolute path of PGDATA. The supervisor's own files are beside it, in `<PGDATA>.guacamole/`. */
  readonly dataDirectory: string;
  readonly binDirectory: string;
  /** The path of the supervisor's socket. If null, the socket is `supervisor.sock` in the state directory. */
  readonly socketPath: string | null;
  /**
   * True if the supervisor is the first process of a container, which stops when the supervisor exits. The
   * supervisor then stops PostgreSQL cleanly before it exits, and reaps orphaned processes.
   */
  readonly isContainer: boolean;
  readonly startedWith: SupervisorStartSettings;
  /** The version and commit of this binary. */
  readonly release: string;
  /** The command that starts the process in which a restore test runs. */
  readonly rehearsalCommand: readonly string[];
  /**
   * True if this supervisor replaces a running supervisor of another release, or with other settings.
   * Otherwise a running supervisor is an error.
   */
  readonly isReplacement: boolean;
}

/** The facts that the answers to load balancers depend on, and that only the disk thread can find out. */
export interface DiskFacts
  extends Pick<SupervisorFacts, "hasStandbySignal" | "promises" | "pooler" | "poolerClosedFor"> {
  /**
   * The role in which a server that is not adopted yet currently serves. Absent if the main thread did not
   * ask for it.
   */
  readonly existingServes?: ReturnType<NonNullable<SupervisorFacts["existingServes"]>>;
}

/** The functions that the main thread calls on the disk thread, with their answers. */
export interface DiskCalls {
  /** Takes the supervisor's lock, and finds a PostgreSQL that is already running. */
  readonly begin: (settings: SupervisorSettings) => {
    readonly paths: StatePaths;
    readonly socketPath: string;
  };
  /** Notifies the disk thread that the main thread has bound the socket. */
  readonly listening: (nothing: null) => null;
  /**
   * Carries out a request. The number of the connection is null if the supervisor makes the request itself.
   * The answer is null if this supervisor exits instead of answering.
   */
  readonly request: (argument: {
    readonly request: SupervisorRequest;
    readonly connectionId: number | null;
    readonly disks: readonly DiskStatus[];
    /** Whether the host's shutdown keeps PostgreSQL stopped, which a new supervisor would not know. */
    readonly isShuttingDown: boolean;
  }) => SupervisorResponse | null;
  readonly facts: (argument: { readonly wantsExisting: boolean }) => DiskFacts;
  readonly log: (line: {
    readonly level: "debug" | "info" | "warn" | "error";
    readonly event: string;
    readonly fields: LogFields;
  }) => null;
  readonly removeSocket: (nothing: null) => null;
  /**
   * Releases the lock to the next supervisor. The call is answered only if the next supervisor does not come
   * up.
   */
  readonly standBy: (nothing: null) => null;
  readonly end: (nothing: null) => null;
}

export type CallName = keyof DiskCalls;
export type ArgumentOf<Name extends CallName> = Parameters<DiskCalls[Name]>[0];
export type AnswerOf<Name extends CallName> = ReturnType<DiskCalls[Name]>;

export interface ToDiskThread {
  readonly id: number;
  readonly name: CallName;
  readonly asked: unknown;
}

/**
 * The updates that the disk thread sends to the main thread without being asked. It sends each update before
 * any disk access that concerns the reported fact.
 */
export type DiskThreadUpdate =
  | { readonly kind: "event"; readonly event: SupervisorEvent }
  /** The postmaster that was found to work in the data directory. `server` is null if no postmaster runs. */
  | { readonly kind: "server"; readonly server: StartedProcess | null }
  /**
   * The lease under which PostgreSQL is primary, or is about to become primary. `lease` is null if this
   * process has no lease to enforce.
   */
  | { readonly kind: "lease"; readonly lease: Lease | null }
  /** A fast shutdown has made progress, and has been given more time. */
  | { readonly kind: "stop-advances" }
  /** The next supervisor was notified that it can take over. */
  | { readonly kind: "granted" }
  /**
   * The data volume was mounted after this supervisor started, and hides the directory that this supervisor
   * uses, or the data directory's link leads elsewhere now.
   */
  | { readonly kind: "covered" };

export type FromDiskThread =
  | DiskThreadUpdate
  | { readonly kind: "answer"; readonly id: number; readonly answer: unknown }
  | { readonly kind: "failure"; readonly id: number; readonly message: string };
