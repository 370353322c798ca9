/**
 * Detects on the host that a data directory is not the one that the member had. This is the local evidence
 * for the check in `known-data.ts`.
 *
 * The supervisor records what the data was when it last saw it, and compares that record with what it finds
 * later. Data that nobody has tampered with has the same id, has all WAL that was recorded, and changes from
 * standby to primary only in a new epoch.
 */
import type { ClusterId, Epoch, TimelineId } from "../../base/ids.ts";
import { formatLsn, formatPosition, type Lsn, type Position } from "../../base/lsn.ts";
import { COPIED_WHILE_RUNNING } from "../members/data-copy.ts";
import type { Ancestor } from "../safety/timelines.ts";

/**
 * The contents of the marker file `guacamole.json`. The file is in the data directory, so that it is copied
 * and moved with the data.
 */
export interface DataMarkerFile {
  readonly clusterId: ClusterId;
  /**
   * The data directory's random id, which `FencingState` has too. Absent if the supervisor has not seen the
   * directory yet, and in a file that was stored without it.
   */
  readonly dataId?: string;
  /**
   * Why this directory was found not to be the member's data. The reason is stored here before a start
   * removes the evidence. Absent if there was no such finding.
   */
  readonly foundBy?: string;
}

/** The facts about a data directory that are both recorded and read again for the comparison. */
interface DataFacts {
  readonly systemIdentifier: string;
  /** The position of the latest checkpoint, which only ever advances. */
  readonly checkpoint: Position;
  /**
   * The LSN at which the checkpoint's timeline branched off its parent. It distinguishes timelines with the
   * same number. Null if the timeline has no parent, or the LSN is unknown.
   */
  readonly beganAt: Lsn | null;
  /** The newest timeline whose history file is in the data directory. */
  readonly newestTimeline: TimelineId;
  /** Whether the server is a primary, or was one when it stopped. */
  readonly isPrimary: boolean;
  /**
   * The process id and the start time in `postmaster.pid`, which remains after a crash. Absent if there is no
   * such file.
   */
  readonly server?: string;
}

/**
 * The position of a WAL page, and a hash of its contents. A page never changes once the next page is written.
 */
export interface WalPage {
  readonly lsn: Lsn;
  readonly hash: string;
}

/**
 * The first `bytes` bytes of an incomplete WAL page. They hold complete records, so they never change either.
 */
export interface WalTail extends WalPage {
  readonly bytes: number;
}

/** The supervisor's record of the data directory, as it last saw it. */
export interface RecordedData extends DataFacts {
  readonly clusterId: ClusterId;
  /**
   * The `walEpoch` of the fencing state when this record was made. The record applies only in that epoch: the
   * fencing state covers whatever happens to the data in a later one.
   */
  readonly walEpoch: Epoch;
  /** The newest complete WAL page. Null if there was none. */
  readonly page: WalPage | null;
  /**
   * The complete records that followed `page`. Absent if there were none, and in a record that was stored
   * without it.
   */
  readonly tail?: WalTail;
  /** Set if a restore has written into this data's tablespaces while the data directory was away. */
  readonly isOverwritten?: true;
  /**
   * Set if the data had the sentinel file, which `pg_resetwal` removes. Absent if no other member has data to
   * protect, and in a record that was stored without it.
   */
  readonly hasSentinel?: true;
  /**
   * The `server` that last ran on the data, if it has shut down cleanly. Absent while it runs, after a crash,
   * and in a record that was stored without it.
   */
  readonly stoppedServer?: string;
}

/** What the data directory contains now, for the comparison with `RecordedData`. */
export interface FoundData extends DataFacts {
  /** The parents of the checkpoint's timeline, oldest first. */
  readonly ancestors: readonly Ancestor[];
  /** The checkpoint's redo LSN. Recovery would start there, so all WAL from that LSN on must be present. */
  readonly redoLsn: Lsn;
  /** Whether the directory is a base backup on which no server has started yet (`backup_label`). */
  readonly isBackup: boolean;
  /**
   * Whether the directory has `recovery.signal`, so that somebody wants it recovered from an archive.
   * guacamole never leaves that file behind.
   */
  readonly isToRecover: boolean;
  readonly marker: DataMarkerFile | null;
  /** The WAL pages that are now at the position of the recorded page, on any timeline. */
  readonly pages: readonly WalPage[];
  /**
   * The WAL bytes that are now at the position of the recorded tail, on any timeline. Absent if no tail was
   * recorded.
   */
  readonly tails?: readonly WalPage[];
  /**
   * Set if the sentinel file, which `pg_resetwal` removes, was recorded and is gone. Absent if the file is
   * there, or was not recorded.
   */
  readonly lacksSentinel?: true;
  /** Set if the control file is that of a clean shutdown. */
  readonly isShutDown?: true;
}

/** The finding that a data directory is not the data that the member had. */
export interface DataMismatch {
  /** The reason as a clause, in which "it" is the data. */
  readonly why: string;
  /**
   * Whether a start may remove the evidence, so that the reason must be saved in the marker file. Otherwise
   * the finding lapses by itself, for example once a copy that was in progress is complete.
   */
  readonly isFading: boolean;
}

/**
 * Returns why the data that was found is not the data that was recorded, or null if nothing shows a
 * difference.
 *
 * @param recorded null if nothing was recorded, or if the data has been replaced on purpose since.
 * @param dataId the directory's id according to the fencing state.
 */
