/**
 * The host's own evidence for the test in `known-data.ts`: what the data was when the supervisor saw it last. Data that nobody touched has
 * the same id and everything that was noted, and changes from standby to primary only in an epoch of its own.
 */
import type { ClusterId, Epoch, TimelineId } from "../../base/ids.ts";
import { formatLsn, formatPosition, type Lsn, type Position } from "../../base/lsn.ts";
import type { Ancestor } from "./timelines.ts";

/** In the data directory, so that it is copied and moved with the data. */
export interface Marker {
  readonly clusterId: ClusterId;
  /** As in `FencingState`. Absent: the supervisor has not seen it yet, or is of an older release. */
  readonly dataId?: string;
  /** Why it was other data than the member had, before a start removed the signs of that. Absent: it was not. */
  readonly foundBy?: string;
}

interface DataTrace {
  readonly systemIdentifier: string;
  /** The latest checkpoint. It only moves on. */
  readonly checkpoint: Position;
  /** Where its timeline left its parent: others can have the same number. Null: it has none, or that is not known. */
  readonly beganAt: Lsn | null;
  /** The newest timeline that the data directory has the history of. */
  readonly newestTimeline: TimelineId;
  /** Its server is a primary, or ended as one. */
  readonly isPrimary: boolean;
  /** The id and the start time in `postmaster.pid`, which a crash leaves behind. Absent: there is no such file. */
  readonly server?: string;
}

/** A page of the WAL, and what it holds. Once the next page is written it never changes. */
export interface WalPage {
  readonly lsn: Lsn;
  readonly hash: string;
}

/** The first bytes of a page that is not complete. They hold whole records, and never change either. */
export interface WalTail extends WalPage {
  readonly bytes: number;
}

export interface NotedData extends DataTrace {
  readonly clusterId: ClusterId;
  /** As in `FencingState` at that time: whatever happens to the data in a later epoch is written down there. */
  readonly walEpoch: Epoch;
  /** The newest page that was complete. Null: there was none. */
  readonly page: WalPage | null;
  /** What came after that page. Absent: nothing, or an older release has noted it. */
  readonly tail?: WalTail;
  /** A recovery has written into its tablespaces while it was away. */
  readonly isOverwritten?: true;
  /** The data had the file that `pg_resetwal` removes. Absent: no other member has data to protect, or an older release has noted it. */
  readonly hasSentinel?: true;
}

export interface FoundData extends DataTrace {
  /** The parents of the checkpoint's timeline, oldest first. */
  readonly ancestors: readonly Ancestor[];
  /** Recovery would begin here, so all WAL from here on must be there. */
  readonly redoLsn: Lsn;
  /** It is a base backup that no server has started with (`backup_label`). */
  readonly isBackup: boolean;
  /** Somebody wants it recovered from an archive (`recovery.signal`). guacamole leaves no such file behind. */
  readonly isToRecover: boolean;
  readonly marker: Marker | null;
  /** What stands at the place of the page that was noted, on any timeline. */
  readonly pages: readonly WalPage[];
  /** The same for the tail. Absent: none was noted. */
  readonly tails?: readonly WalPage[];
  /** The file that `pg_resetwal` removes was noted, and is gone. Absent: it is there, or was not noted. */
  readonly lacksSentinel?: true;
}

export interface OtherData {
  /** A clause. */
  readonly why: string;
  /** The signs of it may be gone after a start. Otherwise it ends by itself, once a copy that was under way is complete. */
  readonly isFading: boolean;
}

/**
 * Null: it is the same data as was noted, as far as anybody can tell.
 *
 * @param noted null: nothing was noted, or other data has been put there for a reason since.
 * @param dataId as in `FencingState`.
 */
export function whyOther(noted: NotedData | null, found: FoundData, dataId?: string): OtherData | null {
  const lasting = (why: string) => ({ why, isFading: found.marker === null });
  const fading = (why: string) => ({ why, isFading: true });
  if (found.isToRecover) return lasting("it contains recovery.signal");
  if (found.marker?.foundBy !== undefined) return lasting(found.marker.foundBy);
  if (noted?.isOverwritten === true) return fading("a restore has written into its tablespaces");
  if (noted !== null) {
    const { checkpoint, page, tail } = noted;
    if (!contains(found, noted))
      return lasting(`it lacks WAL up to ${formatPosition(checkpoint)}, which this member had`);
    if (isReset(noted, found)) return lasting("the WAL that this member had is gone, as after pg_resetwal");
    const isSamePrimary = noted.isPrimary && found.newestTimeline === noted.newestTimeline;
    // The control file of a backup is that of the server it was made from.
    if (found.isPrimary && !found.isBackup && !isSamePrimary)
      return fading(`it was promoted without guacamole, on timeline ${found.newestTimeline}`);
    // A backup that somebody has simply started goes on on the same timeline, with other WAL.
    if (page !== null && !found.pages.some(({ hash }) => hash === page.hash)) {
      const at = formatLsn(page.lsn);
      if (found.pages.length > 0) return fading(`its WAL at ${at} is other than this member had`);
      if (found.redoLsn <= page.lsn) return lasting(`it lacks WAL at ${at}, which this member had`);
    }
    const { tails = [] } = found;
    if (tail !== undefined && tails.length > 0 && !tails.some(({ hash }) => hash === tail.hash))
      return fading(`its WAL at ${formatLsn(tail.lsn)} is other than this member had`);
  }
  if (found.marker === null) return fading("it has no guacamole.json");
  const isAnother = dataId !== undefined && (found.marker.dataId ?? dataId) !== dataId;
  // Somebody may build a standby again by hand, with a backup that has all that was noted.
  const isNewerCopy = noted !== null && found.isBackup;
  return isAnother && !isNewerCopy ? lasting("it is another directory than this member had") : null;
}

/**
 * The missing sentinel alone proves nothing: people delete files in `pg_wal`, and a base backup has none. A reset also removes all WAL and
 * moves the checkpoint ahead on its timeline, and `pg_resetwal` refuses to run while the noted server's `postmaster.pid` is there.
 */
function isReset(noted: NotedData, found: FoundData): boolean {
  if (found.lacksSentinel !== true || found.isBackup || found.pages.length > 0) return false;
  const isSameServer = found.server !== undefined && found.server === noted.server;
  const isAhead = found.checkpoint.lsn > noted.checkpoint.lsn && found.newestTimeline <= noted.newestTimeline;
  return isAhead && !isSameServer;
}

function contains(
  { checkpoint, beganAt, ancestors }: FoundData,
  { checkpoint: { timeline, lsn }, beganAt: notedAt }: NotedData,
): boolean {
  if (checkpoint.timeline === timeline)
    return checkpoint.lsn >= lsn && (beganAt === null || notedAt === null || beganAt === notedAt);
  // Somebody may have deleted the history file. Without it only the positions can be compared.
  if (checkpoint.timeline > timeline && ancestors.length === 0) return checkpoint.lsn >= lsn;
  const left = ancestors.find((ancestor) => ancestor.timeline === timeline);
  return left !== undefined && left.endLsn >= lsn;
}
