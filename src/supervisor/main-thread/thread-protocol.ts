/** What the supervisor's two threads say to each other, as JSON. Each hears the other in order. */
import type { LogFields } from "../../base/log.ts";
import type { DiskStatus } from "../../cluster/observation.ts";
import type { StartedProcess } from "../../system/own-processes.ts";
import type { Lease } from "../failover/lease.ts";
import type { StartedWith } from "../process/started-with.ts";
import type { SupervisorEvent, SupervisorRequest, SupervisorResponse } from "../socket/protocol.ts";
import type { StatePaths } from "../state-directory.ts";
import type { KnownAlone } from "../status/view-alone.ts";

export interface SupervisorSettings {
  /** PGDATA, absolute. The supervisor's own files are beside it, in `<PGDATA>.guacamole/`. */
  readonly dataDirectory: string;
  readonly binDirectory: string;
  /** Null: `supervisor.sock` in the state directory. */
  readonly socketPath: string | null;
  /** This is the first process of a container, which ends with it. So PostgreSQL is stopped cleanly first, and orphans are reaped. */
  readonly isContainer: boolean;
  readonly startedWith: StartedWith;
  /** Version and commit of this binary. */
  readonly release: string;
  /** Starts the process in which a rehearsal runs. */
  readonly rehearsalCommand: readonly string[];
  /** Replaces a running supervisor of another release, or with other settings. Otherwise a running one is an error. */
  readonly isReplacement: boolean;
}

/** What answers for load balancers depend on, and only the disk thread can find out. */
export interface DiskFacts
  extends Pick<KnownAlone, "hasStandbySignal" | "promises" | "pooler" | "poolerClosedFor"> {
  /** Absent: not asked for. */
  readonly existingServes?: ReturnType<NonNullable<KnownAlone["existingServes"]>>;
}

/** What the front asks of the disk thread, with the answers. */
export interface DiskCalls {
  /** Takes the lock, and finds PostgreSQL again. */
  readonly begin: (settings: SupervisorSettings) => {
    readonly paths: StatePaths;
    readonly socketPath: string;
  };
  /** The front has bound the socket. */
  readonly listening: (nothing: null) => null;
  /** `line` is the number of the connection; null: the supervisor asks itself. Answers null if this supervisor ends instead. */
  readonly request: (asked: {
    readonly request: SupervisorRequest;
    readonly line: number | null;
    readonly disks: readonly DiskStatus[];
  }) => SupervisorResponse | null;
  readonly facts: (asked: { readonly wantsExisting: boolean }) => DiskFacts;
  readonly log: (line: {
    readonly level: "debug" | "info" | "warn" | "error";
    readonly event: string;
    readonly fields: LogFields;
  }) => null;
  readonly removeSocket: (nothing: null) => null;
  /** Gives the lock to the next supervisor. It is answered only if that one does not come up. */
  readonly standBy: (nothing: null) => null;
  readonly end: (nothing: null) => null;
}

export type CallName = keyof DiskCalls;
export type Asked<Name extends CallName> = Parameters<DiskCalls[Name]>[0];
export type Answered<Name extends CallName> = ReturnType<DiskCalls[Name]>;

export interface ToDiskThread {
  readonly id: number;
  readonly name: CallName;
  readonly asked: unknown;
}

/** What the disk thread says unasked, and before it touches the disk for it. */
export type DiskNews =
  | { readonly kind: "event"; readonly event: SupervisorEvent }
  /** The postmaster, which was seen to work in the data directory. Null: none runs. */
  | { readonly kind: "server"; readonly server: StartedProcess | null }
  /** The lease under which PostgreSQL is primary, or is about to be. Null: there is none for this process to enforce. */
  | { readonly kind: "lease"; readonly lease: Lease | null }
  /** A fast stop has got more time. */
  | { readonly kind: "stop-advances" }
  /** The next supervisor was told that it can take over. */
  | { readonly kind: "granted" }
  /** The data's volume was mounted after this supervisor began. */
  | { readonly kind: "covered" };

export type FromDiskThread =
  | DiskNews
  | { readonly kind: "answer"; readonly id: number; readonly answer: unknown }
  | { readonly kind: "failure"; readonly id: number; readonly message: string };
