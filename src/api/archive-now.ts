/** Has the living primary archive all its WAL, before a restore reads the archive or replaces that primary. */
import { laterWal } from "../cluster/archive.ts";
import { type ClusterSnapshot, readSnapshot, statusOf } from "./cluster-snapshot.ts";
import type { ApiPorts } from "./ports.ts";

export interface ArchiveEnd {
  /** The last file that holds the cluster's WAL, by what the members know. Null: they know none. */
  readonly lastWal: string | null;
  /** Why the archive does not have that file yet, as a clause. Null: it has. */
  readonly lack: string | null;
}

const ARCHIVED_MS_MAX = 15_000;
/** Members report the archive a moment after it has taken its first file. */
const REPORTED_MS_MAX = 5_000;
const POLL_MS = 100;

/** The primary commits first: PostgreSQL ends a recovery at a time only when it reads a later commit. */
export async function archiveNow(ports: ApiPorts): Promise<ArchiveEnd> {
  const snapshot = readSnapshot(ports);
  const primaryId = snapshot.state.reign?.primaryId;
  const isLiving = primaryId !== undefined && statusOf(snapshot, primaryId)?.postgres.kind === "primary";
  const closed = isLiving ? await ports.prepare(primaryId, "close-wal") : null;
  if (closed?.ok === false) ports.log.info("restore.wal-not-closed", { why: closed.error });
  const wanted = closed?.ok === true ? closed.value : null;
  const untilMs = ports.clock.nowMs() + (wanted === null ? REPORTED_MS_MAX : ARCHIVED_MS_MAX);
  while (true) {
    const lastWal = archivedBy(readSnapshot(ports));
    if (lastWal !== null && lastWal >= (wanted ?? "")) return { lastWal, lack: null };
    if (ports.clock.nowMs() >= untilMs) {
      const has = lastWal === null ? "is not known to have any file" : `has all up to ${lastWal}`;
      const lack = wanted === null ? null : `the primary's WAL goes up to ${wanted}, and the archive ${has}`;
      return { lastWal: wanted, lack };
    }
    await ports.clock.sleep(POLL_MS);
  }
}

/** Standbys repeat it, since the primary may be lost. */
function archivedBy(snapshot: ClusterSnapshot): string | null {
  return snapshot.state.members
    .map(({ id }) => statusOf(snapshot, id)?.archive?.lastWal ?? null)
    .reduce(laterWal, null);
}
