/**
 * The request and the report of a restore test, which messages call `rehearsal`. A backup is recovered up to
 * a new restore point, and the copy is checked and then removed (`roadmap/0022-backups.md`).
 */
import type { Position } from "../../base/lsn.ts";
import type { RestoreTestCheck } from "./backups-spec.ts";
import type { FaultKind } from "./job-records.ts";
import type { RestoreExpectation, RestoreRequest } from "./restore.ts";

export interface RestoreTestRequest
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
  /**
   * The restore point that is the recovery target. No other restore point has its name. It lies before the
   * given position, and the archive has all WAL up to that position.
   */
  readonly point: Position & { readonly name: string };
  readonly checks: readonly RestoreTestCheck[];
}

/** A request to a member to start a restore test, or to report on its last one. */
export type RestoreTestQuestion =
  | { readonly kind: "begin-rehearsal"; readonly rehearsal: RestoreTestRequest }
  | { readonly kind: "describe-rehearsal" };

/**
 * The phases of the work on a copy. `open` and `searching` occur only in the temporary copies and searches of
 * `search-or-copy.ts`.
 */
type WorkPhase = "copying" | "verifying" | "recovering" | "checking" | "open" | "searching";

/**
 * A supervisor's report on its last restore test. Every `viewer` may read the report, so it contains no rows
 * and no error texts of queries.
 */
export interface RestoreTestReport {
  readonly operationId: string;
  readonly backup: string;
  /** The time at which the tested backup finished. */
  readonly backupAtMs: number;
  readonly point: Position;
  /** The phases `succeeded` and `failed` are reported only after the copy has been removed. */
  readonly phase: WorkPhase | "removing" | "succeeded" | "failed";
  /** The progress or the result, as a text for people. */
  readonly message: string;
  /**
   * Where the test found a fault. Absent if the test has not failed, or has failed for a reason that says
   * nothing about the backup.
   */
  readonly fault?: FaultKind;
  /** Set if the fault rests on evidence, as in `RestoreTestResult`. */
  readonly isProven?: true;
}
