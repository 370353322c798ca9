/** Says which of the listed backups are not of this cluster's data, for the command line and the console. */
import type { BackupsDocument } from "./backup-documents.ts";

type BackupDocument = BackupsDocument["backups"][number];

const OTHER_MAJOR_NOTE =
  "Backups of another major version cannot be restored into this cluster, and the retention does not remove them. Remove them and their WAL when you no longer need them.";
const OTHER_CLUSTER_NOTE =
  "Backups of another cluster hold none of this cluster's data. Restores skip them, and the retention does not remove them.";

/** Renders a backup's type, with a mark if it is not of this cluster's present data. */
export function renderBackupType({
  type = "full",
  isOfOtherMajor,
  isOfOtherCluster,
}: BackupDocument): string {
  if (isOfOtherCluster === true) return `${type}, other cluster`;
  return isOfOtherMajor === true ? `${type}, other major` : type;
}

/** Returns a note for each of the marks that occur in the list. */
export function explainBackupMarks(backups: readonly BackupDocument[]): readonly string[] {
  return [
    ...(backups.some(({ isOfOtherMajor }) => isOfOtherMajor) ? [OTHER_MAJOR_NOTE] : []),
    ...(backups.some(({ isOfOtherCluster }) => isOfOtherCluster) ? [OTHER_CLUSTER_NOTE] : []),
  ];
}
