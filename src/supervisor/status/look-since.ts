/**
 * Answers an idle member's `look` request cheaply. No file is read while the cached report is valid, and only
 * the fields that have changed are sent.
 */
import { join } from "node:path";
import type { DiskStatus } from "../../cluster/observation.ts";
import { stampOf } from "../../disk/file-stamp.ts";
import { lostSocket } from "../lost-socket.ts";
import { processState } from "../process/process-table.ts";
import type { AnsweringParts } from "../socket/handlers.ts";
import type { MessageKind } from "../socket/messages.ts";
import type { Answered, MovingReport, SupervisorReport } from "../socket/protocol.ts";
import type { SupervisorOptions } from "../supervisor-options.ts";
import type { KeptReport } from "./kept-report.ts";

/**
 * The requests that also arrive on an idle host, and do not invalidate the cached report. They affect only
 * the fields that every answer carries anew.
 */
export const QUIET_KINDS: ReadonlySet<MessageKind> = new Set([
  "extend-lease",
  "keep-pooler",
  "describe-pooler",
  "list-local-access",
]);

export interface Looking extends Pick<SupervisorOptions, "hostTime" | "front"> {
  readonly kept: KeptReport;
  /** Creates a report from the files. */
  readonly look: (isCalm: boolean) => Promise<SupervisorReport>;
}

/**
 * Answers a `look` request that has `since`, the revision of the report that the member already has. A
 * report's revision is its `stampMs`.
 */
export async function lookSince(
  parts: AnsweringParts,
  looking: Looking,
  since: number,
): Promise<Answered<"look">> {
  const { kept, hostTime, front } = looking;
  // The time is read first, so that everything in the report is at least as new as its stamp.
  const [nowMs, stampMs] = [parts.clock.nowMs(), hostTime.nowMs()];
  const found = kept.find(reportSigns(parts, front.disks()), nowMs);
  if (found?.stampMs === undefined) {
    const look = await looking.look(kept.isCalm(nowMs));
    kept.keep(look, nowMs);
    return { ok: true, look, revision: look.stampMs ?? 0 };
  }
  parts.watch.glance();
  const { current: presence } = parts.watch.presence;
  const moving: MovingReport = { stampMs, lease: parts.leases.held, ...(presence && { presence }) };
  if (since !== found.stampMs) return { ok: true, look: { ...found, ...moving }, revision: found.stampMs };
  // The supervisor's main thread adds the disks, and the client adds the unchanged fields from its last
  // report.
  return { ok: true, look: moving as SupervisorReport, isUnchanged: true };
}

/**
 * The size of the largest possible WAL segment. With more free space than this, no report has `lacksWalRoom`.
 */
const ROOM_BYTES_MIN = 2 ** 30;

/**
 * Collects the cheap indicators that show `KeptReport` when a report is outdated. The data directory's
 * timestamp changes with each of its entries, as at a promotion or by ALTER SYSTEM. The timestamp of `pg_wal`
 * changes with each history file and with each segment that is removed.
 *
 * @returns null unless a server runs and nothing else is going on.
 */
function reportSigns(parts: AnsweringParts, disks: readonly DiskStatus[]): readonly unknown[] | null {
  const { postmaster, paths, task, jobs, data, configuration, upgrading, restoring, breakGlass } = parts;
  const { running, place } = postmaster;
  const isIdle = task.work === null && jobs.busy === null && upgrading.lent === null;
  const isSound = data.other === null && data.needsClone === null && !configuration.base.needsLook;
  if (running === null || place === null || !isIdle || !isSound || breakGlass.isHolding) return null;
  if (postmaster.headway(null) !== null || disks.some(({ freeBytes }) => freeBytes < ROOM_BYTES_MIN))
    return null;
  if (processState(running.pid) !== "running") return null;
  const inData = ["", "pg_wal", "postgresql.conf", "postgresql.auto.conf"].map((name) =>
    join(paths.dataDirectory, name),
  );
  return [
    running.pid,
    lostSocket(place)?.cause,
    stampOf([...inData, paths.configFile, paths.hbaFile, paths.identFile]),
    parts.fencing.current,
    upgrading.report,
    restoring.isUnadopted,
    configuration.guard.debiansReach !== undefined,
  ];
}
