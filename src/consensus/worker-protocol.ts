/**
 * Messages between the main thread and the Raft worker. Times are monotonic milliseconds of the worker. Each thread of Bun counts from
 * its own start, so the client measures the difference once and converts.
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
import type { HeardFormer } from "../cluster/members/former-clusters.ts";
import type { MemberStatus, Observation } from "../cluster/observation.ts";
import type { KnownAddresses } from "../peer/known-addresses.ts";
import type { PeerProof } from "../peer/transport-options.ts";
import type { EngineLimits } from "../raft/engine/limits.ts";
import type { StateParts } from "./state-parts.ts";
import type { ObservationTimes } from "./status/observation-times.ts";

export interface WorkerStart {
  readonly databasePath: string;
  readonly credentials: PeerProof;
  /** host:port. */
  readonly listen: string;
  /** Different on each member and at each start. */
  readonly seed: number;
  /** Limits that differ from the defaults, for tests. */
  readonly limits?: Partial<EngineLimits>;
}

/** The number of a question, for its answer. */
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
  /** A status that says the same as the last one is only its sequence number. */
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
  | { readonly type: "renew"; readonly credentials: PeerProof }
  | { readonly type: "close" };

/** The result of a question. */
export type Answer =
  | { readonly ok: true; readonly value: unknown }
  | { readonly ok: false; readonly message: string };

export type FromWorker =
  | { readonly type: "clock"; readonly requestId: RequestId; readonly nowMs: number }
  /** The worker could not start, and nothing runs. */
  | { readonly type: "failed"; readonly message: string }
  /** The peer port is open. */
  | { readonly type: "listening"; readonly port: number; readonly lastEventId: number }
  /** The changed parts of the cluster state. */
  | { readonly type: "state"; readonly parts: StateParts; readonly appliedIndex: LogIndex }
  | { readonly type: "raft"; readonly raft: RaftStatus; readonly appliedIndex: LogIndex }
  | {
      readonly type: "observations";
      readonly observations: readonly Observation[];
      readonly times: ObservationTimes;
      /** False: only positions and times have moved. */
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
  /** The members of former clusters that run have changed. */
  | { readonly type: "formers"; readonly formers: readonly HeardFormer[] }
  /** This member was removed from its cluster, is replaced, or does not run on its own disk. It must end, and not start again. */
  | { readonly type: "removed"; readonly message: string }
  /** The member must end now, with this exit code. */
  | { readonly type: "fatal"; readonly exitCode: number; readonly message: string }
  | { readonly type: "closed" };

export type BackupResult =
  | { readonly ok: true; readonly backup: StateBackup }
  | { readonly ok: false; readonly message: string };

/** The disk failed during a durable write (sysexits: EX_IOERR). */
export const EXIT_DISK_FAILED = 74;
/** The disk is full for the second time (sysexits: EX_CANTCREAT). Start the member again once there is space. */
export const EXIT_DISK_FULL = 73;
/** This member's state differs from the majority's (sysexits: EX_DATAERR). */
export const EXIT_DIVERGED = 65;
/** This member was removed from its cluster, or runs on a copy or an old state of its disk (sysexits: EX_NOPERM). A restart does not help. */
export const EXIT_REMOVED = 77;
/** A bug in guacamole's consensus (sysexits: EX_SOFTWARE). */
export const EXIT_CONSENSUS_BROKEN = 70;
