/**
 * Asks the running primary to archive all its WAL, before a restore reads the archive or replaces that
 * primary.
 */

import type { Lsn } from "../base/lsn.ts";
import { err } from "../base/result.ts";
import { laterWal } from "../cluster/backup/archive.ts";
import type { WalEnd } from "../cluster/backup/backup.ts";
import { PREPARE_WAL } from "../cluster/backup/calls.ts";
import { historyOf, isOnHistory } from "../cluster/backup/histories.ts";
import { positionOf } from "../cluster/observation.ts";
import { type ClusterSnapshot, statusOf } from "../decision/cluster-snapshot.ts";
import type { JobLaunchPorts } from "./dispatcher.ts";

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
  readonly whyIncomplete: string | null;
  /**
   * The end of the WAL segment that the primary has switched away from and archived. Absent if the primary is
   * not known to have archived such a segment.
   */
  readonly closed?: WalEnd;
}

const ARCHIVE_WAIT_MS_MAX = 15_000;
const POLL_MS = 100;

/**
 * Asks the primary to switch to a new WAL segment, and waits until the old segment is archived. The primary
 * commits a transaction first, because PostgreSQL ends a recovery to a target time only when it reads a later
 * commit. `point` names a restore point to create.
 */
export async function archiveNow(
  ports: JobLaunchPorts,
  {
    waitMs = ARCHIVE_WAIT_MS_MAX,
    ...restorePoint
  }: { readonly point?: string; readonly waitMs?: number } = {},
): Promise<ArchiveEnd> {
  const before = ports.snapshot();
  const primaryId = before.state.reign?.primaryId;
  const isPrimaryRunning =
    primaryId !== undefined && statusOf(before, primaryId)?.postgres.kind === "primary";
  const walSwitch = isPrimaryRunning
    ? await ports.ask(primaryId, PREPARE_WAL, { what: "close-wal", ...restorePoint })
    : err("no primary is running");
  const reportedEnd = { lastWal: lastArchivedWalOf(before), endLsn: highestMemberLsnOf(before) };
  if (!walSwitch.ok)
    return {
      ...reportedEnd,
      whyIncomplete: `no primary could be asked to archive its WAL (${walSwitch.error})`,
      isEndUnknown: true,
    };
  if (walSwitch.value === null) return { ...reportedEnd, whyIncomplete: null };
  const { wal, lsn: endLsn } = walSwitch.value;
  const untilMs = ports.clock.nowMs() + waitMs;
  while (true) {
    const lastWal = lastArchivedWalOf(ports.snapshot());
    if (lastWal !== null && lastWal >= wal)
      return { lastWal, endLsn, whyIncomplete: null, closed: walSwitch.value };
    if (ports.clock.nowMs() >= untilMs) {
      const archiveExtent =
        lastWal === null ? "is not known to have any WAL file" : `has all files up to ${lastWal}`;
      return {
        lastWal,
        endLsn,
        whyIncomplete: `the primary's WAL goes up to ${wal}, and the archive ${archiveExtent}`,
      };
    }
    await ports.clock.sleep(POLL_MS);
  }
}

/**
 * Returns the last archived WAL segment that any member reports. Standbys repeat the primary's report,
 * because the primary may be lost.
 */
function lastArchivedWalOf(snapshot: ClusterSnapshot): string | null {
  return snapshot.state.members
    .map(({ id }) => statusOf(snapshot, id)?.archive?.lastWal ?? null)
    .reduce(laterWal, null);
}

/**
 * Returns the highest LSN on the current timeline history that any member reports, or that the cluster state
 * has recorded for a member.
 */
function highestMemberLsnOf(snapshot: ClusterSnapshot): Lsn | null {
  const { reign, members } = snapshot.state;
  const history = reign === null ? null : historyOf(reign);
  const positions = members
    .flatMap(({ id, noted }) => {
      const { postgres, isRestored, reach } = statusOf(snapshot, id) ?? {};
      const reportedPosition =
        postgres === undefined || isRestored === true ? null : (positionOf(postgres) ?? reach);
      return [reportedPosition ?? [], noted?.position ?? []].flat();
    })
    .flatMap((each) => (history !== null && isOnHistory(each, history) ? [each.lsn] : []));
  return positions.length === 0 ? null : (Math.max(...positions) as Lsn);
}
