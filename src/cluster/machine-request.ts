import type { ClusterId, Epoch, TimelineId } from "../base/ids.ts";
import type { Lsn, Position } from "../base/lsn.ts";
import type { Ancestor, TimelineEpoch } from "./failover/timelines.ts";
import type { ManagedSettings, Upstream } from "./managed-settings.ts";
import type { BackupToClone } from "./replication/backup-clone.ts";
import type { InitdbOptions } from "./state.ts";
import type { StandbyToBe } from "./takeover/existing-data.ts";

/**
 * What can be done to one member's PostgreSQL: decided in `decision/`, carried out by the supervisor.
 *
 * Each is idempotent; each that could give PostgreSQL a role carries the epoch, and one older than the newest seen (kept on
 * disk) is refused with `stale-epoch`. Each that lets WAL of a reign in carries the reign's `timelines` too, which are kept
 * in the fencing state (`cluster/failover/timelines.ts`).
 */
export type MachineRequest =
  /** Refused (`not-empty`) unless the data directory is absent or empty. Data checksums are on. */
  | { readonly kind: "initdb"; readonly clusterId: ClusterId; readonly options: InitdbOptions }
  /**
   * Makes the data of a PostgreSQL that ran here before the cluster's, and stops that server. Refused where it cannot be one.
   *
   * @property asStandby it follows the primary of a reign as it is. Absent: it becomes the first primary.
   * @property inSpec the parameters that the spec has for the whole cluster. Absent: none.
   */
  | {
      readonly kind: "take-over";
      readonly clusterId: ClusterId;
      readonly asStandby?: StandbyToBe;
      readonly inSpec?: readonly string[];
    }
  /**
   * `pg_basebackup` from `source`. Refused (`not-empty`) where data stands, unless `replace` says why it may go (F7): then
   * the copy is made beside it, the old directory is moved aside and kept until the new one streams (`discard-aside`). A standby that
   * runs there is ended once the copy is known to begin. (A supervisor of an older release refuses (`running`) until it was stopped.)
   */
  | {
      readonly kind: "clone";
      readonly clusterId: ClusterId;
      readonly epoch: Epoch;
      readonly timelines: readonly TimelineEpoch[];
      readonly source: Upstream;
      readonly replace: string | null;
      /**
       * Without room for both, what stands there may be removed before the copy is made: no rule of the reign names this member, so
       * nothing that was acknowledged rests on it. Absent: it may not.
       */
      readonly mayRemoveFirst?: boolean;
      /** The WAL from here on is copied aside first, as for a rewind. Absent: none is. */
      readonly fork?: Position;
      readonly forkCare?: ForkCare;
      /** The directory that the Raft log has noted for this member: the copy takes its place. Absent: none. */
      readonly formerDataId?: string;
      /** In bytes a second. Absent: as fast as it can. */
      readonly rateMax?: number;
      /**
       * The copy is this backup with the archive's WAL, and only the rest comes from `source`, the primary. Refused (`program-failed`) if
       * it is of no use. Absent: all comes from `source`.
       */
      readonly backup?: BackupToClone;
      /** For people: why there is no `backup`, although one is wanted. */
      readonly whyNoBackup?: string;
    }
  /**
   * Copies the WAL from `forkLsn` on aside, then `pg_rewind`. PostgreSQL must be stopped. On failure the directory is
   * marked: a look says `needsClone`, and only a clone with `replace` mends it.
   */
  | {
      readonly kind: "rewind";
      readonly epoch: Epoch;
      readonly timelines: readonly TimelineEpoch[];
      readonly source: Upstream;
      readonly forkTimeline: TimelineId;
      readonly forkLsn: Lsn;
      readonly forkCare?: ForkCare;
    }
  /**
   * Brings WAL of this reign's history, which the primary no longer has, from the archive. Then a standby that runs is stopped, and the
   * files are put in place. Refused (`pledged`) after a pledge; any other refusal means that only a clone helps.
   */
  | {
      readonly kind: "fetch-wal";
      readonly epoch: Epoch;
      /** As PostgreSQL's `restore_command`. */
      readonly restoreCommand: string;
      readonly timeline: TimelineId;
      readonly ancestors: readonly Ancestor[];
      /** From the first segment that the member lacks to the first that the primary has. */
      readonly fromLsn: Lsn;
      readonly toLsn: Lsn;
    }
  /** Writes our configuration aside, syncs, renames. Refused (`pledged`) if it would receive under a pledged epoch. */
  | {
      readonly kind: "configure";
      readonly epoch: Epoch;
      readonly timelines: readonly TimelineEpoch[];
      readonly settings: ManagedSettings;
      /** A primary is to acknowledge alone from now on: refused (`no-lease`) unless a lease of this epoch stands. */
      readonly needsLease?: boolean;
    }
  /** Starts the postmaster, as a standby. Resolves once the process runs, not when it is ready. */
  | { readonly kind: "start"; readonly epoch: Epoch; readonly dropsLogicalSlots?: true }
  /**
   * Ends the primary of `epoch` cleanly and starts it again as the primary of that very reign. Refused, and left to be a
   * standby that waits to be appointed, where it did not end cleanly in `withinMs`, or its reign was pledged away meanwhile.
   */
  | {
      readonly kind: "restart-in-place";
      readonly epoch: Epoch;
      readonly withinMs: number;
      readonly needsLease: boolean;
    }
  | { readonly kind: "reload" }
  /** `promote` file + SIGUSR1. Resolves once signalled. */
  | {
      readonly kind: "promote";
      readonly epoch: Epoch;
      readonly timelines: readonly TimelineEpoch[];
      /** Refused (`no-lease`) unless a lease of this epoch stands. */
      readonly needsLease: boolean;
      /** The new timeline gets a higher number than this. Absent: the next. */
      readonly takenTimeline?: TimelineId;
    }
  /** PostgreSQL may reign under `epoch` without a lease from now on: commits are guarded by standbys again. */
  | { readonly kind: "release-lease"; readonly epoch: Epoch }
  /**
   * Pledges, durably and before answering, to receive no WAL under `epoch` or an older one: writes the pledge, takes
   * the upstream out of the configuration, reloads.
   */
  | { readonly kind: "pledge"; readonly epoch: Epoch }
  /** The new data directory streams: what was kept aside may go. */
  | { readonly kind: "discard-aside" };

/** `lasting`: later forks never push this one out. `whole`: the same, and the request is refused if its first WAL is gone. */
export type ForkCare = "lasting" | "whole";
