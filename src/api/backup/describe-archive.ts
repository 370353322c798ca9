import { formatDuration } from "../../base/duration.ts";
import { timelineOfWal } from "../../cluster/backup/archive.ts";
import { restoreCommandOf } from "../../cluster/parameters/parameters.ts";
import { type ClusterSnapshot, statusOf } from "../../decision/cluster-snapshot.ts";
import { toInstant } from "../http/instant.ts";
import type { ClusterDocument } from "../status/cluster-documents.ts";
import type { ArchiveDocument } from "./archive-documents.ts";
import { describeRestorable } from "./describe-restorable.ts";

/**
 * Describes the WAL archive as the primary reports it. Returns null if there is no archive, or nothing is
 * known about it.
 */
export function describeArchive(snapshot: ClusterSnapshot): ArchiveDocument | null {
  const { reign } = snapshot.state;
  const archive = reign === null ? undefined : statusOf(snapshot, reign.primaryId)?.archive;
  if (archive === undefined) return null;
  const { lastWal, lastTakenAt = null, waiting = 0 } = archive;
  return {
    lastWal,
    archivedAt: lastTakenAt === null ? null : toInstant(lastTakenAt * 1_000),
    waitingFiles: waiting,
    ...describeRestorable(snapshot),
  };
}

/**
 * Explains in a sentence what a failover at this moment would mean for the archive. Returns null if there is
 * no archive.
 */
export function explainArchive(snapshot: ClusterSnapshot): string | null {
  const { reign } = snapshot.state;
  const status = reign === null ? null : statusOf(snapshot, reign.primaryId);
  if (status?.archive === undefined) return null;
  const { waiting = 0 } = status.archive;
  if (waiting === 0) return "The archive has all complete WAL files.";
  const why = status.archiveFailure === undefined ? "" : ", because archiving is failing";
  return `${waiting} WAL files are waiting to be archived${why}. If the primary fails, the new primary archives those that it has received.`;
}

/** Warns if the archive accepts WAL too slowly. An archive that fails has a warning of its own. */
export function describeArchiveBacklog(snapshot: ClusterSnapshot): ClusterDocument["warnings"] {
  const { reign } = snapshot.state;
  const status = reign === null ? null : statusOf(snapshot, reign.primaryId);
  const { behindMinutes, waiting } = status?.archive ?? {};
  if (behindMinutes === undefined || status?.archiveFailure !== undefined) return [];
  const text = `The archive works, but has fallen behind: ${waiting} WAL files are waiting, the oldest for ${formatDuration(behindMinutes * 60_000)}. Their commits cannot be restored from a backup yet, and they fill the primary's disk.`;
  const hint =
    "Check the speed of the archive's storage. With pgBackRest, set archive-async=y and compress-type=lz4, and raise process-max.";
  return [{ code: "archive-behind", text, hint }];
}

/**
 * Warns if another server has archived WAL under names that the cluster uses or will use
 * (`decision/backup/foreign-timeline.ts`).
 */
export function describeForeignTimeline(snapshot: ClusterSnapshot): ClusterDocument["warnings"] {
  const { reign, spec } = snapshot.state;
  // The primary may have been replaced without knowing it. The next timeline in the archive is then the
  // legitimate one.
  if (reign === null || reign.fence !== null || snapshot.raft.leaderId === null) return [];
  const status = statusOf(snapshot, reign.primaryId);
  if (status?.postgres.kind !== "primary") return [];
  const refusedWal = status.archiveFailure?.isStalled === true ? undefined : status.archiveFailure?.wal;
  // Without `restore_command` the archive cannot be checked, so a refused history file is only a suspicion
  // that the operator must verify.
  const suspectedWal =
    restoreCommandOf(spec) === "" && refusedWal?.endsWith(".history") ? refusedWal : undefined;
  const wal = status.archive?.foreignFrom ?? suspectedWal;
  if (wal === undefined) return [];
  const timeline = timelineOfWal(wal);
  if (timeline < status.postgres.timeline) return [];
  const isHistory = wal.endsWith(".history");
  const files = isHistory ? "all files" : `${wal} and all later segments`;
  const moveAdvice = `move ${files} whose names begin with ${wal.slice(0, 8)} out of the archive, and keep them.`;
  const warning = (text: string, hint: string) => [{ code: "archive-differs" as const, text, hint }];
  if (timeline > status.postgres.timeline)
    return warning(
      `The archive contains timeline ${timeline} from another server, which was promoted while the primary was running. A restore or a delayed standby may follow that timeline, and the next primary will use the same timeline number.`,
      `Unless you want to keep that server's data instead of the cluster's, stop it, and ${moveAdvice}`,
    );
  if (wal === suspectedWal)
    return warning(
      `The history file of timeline ${timeline} cannot be archived. A server that was promoted earlier may have used the same timeline number.`,
      `Read the error in PostgreSQL's log first. Only if the archive has ${wal} already, ${moveAdvice} The primary then archives its own files.`,
    );
  return warning(
    `Archiving is stuck, because the archive already has a different file named ${wal}. A server that was promoted earlier also used timeline ${timeline}, or the file is incomplete. A restore cannot replay correctly past that file.`,
    `If the archive belongs to this cluster alone, ${moveAdvice} The primary then archives its own files.`,
  );
}
