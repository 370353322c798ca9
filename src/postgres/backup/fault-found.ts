/** Tells what a rehearsal has found in a backup from what has merely kept it from looking. Only the former marks the backup. */
import type { FaultKind } from "../../cluster/backup/job-records.ts";

export class FaultFound extends Error {
  readonly kind: FaultKind;

  constructor(kind: FaultKind, message: string) {
    super(message);
    this.kind = kind;
  }
}

const HOST_TROUBLE = new RegExp(
  [
    "No space left on device|Disk quota exceeded|Read-only file system|Too many open files",
    "Cannot allocate memory|out of memory|signal (?:9|SIGKILL|SIGTERM)\\b|due to administrator command",
    "could not be started|exit code 12[67]|command not found",
    // pgBackRest does not reach its repository.
    "unable to connect to|unable to get address|timeout after|unable to acquire lock",
  ].join("|"),
);

/** The words of a program's output which show that the host has failed it. Null: there are none. */
export function hostTroubleIn(output: string): string | null {
  return HOST_TROUBLE.exec(output)?.[0] ?? null;
}

/** Whether a SQLSTATE is what PostgreSQL raises for damaged data: an internal error, corruption, or a missing file. */
export function isDamage(code: string | null): boolean {
  return code !== null && /^(?:XX...|58P01)$/.test(code);
}
