/** A test restore: a backup is recovered to a fresh restore point, checked, and removed (`roadmap/0022-backups.md`). */
import type { Position } from "../../base/lsn.ts";
import type { RehearsalCheck } from "./backups-spec.ts";
import type { FaultKind } from "./job-records.ts";
import type { RestoreExpectation, RestoreRequest } from "./restore.ts";

export interface RehearsalRequest
  extends Pick<RestoreExpectation, "history" | "takenTimeline" | "givenUpTimeline" | "systemIdentifier"> {
  readonly operationId: string;
  readonly backup: {
    readonly name: string;
    readonly bytes: number;
    readonly startWal: string;
    readonly endedAtMs: number;
  };
  readonly source: RestoreRequest["source"];
  readonly restoreCommand: string;
  /** No other restore point has its name. It lies before that position, up to which the archive has all WAL. */
  readonly point: Position & { readonly name: string };
  readonly checks: readonly RehearsalCheck[];
}

/** What a member is asked about a rehearsal. */
export type RehearsalQuestion =
  | { readonly kind: "begin-rehearsal"; readonly rehearsal: RehearsalRequest }
  | { readonly kind: "describe-rehearsal" };

/** The last two are phases of the work in `look-back.ts`. */
type WorkPhase = "copying" | "verifying" | "recovering" | "checking" | "open" | "searching";

/** What a member's supervisor says of its last rehearsal. Every `viewer` reads it, so it has no rows and no error texts of queries. */
export interface RehearsalReport {
  readonly operationId: string;
  readonly backup: string;
  /** When that ended. */
  readonly backupAtMs: number;
  readonly point: Position;
  /** The last two come when the copy is gone. */
  readonly phase: WorkPhase | "removing" | "succeeded" | "failed";
  /** The progress, or the result. */
  readonly message: string;
  /** Absent: it has not failed, or for a reason that says nothing of the backup. */
  readonly fault?: FaultKind;
  /** As in `Rehearsed`. A supervisor of 0.4.0 never says it. */
  readonly isProven?: true;
}
