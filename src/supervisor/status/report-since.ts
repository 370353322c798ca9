/**
 * Answers an idle member's request for the supervisor's report (`look`) cheaply. No file is read while the
 * cached report is valid, and only the fields that have changed are sent.
 */
import { join } from "node:path";
import type { DiskStatus } from "../../cluster/observation.ts";
import { statFingerprintOf } from "../../disk/file-stamp.ts";
import { detectLostSocket } from "../lost-socket.ts";
import { processState } from "../process/process-table.ts";
import type { HandlerComponents } from "../socket/handlers.ts";
import type { MessageKind } from "../socket/messages.ts";
import type { SuccessResponse, SupervisorReport, VolatileReport } from "../socket/protocol.ts";
import type { SupervisorOptions } from "../supervisor-options.ts";
import type { ReportCache } from "./report-cache.ts";

/**
 * The requests that also arrive on an idle host, and do not invalidate the cached report. They affect only
 * the fields that every answer carries anew.
 */
export const CACHE_PRESERVING_KINDS: ReadonlySet<MessageKind> = new Set([
  "extend-lease",
  "keep-pooler",
  "describe-pooler",
  "list-local-access",
]);

export interface ReportSource extends Pick<SupervisorOptions, "hostTime" | "mainThread"> {
  readonly cache: ReportCache;
  /** Creates a report from the files. */
  readonly createReport: (isIdle: boolean) => Promise<SupervisorReport>;
}

/**
 * Answers a request for the supervisor's report (`look`) that has `since`, the revision of the report that
 * the member already has. A report's `stampMs` serves as its revision.
 */
export async function reportChangesSince(
  parts: HandlerComponents,
  source: ReportSource,
  since: number,
): Promise<SuccessResponse<"look">> {
  const { cache, hostTime, mainThread: front } = source;
  // The time is read first, so that everything in the report is at least as new as its stamp.
  const [nowMs, stampMs] = [parts.clock.nowMs(), hostTime.nowMs()];
  const cachedReport = cache.validReport(changeIndicatorsOf(parts, front.disks()), nowMs);
  if (cachedReport === null) {
    const look = await source.createReport(cache.isCalm(nowMs));
    cache.storeIfSettled(look, nowMs);
    return { ok: true, look, revision: look.stampMs };
  }
  parts.watch.recordIfDue();
  const { current: presence } = parts.watch.presence;
  const volatileFields: Omit<VolatileReport, "disks"> = {
    stampMs,
    lease: parts.leases.validLease,
    ...(presence && { presence }),
  };
  if (since !== cachedReport.stampMs)
    return { ok: true, look: { ...cachedReport, ...volatileFields }, revision: cachedReport.stampMs };
  // The supervisor's main thread adds the disks, and the client adds the unchanged fields from its last
  // report.
  return { ok: true, look: volatileFields as SupervisorReport, isUnchanged: true };
}

/**
 * The size of the largest possible WAL segment. With more free space than this, no report has `lacksWalRoom`.
 */
const WAL_SEGMENT_BYTES_MAX = 2 ** 30;

/**
 * Collects the cheap indicators that show `ReportCache` when a report is outdated. The data directory's
 * timestamp changes with each of its entries, as at a promotion or by ALTER SYSTEM. The timestamp of `pg_wal`
 * changes with each history file and with each segment that is removed.
 *
 * @returns null unless a server runs and nothing else is going on.
 */
function changeIndicatorsOf(
  parts: HandlerComponents,
  disks: readonly DiskStatus[],
): readonly unknown[] | null {
  const { postmaster, paths, task, jobs, data, configuration, upgrading, restoring, breakGlass } = parts;
  const { running, place } = postmaster;
  const isIdle = task.work === null && jobs.busyWith === null && upgrading.lent === null;
  const isDataUsable = data.other === null && data.needsClone === null && !configuration.baseFile.needsCheck;
  if (running === null || place === null || !isIdle || !isDataUsable || breakGlass.hasOpenGrant) return null;
  if (postmaster.headway(null) !== null || disks.some(({ freeBytes }) => freeBytes < WAL_SEGMENT_BYTES_MAX))
    return null;
  if (processState(running.pid) !== "running") return null;
  const dataPaths = ["", "pg_wal", "postgresql.conf", "postgresql.auto.conf"].map((name) =>
    join(paths.dataDirectory, name),
  );
  return [
    running.pid,
    detectLostSocket(place)?.cause,
    statFingerprintOf([...dataPaths, paths.configFile, paths.hbaFile, paths.identFile]),
    parts.fencing.current,
    upgrading.report,
    restoring.isUnadopted,
    configuration.startGuard.debiansReach !== undefined,
  ];
}
