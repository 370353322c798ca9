/** Has the living primary archive all its WAL, before a restore reads the archive or replaces that primary. */

import type { Lsn } from "../base/lsn.ts";
import { err } from "../base/result.ts";
import { laterWal } from "../cluster/backup/archive.ts";
import type { WalEnd } from "../cluster/backup/backup.ts";
import { PREPARE } from "../cluster/backup/calls.ts";
import { historyOf, isOnHistory } from "../cluster/backup/histories.ts";
import { positionOf } from "../cluster/observation.ts";
import { type ClusterSnapshot, statusOf } from "../decision/cluster-snapshot.ts";
import type { Dispatcher } from "./dispatcher.ts";

export interface ArchiveEnd {
  /** The archive has all WAL up to this file. Null: no member knows one. */
  readonly lastWal: string | null;
  /** Where the cluster's WAL ends. Null: no member has any. */
  readonly endLsn: Lsn | null;
  /** `endLsn` is only the least that there is. */
  readonly isEndUnknown?: true;
  /** Why the archive may not have all of that, as a clause. Null: it has, or the cluster does not archive. */
  readonly lack: string | null;
  /** What the primary has closed and archived. Absent: nothing. */
  readonly closed?: WalEnd;
}

const ARCHIVED_MS_MAX = 15_000;
const POLL_MS = 100;

/** The primary commits first: PostgreSQL ends a recovery at a time only when it reads a later commit. `point` names a restore point to make. */
export async function archiveNow(
  ports: Dispatcher,
  { waitMs = ARCHIVED_MS_MAX, ...named }: { readonly point?: string; readonly waitMs?: number } = {},
): Promise<ArchiveEnd> {
  const before = ports.snapshot();
  const primaryId = before.state.reign?.primaryId;
  const isLiving = primaryId !== undefined && statusOf(before, primaryId)?.postgres.kind === "primary";
  const closed = isLiving
    ? await ports.ask(primaryId, PREPARE, { what: "close-wal", ...named })
    : err("no primary is running");
  const known = { lastWal: archivedBy(before), endLsn: heldByMembers(before) };
  if (!closed.ok)
    return {
      ...known,
      lack: `no primary could be asked to archive its WAL (${closed.error})`,
      isEndUnknown: true,
    };
  if (closed.value === null) return { ...known, lack: null };
  const { wal, lsn: endLsn } = closed.value;
  const untilMs = ports.clock.nowMs() + waitMs;
  while (true) {
    const lastWal = archivedBy(ports.snapshot());
    if (lastWal !== null && lastWal >= wal) return { lastWal, endLsn, lack: null, closed: closed.value };
    if (ports.clock.nowMs() >= untilMs) {
      const has = lastWal === null ? "is not known to have any WAL file" : `has all files up to ${lastWal}`;
      return { lastWal, endLsn, lack: `the primary's WAL goes up to ${wal}, and the archive ${has}` };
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

/** The furthest position of the present history that a member has, or was noted to have. */
function heldByMembers(snapshot: ClusterSnapshot): Lsn | null {
  const { reign, members } = snapshot.state;
  const history = reign === null ? null : historyOf(reign);
  const positions = members
    .flatMap(({ id, noted }) => {
      const { postgres, isRestored, reach } = statusOf(snapshot, id) ?? {};
      const own = postgres === undefined || isRestored === true ? null : (positionOf(postgres) ?? reach);
      return [own ?? [], noted?.position ?? []].flat();
    })
    .flatMap((each) => (history !== null && isOnHistory(each, history) ? [each.lsn] : []));
  return positions.length === 0 ? null : (Math.max(...positions) as Lsn);
}
