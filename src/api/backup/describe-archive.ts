import { timelineOfWal } from "../../cluster/backup/archive.ts";
import { restoreCommandOf } from "../../cluster/parameters/parameters.ts";
import { type ClusterSnapshot, statusOf } from "../../decision/cluster-snapshot.ts";
import { toInstant } from "../http/instant.ts";
import type { ClusterDocument } from "../status/cluster-documents.ts";
import type { ArchiveDocument } from "./archive-documents.ts";
import { describeRestorable } from "./describe-restorable.ts";

/** What the primary says of the archive for WAL. Null: there is none, or nothing is known of it. */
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

/** What a failover means for the archive now, in a sentence. Null: there is no archive. */
export function explainArchive(snapshot: ClusterSnapshot): string | null {
  const { reign } = snapshot.state;
  const status = reign === null ? null : statusOf(snapshot, reign.primaryId);
  if (status?.archive === undefined) return null;
  const { waiting = 0 } = status.archive;
  if (waiting === 0) return "The archive has all complete WAL files.";
  const why = status.archiveFailure === undefined ? "" : ", because the archive does not take them";
  return `${waiting} WAL files wait to be archived${why}. If the primary is lost, the next one archives what it has of them.`;
}

/** Another server has archived WAL under names that the cluster uses, or will use (`decision/backup/foreign-timeline.ts`). */
export function describeForeignTimeline(snapshot: ClusterSnapshot): ClusterDocument["warnings"] {
  const { reign, spec } = snapshot.state;
  // For a primary that was replaced without knowing it, the next timeline is the right one.
  if (reign === null || reign.fence !== null || snapshot.raft.leaderId === null) return [];
  const status = statusOf(snapshot, reign.primaryId);
  if (status?.postgres.kind !== "primary") return [];
  const refused = status.archiveFailure?.isStalled === true ? undefined : status.archiveFailure?.wal;
  // Nobody can ask the archive then, so the operator has to look.
  const suspected = restoreCommandOf(spec) === "" && refused?.endsWith(".history") ? refused : undefined;
  const wal = status.archive?.foreignFrom ?? suspected;
  if (wal === undefined) return [];
  const timeline = timelineOfWal(wal);
  if (timeline < status.postgres.timeline) return [];
  const isHistory = wal.endsWith(".history");
  const files = isHistory ? "all files" : `${wal} and all later segments`;
  const move = `move ${files} whose names begin with ${wal.slice(0, 8)} out of the archive.`;
  const warning = (text: string, hint: string) => [{ code: "archive-differs" as const, text, hint }];
  if (timeline > status.postgres.timeline)
    return warning(
      `The archive has timeline ${timeline} of another server, which was promoted beside the primary. A restore or a delayed standby may follow it, and the next primary takes the same number.`,
      `Unless that server's data is to become the cluster's, stop it, and ${move}`,
    );
  if (wal === suspected)
    return warning(
      `The archive refuses the history of timeline ${timeline}. A server that was promoted earlier may have taken the same number.`,
      `If the archive has ${wal} already, ${move} The right ones are then archived.`,
    );
  return warning(
    `The archive has ${wal} with other contents: a server that was promoted earlier took timeline ${timeline} too, or a copy was cut short. Nothing more is archived, and a restore goes wrong there.`,
    `If the archive belongs to this cluster alone, ${move} The right ones are then archived.`,
  );
}
