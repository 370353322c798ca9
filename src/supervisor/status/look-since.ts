/** The look at rest: it reads no file while the last report holds, and sends only what is new. */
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

/** These come at rest, and change nothing in a report but what is new in each. */
export const QUIET_KINDS: ReadonlySet<MessageKind> = new Set([
  "extend-lease",
  "keep-pooler",
  "describe-pooler",
  "list-local-access",
]);

export interface Looking extends Pick<SupervisorOptions, "hostTime" | "front"> {
  readonly kept: KeptReport;
  /** Makes a report from the files. */
  readonly look: (isCalm: boolean) => Promise<SupervisorReport>;
}

/** Answers a look with `since`. The revision of a report is its stamp. */
export async function lookSince(
  parts: AnsweringParts,
  looking: Looking,
  since: number,
): Promise<Answered<"look">> {
  const { kept, hostTime, front } = looking;
  // First: all that the report says is at least as new as its stamp.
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
  // The front adds the disks, and the client the rest.
  return { ok: true, look: moving as SupervisorReport, isUnchanged: true };
}

/** The largest WAL segment: with more room than this, no report says that it lacks any. */
const ROOM_BYTES_MIN = 2 ** 30;

/**
 * What shows cheaply that a report is outdated, for `KeptReport`. The data directory changes with each of its entries, as at a promotion or
 * by ALTER SYSTEM, and `pg_wal` with each history file and each segment that is removed.
 *
 * @returns null unless a server runs, and nothing else goes on.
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
