/**
 * The messages between the main thread and the Raft worker. Times are in milliseconds of the worker's
 * monotonic clock. In Bun each thread's clock starts with that thread, so the main thread measures the offset
 * once and converts all times.
 */

import type { LogIndex, MemberId } from "../base/ids.ts";
import type { LogFields } from "../base/log.ts";
import type { Command, Outcome } from "../cluster/command.ts";
import type {
  BarrierResult,
  ConfigTarget,
  ProposeResult,
  RaftStatus,
  StateBackup,
  StoredEvent,
} from "../cluster/consensus.ts";
import type { RunningFormerMember } from "../cluster/members/former-clusters.ts";
import type { MemberStatus, Observation } from "../cluster/observation.ts";
import type { ConnectionFailures } from "../cluster/status/connection-failures.ts";
import type { KnownAddresses } from "../peer/known-addresses.ts";
import type { PeerCredentials } from "../peer/transport-options.ts";
import type { EngineLimits } from "../raft/engine/limits.ts";
import type { StateDelta } from "./state-delta.ts";
import type { ObservationTimes } from "./status/observation-times.ts";

export interface WorkerStart {
  readonly databasePath: string;
  readonly credentials: PeerCredentials;
  /** The host:port on which connections from other members are accepted. */
  readonly listen: string;
  /** The seed of Raft's random election timeouts. It must differ between members and between starts. */
  readonly seed: number;
  /** Overrides limits of the Raft engine, for tests. */
  readonly limits?: Partial<EngineLimits>;
}

/** The number that matches an answer to its request. */
export type RequestId = number;

export type ToWorker =
  | { readonly type: "clock"; readonly requestId: RequestId }
  | { readonly type: "addresses"; readonly addresses: KnownAddresses }
  | { readonly type: "start"; readonly start: WorkerStart }
  | {
      readonly type: "propose";
      readonly requestId: RequestId;
      readonly command: Command;
      readonly deadlineMs: number;
    }
  /**
   * Publishes this member's status. If the content is unchanged, `status` is only the new sequence number.
   */
  | { readonly type: "publish"; readonly status: MemberStatus | number; readonly atMs: number }
  | {
      readonly type: "call";
      readonly requestId: RequestId;
      readonly to: MemberId | null;
      readonly method: string;
      readonly payload: unknown;
      readonly deadlineMs: number;
    }
  | { readonly type: "answer"; readonly requestId: RequestId; readonly answer: Answer }
  | { readonly type: "change-config"; readonly target: ConfigTarget }
  | { readonly type: "barrier"; readonly requestId: RequestId; readonly deadlineMs: number }
  | { readonly type: "backup"; readonly requestId: RequestId }
  | { readonly type: "transfer"; readonly to: MemberId }
  | {
      readonly type: "read-events";
      readonly requestId: RequestId;
      readonly afterId: number;
      readonly countMax: number;
    }
  | { readonly type: "outcome-of"; readonly requestId: RequestId; readonly commandId: string }
  | { readonly type: "renew"; readonly credentials: PeerCredentials }
  | { readonly type: "close" };

/** The result of a call between members. */
export type Answer =
  { readonly ok: true; readonly value: unknown } | { readonly ok: false; readonly message: string };

export type FromWorker =
  | { readonly type: "clock"; readonly requestId: RequestId; readonly nowMs: number }
  /** The worker could not start, and nothing of it is running. */
  | { readonly type: "failed"; readonly message: string }
  /** The worker has opened the port for other members. */
  | { readonly type: "listening"; readonly port: number; readonly lastEventId: number }
  /** The top-level fields of the cluster state that have changed or were removed. */
  | { readonly type: "state"; readonly parts: StateDelta; readonly appliedIndex: LogIndex }
  | { readonly type: "raft"; readonly raft: RaftStatus; readonly appliedIndex: LogIndex }
  | {
      readonly type: "observations";
      readonly observations: readonly Observation[];
      readonly times: ObservationTimes;
      /**
       * True for a significant change. False if only the members' progress has changed, such as LSNs and
       * times.
       */
      readonly isNews: boolean;
    }
  | { readonly type: "proposed"; readonly requestId: RequestId; readonly result: ProposeResult }
  | { readonly type: "barred"; readonly requestId: RequestId; readonly result: BarrierResult }
  | { readonly type: "backed-up"; readonly requestId: RequestId; readonly result: BackupResult }
  | { readonly type: "called"; readonly requestId: RequestId; readonly answer: Answer }
  | {
      readonly type: "incoming";
      readonly requestId: RequestId;
      readonly from: MemberId;
      readonly method: string;
      readonly payload: unknown;
    }
  | { readonly type: "events"; readonly requestId: RequestId; readonly events: readonly StoredEvent[] }
  | { readonly type: "outcome"; readonly requestId: RequestId; readonly outcome: Outcome | null }
  | {
      readonly type: "log";
      readonly level: "error" | "warn" | "info" | "debug";
      readonly event: string;
      readonly fields: LogFields;
    }
  /** The list of running members of former clusters, from which this cluster was recovered, has changed. */
  | { readonly type: "formers"; readonly formers: readonly RunningFormerMember[] }
  /** The reasons why connections to other members fail have changed. */
  | { readonly type: "connection-failures"; readonly failures: ConnectionFailures }
  /**
   * This member was removed, a recovery has replaced its cluster, or its host is a copy or was restored from
   * a snapshot. The member must exit, and must not be restarted.
   */
  | { readonly type: "removed"; readonly message: string }
  /** The member must exit immediately with this exit code. */
  | { readonly type: "fatal"; readonly exitCode: number; readonly message: string }
  | { readonly type: "closed" };

export type BackupResult =
  { readonly ok: true; readonly backup: StateBackup } | { readonly ok: false; readonly message: string };

/** The exit code after the disk has failed during a durable write (sysexits: EX_IOERR). */
export const EXIT_DISK_FAILED = 74;
/**
 * The exit code when the disk is full and the store's reserved space is used up too (sysexits: EX_CANTCREAT).
 * The member can be started again once there is free space.
 */
export const EXIT_DISK_FULL = 73;
/** The exit code when this member's cluster state differs from the majority's (sysexits: EX_DATAERR). */
export const EXIT_DIVERGED = 65;
/**
 * The exit code when this member was removed from its cluster, or runs on a copied or restored disk
 * (sysexits: EX_NOPERM). A restart does not help.
 */
export const EXIT_REMOVED = 77;
/** The exit code for a bug in guacamole's consensus code (sysexits: EX_SOFTWARE). */
export const EXIT_CONSENSUS_BROKEN = 70;
