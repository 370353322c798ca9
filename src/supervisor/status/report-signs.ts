import { join } from "node:path";
import type { DiskStatus } from "../../cluster/observation.ts";
import { stampOf } from "../../disk/file-stamp.ts";
import { lostSocket } from "../lost-socket.ts";
import { processState } from "../process/process-table.ts";
import type { AnsweringParts } from "../socket/handlers.ts";

/** The largest WAL segment: with more room than this, no report says that it lacks any. */
const ROOM_BYTES_MIN = 2 ** 30;

/**
 * What shows cheaply that a report is outdated, for `KeptReport`. The data directory changes with each of its entries, as at a promotion or
 * by ALTER SYSTEM, and `pg_wal` with each history file and each segment that is removed.
 *
 * @returns null unless a server runs, and nothing else goes on.
 */
export function reportSigns(parts: AnsweringParts, disks: readonly DiskStatus[]): readonly unknown[] | null {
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