export function findDataMismatch(
  recorded: RecordedData | null,
  found: FoundData,
  dataId?: string,
): DataMismatch | null {
  const mismatch = (why: string) => ({ why, isFading: found.marker === null });
  const erasableMismatch = (why: string) => ({ why, isFading: true });
  if (found.isToRecover) return mismatch("it contains recovery.signal");
  if (found.marker?.foundBy !== undefined) return mismatch(found.marker.foundBy);
  if (recorded?.isOverwritten === true) return erasableMismatch("a restore has written into its tablespaces");
  const differences = recorded === null ? [] : [...differencesFrom(recorded, found)];
  const [first] = differences;
  // A copy of a running server may lack rows that no WAL brings back, so its reason names that in any case.
  if (recorded !== null && wasCopiedWhileRunning(recorded, found))
    return erasableMismatch(
      first === undefined ? COPIED_WHILE_RUNNING : `${COPIED_WHILE_RUNNING}, and ${first.why}`,
    );
  // A difference that can lapse must not hide one whose evidence a start removes, or both would be gone.
  if (first !== undefined)
    return differences.some(({ isFading }) => isFading) ? erasableMismatch(first.why) : mismatch(first.why);
  if (found.marker === null) return erasableMismatch("it has no guacamole.json");
  const hasOtherId = dataId !== undefined && (found.marker.dataId ?? dataId) !== dataId;
  // Somebody may rebuild a standby by hand, so a base backup with another id is accepted if it has everything
  // that was recorded.
  const isNewerCopy = recorded !== null && found.isBackup;
  return hasOtherId && !isNewerCopy ? mismatch("it is another directory than this member had") : null;
}

/** Yields each way in which the data that was found differs from its record, the most telling one first. */
function* differencesFrom(recorded: RecordedData, found: FoundData): Generator<DataMismatch> {
  const { checkpoint, page, tail } = recorded;
  if (!includesCheckpoint(found, recorded))
    yield { why: `it lacks WAL up to ${formatPosition(checkpoint)}, which this member had`, isFading: false };
  if (wasWalReset(recorded, found))
    yield { why: "the WAL that this member had is gone, as after pg_resetwal", isFading: false };
  const isSamePrimary = recorded.isPrimary && found.newestTimeline === recorded.newestTimeline;
  // A base backup is exempt, because its control file is that of the server from which it was taken.
  if (found.isPrimary && !found.isBackup && !isSamePrimary)
    yield { why: `it was promoted without guacamole, on timeline ${found.newestTimeline}`, isFading: true };
  // A backup that somebody has simply started continues on the same timeline but writes different WAL, so
  // the contents of the page are compared.
  if (page !== null && !found.pages.some(({ hash }) => hash === page.hash)) {
    const pageLsn = formatLsn(page.lsn);
    if (found.pages.length > 0)
      yield { why: `its WAL at ${pageLsn} is other than this member had`, isFading: true };
    else if (found.redoLsn <= page.lsn)
      yield { why: `it lacks WAL at ${pageLsn}, which this member had`, isFading: false };
  }
  const { tails = [] } = found;
  if (tail !== undefined && tails.length > 0 && !tails.some(({ hash }) => hash === tail.hash))
    yield { why: `its WAL at ${formatLsn(tail.lsn)} is other than this member had`, isFading: true };
}

/**
 * Checks whether `pg_resetwal` has run on the data. A missing sentinel file alone proves nothing, because
 * people delete files in `pg_wal`, and a base backup has no sentinel. A reset also removes all WAL and moves
 * the checkpoint ahead on the same timeline. And `pg_resetwal` refuses to run while the recorded server's
 * `postmaster.pid` is there.
 */
function wasWalReset(recorded: RecordedData, found: FoundData): boolean {
  if (found.lacksSentinel !== true || found.isBackup || found.pages.length > 0) return false;
  const isSameServer = found.server !== undefined && found.server === recorded.server;
  const isAhead =
    found.checkpoint.lsn > recorded.checkpoint.lsn && found.newestTimeline <= recorded.newestTimeline;
  return isAhead && !isSameServer;
}

/**
 * Returns the server that has left this data with a clean shutdown, or undefined if none is known to have.
 * @param recorded the record that the data has just been found to match.
 */
export function stoppedServerOf(recorded: RecordedData | null, found: FoundData): string | undefined {
  const hasExited = found.isShutDown === true && found.server === undefined;
  return hasExited ? (recorded?.server ?? recorded?.stoppedServer) : undefined;
}

/**
 * Checks whether the data shows a server as running that is known to have shut down cleanly since. The
 * control file decides, because people leave `postmaster.pid` out of a copy, and a second pass of `rsync` without
 * `--delete` leaves it behind. Only the `postmaster.pid` of a later server shows that the data has run since.
 */
function wasCopiedWhileRunning({ stoppedServer }: RecordedData, found: FoundData): boolean {
  if (stoppedServer === undefined || found.isShutDown === true || found.isBackup) return false;
  const { server = stoppedServer } = found;
  const startTimeOf = (identity: string) => Number(identity.split(" ")[1]);
  return server === stoppedServer || startTimeOf(server) < startTimeOf(stoppedServer);
}

/** Checks whether the history of the data that was found includes the recorded checkpoint. */
function includesCheckpoint(
  { checkpoint, beganAt, ancestors }: FoundData,
  { checkpoint: { timeline, lsn }, beganAt: recordedBeganAt }: RecordedData,
): boolean {
  if (checkpoint.timeline === timeline)
    return (
      checkpoint.lsn >= lsn && (beganAt === null || recordedBeganAt === null || beganAt === recordedBeganAt)
    );
  // Somebody may have deleted the timeline history file. Without that file only the LSNs can be compared.
  if (checkpoint.timeline > timeline && ancestors.length === 0) return checkpoint.lsn >= lsn;
  const recordedTimeline = ancestors.find((ancestor) => ancestor.timeline === timeline);
  return recordedTimeline !== undefined && recordedTimeline.endLsn >= lsn;
}
