/** Whether a subscription makes progress. PostgreSQL restarts a worker that fails, so one look between two attempts shows nothing. Pure. */
import type { ProgressMarks, SubscriptionSample } from "../../cluster/replication/subscriptions.ts";

/** What is remembered from look to look. */
export interface Progress {
  readonly pid: number | null;
  readonly errors: number;
  /** When its count of errors rose last. */
  readonly failedAtMs: number;
  /** Since when no look has found it well. Null: the last one did. */
  readonly unwellSinceMs: number | null;
  /** Of the last thorough look, and which of them were the same at the one before. */
  readonly marks: ProgressMarks | null;
  readonly standing: keyof ProgressMarks | null;
  /** Why it has made no progress for long, as a clause. Null: it has. */
  readonly stall: string | null;
}

/** PostgreSQL tries again every five seconds. */
const FAILING_MS = 12_000;
/** Longer than a publisher's failover takes, or a restart of the worker. */
const STALLED_MS = 30_000;
/** A worker that reads would have ended its connection by then (`wal_receiver_timeout`). */
const SILENT_MS = 70_000;

/** @param before null: it is the first look. */
export function progressAfter(before: Progress | null, sample: SubscriptionSample, nowMs: number): Progress {
  const { pid, errors, isEnabled } = sample;
  const failedAtMs =
    before !== null && errors > before.errors ? nowMs : (before?.failedAtMs ?? Number.NEGATIVE_INFINITY);
  const why = isEnabled ? whyUnwell(sample, nowMs - failedAtMs < FAILING_MS, before?.pid ?? null) : null;
  const unwellSinceMs = why === null ? null : (before?.unwellSinceMs ?? nowMs);
  const isStalled = unwellSinceMs !== null && nowMs - unwellSinceMs >= STALLED_MS;
  const marks = isEnabled ? (sample.marks ?? before?.marks ?? null) : null;
  const isSame = (work: keyof ProgressMarks) =>
    marks?.[work] != null && marks[work] === before?.marks?.[work];
  const found = (["copy", "changes"] as const).find(isSame) ?? null;
  const standing = sample.marks === undefined && isEnabled ? (before?.standing ?? null) : found;
  const stall = isStalled ? why : standing === null ? null : STANDING[standing];
  return { pid, errors, failedAtMs, unwellSinceMs, marks, standing, stall };
}

const STANDING = {
  copy: "the copy of its tables has not moved for a minute. A lock or an open transaction on the publisher may hold it up, or no worker is free",
  changes:
    "its publisher has more WAL, and it has confirmed none for a minute. It may be in a large transaction, or the publisher holds changes back for its standbys",
} as const;

function whyUnwell(sample: SubscriptionSample, isFailing: boolean, pidBefore: number | null): string | null {
  const { pid, silentMs, waitsFor } = sample;
  if (isFailing) return "it fails again and again";
  if (pid === null || pid !== pidBefore) return "it has no lasting connection to its publisher";
  if ((silentMs ?? 0) >= SILENT_MS)
    return `its worker reads nothing${waitsFor === null ? "" : `, and waits for ${waitsFor}`}`;
  return null;
}

const NO_WORKER = /(?:WARNING|ERROR): {2}(out of (?:logical replication|background) worker slots.*)/;

/** The last error of a subscription's workers in PostgreSQL's log, without its details, which quote rows. Null: none is there. */
export function errorIn(log: string, { id, name }: Pick<SubscriptionSample, "id" | "name">): string | null {
  const lines = log.split("\n");
  const pidOf = (line: string) => /\[(\d+)\]/.exec(line)?.[1];
  const own = new Set(
    lines.filter((line) => line.includes(`for subscription "${name}"`)).flatMap((line) => pidOf(line) ?? []),
  );
  for (let at = lines.length - 1; at >= 0; at -= 1) {
    const line = lines[at] ?? "";
    const error = /ERROR: {2}(.*)/.exec(line)?.[1];
    if (error === undefined) continue;
    // Other databases may have a subscription of the same name.
    const context = lines.slice(at + 1, at + 6).filter((each) => pidOf(each) === pidOf(line));
    const origin = /replication origin "pg_(\d+)/.exec(context.join("\n"))?.[1];
    if (origin === undefined ? own.has(pidOf(line) ?? "") : Number(origin) === id) return error;
  }
  return NO_WORKER.exec(log)?.[1] ?? null;
}
