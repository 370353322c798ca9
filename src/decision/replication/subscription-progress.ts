/**
 * Determines with pure functions whether a subscription makes progress. PostgreSQL restarts a worker that
 * fails, so a single probe between two attempts shows nothing, and successive probes must be compared.
 */
import { type Message, pidOf } from "../../cluster/monitoring/server-messages.ts";
import type { ProgressMarks, SubscriptionSample } from "../../cluster/replication/subscriptions.ts";

/** What is remembered about a subscription from one probe to the next. */
export interface Progress {
  readonly pid: number | null;
  readonly errors: number;
  /** When the subscription's error count last increased. */
  readonly failedAtMs: number;
  /**
   * The time since which every probe has found the subscription unhealthy. Null if the last probe found it
   * healthy.
   */
  readonly unwellSinceMs: number | null;
  /** The progress fingerprints from the last thorough probe. */
  readonly marks: ProgressMarks | null;
  /**
   * The kind of work whose fingerprint was the same at the last two thorough probes. Null if there is none.
   */
  readonly standing: keyof ProgressMarks | null;
  /**
   * A clause that says why the subscription has made no progress for a long time. Null if it is not stalled.
   */
  readonly stall: string | null;
}

/**
 * A subscription is regarded as failing for this time after an error. PostgreSQL retries a failed worker
 * every five seconds.
 */
const FAILING_MS = 12_000;
/**
 * How long a subscription must be unhealthy to be reported as stalled. It is longer than a failover of the
 * publisher or a restart of the worker takes.
 */
const STALLED_MS = 30_000;
/**
 * How long a worker may receive nothing. A worker that reads from its connection would have closed it by then
 * (`wal_receiver_timeout`).
 */
const SILENT_MS = 70_000;

/** Updates a subscription's progress with a new probe. @param before null for the first probe. */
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
  copy: "its initial table sync has made no progress for a minute. A lock or an open transaction on the publisher may block it, or no sync worker is free",
  changes:
    "it has confirmed no WAL for a minute, although its publisher has more. It may be applying a large transaction, or the publisher is waiting for its own standbys",
} as const;

function whyUnwell(sample: SubscriptionSample, isFailing: boolean, pidBefore: number | null): string | null {
  const { pid, silentMs, waitsFor } = sample;
  if (isFailing) return "its worker fails repeatedly";
  if (pid === null || pid !== pidBefore) return "it cannot stay connected to its publisher";
  if ((silentMs ?? 0) >= SILENT_MS)
    return `its worker receives nothing${waitsFor === null ? "" : `, and waits for ${waitsFor}`}`;
  return null;
}

/**
 * These patterns match log messages in any language, because PostgreSQL translates neither the kind of a
 * worker nor the name of a replication origin or a parameter.
 */
const WORKER_ENDED = /logical replication [\w ]*worker.*\(PID (\d+)\)/;
const ORIGIN = /["«»„“]\s?pg_(\d+)/;
const NO_WORKER = /max_logical_replication_workers|max_worker_processes/;

/**
 * Finds the last error of a subscription's workers in PostgreSQL's log, or else a warning that no worker is
 * free. The details are omitted, because they quote rows.
 * @returns null if the log has neither.
 */
export function errorIn(log: readonly Message[], { id, name }: { id: number; name: string }): string | null {
  const namesIt = (each?: Message) => each?.text.split(/\s?["«»„“]\s?/).includes(name) === true;
  const naming = new Set(log.filter(namesIt).map(pidOf));
  const workers = new Set(log.map(({ text }) => WORKER_ENDED.exec(text)?.[1]));
  const error = log.findLast((each, at) => {
    if (each.severity !== "ERROR") return false;
    const pid = pidOf(each);
    const after = log.slice(at + 1, at + 6).flatMap((next) => (pidOf(next) === pid ? next.text : []));
    // The replication origin, whose name contains the subscription's OID, is checked first, because other
    // databases may have a subscription of the same name.
    const origin = ORIGIN.exec(after.join("\n").split(WORKER_ENDED, 1).join())?.[1];
    if (origin !== undefined) return Number(origin) === id;
    if (pid !== undefined) return naming.has(pid) && workers.has(pid);
    return namesIt(log[at - 1]) && WORKER_ENDED.test(after[0] ?? "");
  });
  const lack = log.find((each, at) => each.severity === "WARNING" && NO_WORKER.test(log[at + 1]?.text ?? ""));
  return (error ?? lack)?.text.replace(/\n.*/s, "") ?? null;
}
