/**
 * Determines with pure functions whether a subscription makes progress. PostgreSQL restarts a worker that
 * fails, so a single probe between two attempts shows nothing, and successive probes must be compared.
 */
import { type Message, pidOf } from "../../cluster/monitoring/server-messages.ts";
import type { ProgressFingerprints, SubscriptionSample } from "../../cluster/replication/subscriptions.ts";

/** What is remembered about a subscription from one probe to the next. */
export interface SubscriptionProgress {
  readonly pid: number | null;
  readonly errors: number;
  /** When the subscription's error count last increased. */
  readonly failedAtMs: number;
  /**
   * The time since which every probe has found the subscription unhealthy. Null if the last probe found it
   * healthy.
   */
  readonly unhealthySinceMs: number | null;
  /**
   * The values that change when the subscription's initial table sync or its apply worker advances, as of the
   * last thorough probe.
   */
  readonly marks: ProgressFingerprints | null;
  /**
   * The kind of work (initial table sync, or applying changes) that has not advanced between the last two
   * thorough probes. Null if there is none.
   */
  readonly stalledWork: keyof ProgressFingerprints | null;
  /**
   * A clause that says why the subscription has made no progress for a long time. Null if it is not stalled.
   */
  readonly stall: string | null;
}

/**
 * A subscription is regarded as failing for this time after an error. PostgreSQL retries a failed worker
 * every five seconds.
 */
const RECENT_ERROR_MS = 12_000;
/**
 * How long a subscription must be unhealthy to be reported as stalled. It is longer than a failover of the
 * publisher or a restart of the worker takes.
 */
const STALLED_AFTER_MS = 30_000;
/**
 * How long a worker may receive nothing. A worker that reads from its connection would have closed it by then
 * (`wal_receiver_timeout`).
 */
const RECEIVE_TIMEOUT_MS = 70_000;

/** Updates a subscription's progress with a new probe. @param before null for the first probe. */
export function updateSubscriptionProgress(
  before: SubscriptionProgress | null,
  sample: SubscriptionSample,
  nowMs: number,
): SubscriptionProgress {
  const { pid, errors, isEnabled } = sample;
  const failedAtMs =
    before !== null && errors > before.errors ? nowMs : (before?.failedAtMs ?? Number.NEGATIVE_INFINITY);
  const why = isEnabled
    ? whyUnhealthy(sample, nowMs - failedAtMs < RECENT_ERROR_MS, before?.pid ?? null)
    : null;
  const unhealthySinceMs = why === null ? null : (before?.unhealthySinceMs ?? nowMs);
  const isStalled = unhealthySinceMs !== null && nowMs - unhealthySinceMs >= STALLED_AFTER_MS;
  const fingerprints = isEnabled ? (sample.marks ?? before?.marks ?? null) : null;
  const isUnchanged = (work: keyof ProgressFingerprints) =>
    fingerprints?.[work] != null && fingerprints[work] === before?.marks?.[work];
  const unchangedWork = (["copy", "changes"] as const).find(isUnchanged) ?? null;
  const stalledWork = sample.marks === undefined && isEnabled ? (before?.stalledWork ?? null) : unchangedWork;
  const stall = isStalled ? why : stalledWork === null ? null : STALLED_WORK_REASONS[stalledWork];
  return { pid, errors, failedAtMs, unhealthySinceMs, marks: fingerprints, stalledWork, stall };
}

const STALLED_WORK_REASONS = {
  copy: "its initial table sync has made no progress for a minute. A lock or an open transaction on the publisher may block it, or no sync worker is free",
  changes:
    "it has confirmed no WAL for a minute, although its publisher has more. It may be applying a large transaction, or the publisher is waiting for its own standbys",
} as const;

function whyUnhealthy(
  sample: SubscriptionSample,
  isFailing: boolean,
  pidBefore: number | null,
): string | null {
  const { pid, silentMs, waitsFor } = sample;
  if (isFailing) return "its worker fails repeatedly";
  if (pid === null || pid !== pidBefore) return "it cannot stay connected to its publisher";
  if ((silentMs ?? 0) >= RECEIVE_TIMEOUT_MS)
    return `its worker receives nothing${waitsFor === null ? "" : `, and waits for ${waitsFor}`}`;
  return null;
}

/**
 * These patterns match log messages in any language, because PostgreSQL translates neither the kind of a
 * worker nor the name of a replication origin or a parameter.
 */
const WORKER_EXIT_PATTERN = /logical replication [\w ]*worker.*\(PID (\d+)\)/;
const ORIGIN_PATTERN = /["«»„“]\s?pg_(\d+)/;
const NO_FREE_WORKER_PATTERN = /max_logical_replication_workers|max_worker_processes/;

/**
 * Finds the last error of a subscription's workers in PostgreSQL's log, or else a warning that no worker is
 * free. The details are omitted, because they quote rows.
 * @returns null if the log has neither.
 */
export function findWorkerError(
  log: readonly Message[],
  { id, name }: { id: number; name: string },
): string | null {
  const mentionsSubscription = (each?: Message) => each?.text.split(/\s?["«»„“]\s?/).includes(name) === true;
  const mentioningPids = new Set(log.filter(mentionsSubscription).map(pidOf));
  const exitedWorkerPids = new Set(log.map(({ text }) => WORKER_EXIT_PATTERN.exec(text)?.[1]));
  const error = log.findLast((each, index) => {
    if (each.severity !== "ERROR") return false;
    const pid = pidOf(each);
    const followingTexts = log
      .slice(index + 1, index + 6)
      .flatMap((next) => (pidOf(next) === pid ? next.text : []));
    // The replication origin, whose name contains the subscription's OID, is checked first, because other
    // databases may have a subscription of the same name.
    const origin = ORIGIN_PATTERN.exec(followingTexts.join("\n").split(WORKER_EXIT_PATTERN, 1).join())?.[1];
    if (origin !== undefined) return Number(origin) === id;
    if (pid !== undefined) return mentioningPids.has(pid) && exitedWorkerPids.has(pid);
    return mentionsSubscription(log[index - 1]) && WORKER_EXIT_PATTERN.test(followingTexts[0] ?? "");
  });
  const noWorkerWarning = log.find(
    (each, index) => each.severity === "WARNING" && NO_FREE_WORKER_PATTERN.test(log[index + 1]?.text ?? ""),
  );
  return (error ?? noWorkerWarning)?.text.replace(/\n.*/s, "") ?? null;
}
