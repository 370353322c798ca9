/**
 * Asks the running primary to archive all its WAL, before a restore reads the archive or replaces that
 * primary.
 */

import type { Lsn } from "../base/lsn.ts";
import { err } from "../base/result.ts";
import { laterWal } from "../cluster/backup/archive.ts";
import type { WalEnd } from "../cluster/backup/backup.ts";
import { PREPARE } from "../cluster/backup/calls.ts";
import { historyOf, isOnHistory } from "../cluster/backup/histories.ts";
import { positionOf } from "../cluster/observation.ts";
import { type ClusterSnapshot, statusOf } from "../decision/cluster-snapshot.ts";
import type { Dispatcher } from "./dispatcher.ts";

/** How far the archive reaches, compared with the end of the cluster's WAL. */
export interface ArchiveEnd {
  /** The WAL segment up to which the archive is complete. Null if no member knows of an archived segment. */
  readonly lastWal: string | null;
  /** The LSN at which the cluster's WAL ends. Null if no member has any WAL. */
  readonly endLsn: Lsn | null;
  /** Set if no primary could report the end of its WAL, so that `endLsn` is only a lower bound. */
  readonly isEndUnknown?: true;
  /**
   * A clause that says why the archive may lack WAL before `endLsn`. Null if the archive has all WAL, or if
   * the cluster does not archive.
   */
  readonly lack: string | null;
  /**
   * The end of the WAL segment that the primary has switched away from and archived. Absent if the primary is
   * not known to have archived such a segment.
   */
  readonly closed?: WalEnd;
}

const ARCHIVED_MS_MAX = 15_000;
const POLL_MS = 100;

/**
 * Asks the primary to switch to a new WAL segment, and waits until the old segment is archived. The primary
 * commits a transaction first, because PostgreSQL ends a recovery to a target time only when it reads a later
 * commit. `point` names a restore point to create.
 */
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

/**
 * Returns the last archived WAL segment that any member reports. Standbys repeat the primary's report,
 * because the primary may be lost.
 */
function archivedBy(snapshot: ClusterSnapshot): string | null {
  return snapshot.state.members
    .map(({ id }) => statusOf(snapshot, id)?.archive?.lastWal ?? null)
    .reduce(laterWal, null);
}

/**
 * Returns the highest LSN on the current timeline history that any member reports, or that the cluster state
 * has recorded for a member.
 */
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
