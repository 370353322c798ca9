/**
 * Brings the copy of a backup up to date, first with WAL from the archive, and then by streaming the rest
 * from the primary.
 *
 * The names of the WAL files follow from the primary's timeline history. Each file is checked, and only a few
 * at a time are put into the inbox of a `CatchUpStandby`. So that server never replays diverged WAL, and a
 * week of WAL needs no more disk space than an hour. The copy is complete when it has replayed WAL streamed
 * from the primary, because that stream can only continue the primary's history.
 */
import { chmodSync, existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { Clock } from "../../base/clock.ts";
import type { TimelineId } from "../../base/ids.ts";
import { type Lsn, parseLsn } from "../../base/lsn.ts";
import { historyFileName } from "../../cluster/backup/archive.ts";
import type { BackupToClone } from "../../cluster/replication/backup-clone.ts";
import { segmentsBetween, whyFetchedSegmentIsInvalid } from "../../postgres/backup/archived-wal.ts";
import { fetchFromArchive } from "../../postgres/backup/fetch-from-archive.ts";
import { withAbsolutePath } from "../../postgres/backup/recover-backup.ts";
import { withReplaySpool } from "../../postgres/backup/replay-spool.ts";
import type { ReplicationConnection } from "../../postgres/conninfo.ts";
import { type ControlData, walSizesOf } from "../../postgres/control-data.ts";
import { writeDataFile } from "../../postgres/data-files.ts";
import { fetchTimelineHistory, type PrimaryFacts } from "../../postgres/replication/ask-primary.ts";
import type { CopyProgress } from "../../postgres/replication/clone.ts";
import {
  CatchUpStandby,
  type CatchUpStandbyOptions,
  WAL_INBOX_DIRECTORY,
} from "../../postgres/replication/sealed-standby.ts";
import { readTimelineFingerprint } from "../../postgres/wal/timeline-fingerprint.ts";
import { isPlaceholderHistory, parseTimelineHistory } from "../../postgres/wal/timeline-history.ts";
import { readBackupStartLsn } from "../../postgres/wal/wal-range.ts";
import { parseWalSegment, type WalSegment } from "../../postgres/wal/wal-segments.ts";

export interface CatchUpRun {
  readonly binDirectory: string;
  /**
   * The copy's data directory. Its `pg_wal` must be empty, because the WAL in the backup may continue past
   * the point where the primary's history diverged.
   */
  readonly dataDirectory: string;
  readonly workDirectory: string;
  readonly backup: BackupToClone;
  readonly control: ControlData;
  readonly primary: ReplicationConnection;
  readonly askPrimary: () => Promise<PrimaryFacts>;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly onProgress: (doing: string, progress: CopyProgress | null) => void;
}

/**
 * The directory into which WAL files are fetched, and where they are checked before they move to the inbox.
 */
const UNCHECKED_DIRECTORY = "pg_wal/guacamole-unchecked";
const REPLAYING_PHASE = "replaying the archive";
const INBOX_FILES_MAX = 8;
/**
 * Replay is treated as stuck when the server has requested the same missing segment more often than this
 * limit.
 */
const MISSING_SEGMENT_REQUESTS_MAX = 50;
const STREAM_MISSING_SEGMENT_REQUESTS_MAX = 10;
const ARCHIVE_THEN_STREAM_ROUNDS_MAX = 10;
const POLL_MS = 20;
const FETCHES_MAX = 3;
const FETCH_RETRY_MS = 1_000;

/**
 * Replays WAL on the copy until it has caught up with the primary.
 * @throws {Error} with the reason if the copy cannot catch up.
 */
export async function catchUp(run: CatchUpRun): Promise<void> {
  const { dataDirectory } = run;
  const walDirectories = [WAL_INBOX_DIRECTORY, UNCHECKED_DIRECTORY].map((each) => join(dataDirectory, each));
  for (const directory of walDirectories) mkdirSync(directory, { mode: 0o700 });
  run.onProgress(REPLAYING_PHASE, null);
  await fetchHistoryFiles(run);
  // A WAL record that creates a tablespace contains its path, and the member's present data may be at that
  // path. With `pg_tblspc` read-only, replay cannot create the link, and stops before it writes there.
  const tablespaceLinks = join(dataDirectory, "pg_tblspc");
  chmodSync(tablespaceLinks, 0o500);
  try {
    await withReplaySpool(dataDirectory, () => replay(run, readLabel(dataDirectory)));
  } finally {
    chmodSync(tablespaceLinks, 0o700);
  }
  for (const directory of walDirectories) rmSync(directory, { recursive: true });
}

/**
 * Replays the archive and then streams from the primary, in several rounds if streaming gets stuck. The
 * primary may remove a segment after the archive was asked for it, and cannot send all WAL of its earlier
 * timelines. In both cases the next round asks the archive again.
 */
async function replay(run: CatchUpRun, label: BackupLabel): Promise<void> {
  let nextLsn = label.fromLsn;
  for (let round = 1; ; round += 1) {
    const endLsn = await replayArchive(run, label, nextLsn);
    const stuck = await streamRemainingWal(run);
    if (stuck === null) return;
    if (round === ARCHIVE_THEN_STREAM_ROUNDS_MAX)
      throw new Error(`its WAL replay is stuck: ${stuck.problem}`);
    const missingSegment = parseWalSegment(stuck.missingSegment ?? "", run.control.walSegmentBytes);
    // While `backup_label` exists, the missing segment does not show where to continue. At its first start
    // the server requests the checkpoint record first, and then the WAL before it.
    const hasReplayStarted = !existsSync(join(run.dataDirectory, "backup_label"));
    nextLsn = hasReplayStarted && missingSegment !== null ? missingSegment.startLsn : endLsn;
  }
}

/**
 * Fetches the timeline history files from the primary into the copy's `pg_wal`. If the archive has a
 * different history under the same file name, the archive's WAL of that timeline comes from another server,
 * and the catch-up fails.
 */
async function fetchHistoryFiles(run: CatchUpRun): Promise<void> {
  const { binDirectory, dataDirectory, backup, control, primary, signal } = run;
  const timelines: readonly TimelineId[] = [
    ...backup.ancestors.map((each) => each.timeline),
    backup.timeline,
  ];
  for (const [index, timeline] of timelines.entries()) {
    if (index === 0 || timeline < control.checkpointTimeline) continue;
    const name = historyFileName(timeline);
    const isExpected = (text: string) =>
      Bun.deepEquals(parseTimelineHistory(text), backup.ancestors.slice(0, index));
    const archivedFile = await fetchFile(run, name);
    if (
      archivedFile !== null &&
      !isPlaceholderHistory(archivedFile) &&
      !isExpected(readFileSync(archivedFile, "utf8"))
    )
      throw new Error(`the archive contains timeline ${timeline} from another server`);
    const answer = await fetchTimelineHistory(binDirectory, primary, timeline, signal);
    if (answer.ok && isExpected(answer.value))
      writeDataFile(join(dataDirectory, "pg_wal", name), answer.value);
    // Only the current timeline's history is required, because a server need not have the history files of
    // its earlier timelines.
    else if (timeline === backup.timeline)
      throw new Error(
        `the primary cannot provide ${name}: ${answer.ok ? "its timeline history is different" : answer.error}`,
      );
  }
}

/** The positions in `backup_label`: the LSN at which replay starts, and the LSN of the checkpoint record. */
interface BackupLabel {
  readonly fromLsn: Lsn;
  readonly checkpointLsn: Lsn;
}

function readLabel(dataDirectory: string): BackupLabel {
  const fromLsn = readBackupStartLsn(dataDirectory);
  const text = fromLsn === null ? "" : readFileSync(join(dataDirectory, "backup_label"), "utf8");
  const checkpoint = parseLsn(/^CHECKPOINT LOCATION: (\S+)$/m.exec(text)?.[1] ?? "");
  if (fromLsn === null || !checkpoint.ok) throw new Error("its backup_label is missing or damaged");
  return { fromLsn, checkpointLsn: checkpoint.value };
}

/**
 * Replays WAL from the archive, from the segment of `nextLsn` on.
 * @returns the start of the first segment that was not fetched from the archive.
 */
async function replayArchive(
  run: CatchUpRun,
  { fromLsn, checkpointLsn }: BackupLabel,
  nextLsn: Lsn,
): Promise<Lsn> {
  const { dataDirectory, backup, control, onProgress } = run;
  const { walSegmentBytes: segmentBytes } = control;
  let segmentLsn = nextLsn - (nextLsn % segmentBytes);
  const inbox = join(dataDirectory, WAL_INBOX_DIRECTORY);
  let { flushedLsn } = await run.askPrimary();
  let standby: CatchUpStandby | null = null;
  let lastSegmentName: string | null = null;
  try {
    for (; ; segmentLsn += segmentBytes) {
      if (segmentLsn + segmentBytes > flushedLsn) ({ flushedLsn } = await run.askPrimary());
      const [segment] = segmentsBetween(backup, segmentLsn as Lsn, (segmentLsn + 1) as Lsn, segmentBytes);
      const doneBytes = Math.max(0, segmentLsn - fromLsn);
      onProgress(REPLAYING_PHASE, {
        doneBytes,
        totalBytes: Math.max(doneBytes, flushedLsn - fromLsn),
      });
      // A segment that ends after `flushedLsn` cannot be in the archive, because the primary is still writing
      // it.
      if (
        segment === undefined ||
        segmentLsn + segmentBytes > flushedLsn ||
        !(await fetchSegmentToInbox(run, segment))
      )
        break;
      lastSegmentName = segment.name;
      // The server is started only once the inbox has the checkpoint record. The server reads that record
      // first, however far it is from the start of replay.
      if (segmentLsn <= checkpointLsn) continue;
      standby ??= new CatchUpStandby(standbyOptionsOf(run, null));
      await awaitReplay(run, standby, () => readdirSync(inbox).length < INBOX_FILES_MAX);
    }
    // If no server was started, the fetched files stay in the inbox for the next server.
    if (standby === null || lastSegmentName === null) return segmentLsn as Lsn;
    const lastSegmentPath = join(dataDirectory, "pg_wal", lastSegmentName);
    await awaitReplay(run, standby, () => existsSync(lastSegmentPath));
    if (!(await standby.stop("fast"))) throw new Error(`its WAL replay failed: ${standby.problem}`);
    return segmentLsn as Lsn;
  } finally {
    await standby?.[Symbol.asyncDispose]();
  }
}

/**
 * Fetches a segment from the archive, checks it, and moves it into the inbox.
 * @returns false if the archive does not provide a valid segment, but the primary still has that segment.
 */
async function fetchSegmentToInbox(run: CatchUpRun, segment: WalSegment): Promise<boolean> {
  const { dataDirectory, backup, control, clock } = run;
  for (let fetches = 1; ; fetches += 1) {
    const file = await fetchFile(run, segment.name);
    const why =
      file === null
        ? "restore_command cannot fetch it"
        : await whyFetchedSegmentIsInvalid(file, segment, backup.systemIdentifier, null, walSizesOf(control));
    if (file !== null && why === null) {
      requirePrimaryTimeline(run);
      renameSync(file, join(dataDirectory, WAL_INBOX_DIRECTORY, segment.name));
      return true;
    }
    const oldestOnPrimary = parseWalSegment((await run.askPrimary()).oldestWal, control.walSegmentBytes);
    if (oldestOnPrimary !== null && oldestOnPrimary.startLsn <= segment.startLsn) return false;
    if (fetches === FETCHES_MAX) throw new Error(`the archive has a gap at ${segment.name}: ${why}`);
    await clock.sleep(FETCH_RETRY_MS);
  }
}

/**
 * Throws if the archive's WAL of the primary's timeline was written by another server. Two servers may branch
 * off a timeline at the same LSN, and choose the same number for their new timelines.
 */
function requirePrimaryTimeline({ dataDirectory, backup, control }: CatchUpRun): void {
  const timelineStartLsn = backup.ancestors.at(-1)?.endLsn;
  if (timelineStartLsn === undefined || backup.timelineMark === undefined) return;
  const timelineFingerprint = readTimelineFingerprint(
    join(dataDirectory, UNCHECKED_DIRECTORY),
    backup.timeline,
    timelineStartLsn,
    walSizesOf(control),
  );
  if (timelineFingerprint !== null && timelineFingerprint !== backup.timelineMark)
    throw new Error(`the archive contains timeline ${backup.timeline} from another server`);
}

/**
 * Fetches one file from the archive.
 * @returns the file's path, or null if the archive does not provide the file.
 */
async function fetchFile({ dataDirectory, backup, signal }: CatchUpRun, wal: string): Promise<string | null> {
  const path = `${UNCHECKED_DIRECTORY}/${wal}`;
  const file = join(dataDirectory, path);
  rmSync(file, { force: true });
  const restoreCommand = withAbsolutePath(backup.restoreCommand, dataDirectory);
  // pgBackRest reads the control file of the data directory that its configuration names. A new member has no
  // such file, so pgBackRest is pointed at the copy.
  const environment = { PGBACKREST_PG1_PATH: dataDirectory };
  const isFetched = await fetchFromArchive({
    dataDirectory,
    restoreCommand,
    wal,
    path,
    signal,
    environment,
    isSequential: true,
  });
  signal.throwIfAborted();
  return isFetched && existsSync(file) ? file : null;
}

/**
 * Streams from the primary up to the primary's current flush LSN. That LSN is read after the member's own
 * server has stopped, so the copy gets every commit that this member has acknowledged (invariant F1 in
 * `roadmap/0002-failover.md`).
 *
 * @returns the segment that the server does not get from the primary, with the reason. Null if the copy has
 * reached the LSN.
 */
async function streamRemainingWal(
  run: CatchUpRun,
): Promise<Pick<CatchUpStandby, "missingSegment" | "problem"> | null> {
  run.onProgress("streaming the rest from the primary", null);
  const { flushedLsn } = await run.askPrimary();
  // Replay stops only when it sees the next record after that LSN. On an idle primary, guacamole's write test
  // produces such a record.
  await using standby = new CatchUpStandby(standbyOptionsOf(run, { primary: run.primary, lsn: flushedLsn }));
  await awaitReplay(
    run,
    standby,
    () => standby.hasReachedGoal || standby.missingSegmentRequests > STREAM_MISSING_SEGMENT_REQUESTS_MAX,
  );
  const { hasReachedGoal, missingSegment: wantedWal, problem } = standby;
  const isClean = await (hasReachedGoal ? standby.exited : standby.stop("fast"));
  if (!hasReachedGoal) return { missingSegment: wantedWal, problem };
  if (!isClean) throw new Error(`its WAL replay failed: ${standby.problem}`);
  return null;
}

function standbyOptionsOf(run: CatchUpRun, goal: CatchUpStandbyOptions["goal"]): CatchUpStandbyOptions {
  const { parameters, timeline } = run.backup;
  const maxPreparedTransactions = Math.max(
    run.control.limits.max_prepared_transactions,
    Number(parameters["max_prepared_transactions"]) || 0,
  );
  return {
    ...run,
    timeline,
    goal,
    parameters: { ...parameters, max_prepared_transactions: String(maxPreparedTransactions) },
  };
}

async function awaitReplay(
  { clock, signal }: CatchUpRun,
  standby: CatchUpStandby,
  isDone: () => boolean,
): Promise<void> {
  standby.resetMissingSegmentRequests();
  while (!isDone()) {
    signal.throwIfAborted();
    if (!standby.isRunning) throw new Error(`its WAL replay failed: ${standby.problem}`);
    if (standby.missingSegmentRequests > MISSING_SEGMENT_REQUESTS_MAX)
      throw new Error(`its WAL replay is stuck: ${standby.problem}`);
    await clock.sleep(POLL_MS);
  }
}
