/**
 * Finds out which period can be restored. One member, the *checker*, fetches the WAL that its backups need
 * through `restore_command`, in the background. Only WAL that the command has returned is
 * reported as restorable.
 *
 * The checker publishes its progress as a `ArchiveCheckProgress` record. The other members keep a copy of
 * that record, and continue from it if they become the checker. The decisions are in
 * `decision/backup/check-archive.ts`.
 */

import { isSameJson } from "../../base/json-hash.ts";
import type { Lsn, Position } from "../../base/lsn.ts";
import { messageOf } from "../../base/message-of.ts";
import { type ArchiveStatus, historyFileName } from "../../cluster/backup/archive.ts";
import { backupToolInUse } from "../../cluster/backup/archive-setting.ts";
import { type Backup, isBackupOfCluster } from "../../cluster/backup/backup.ts";
import type { BackupTool, ConfiguredBackupTool } from "../../cluster/backup/backup-tool.ts";
import {
  type ArchiveCheckProgress,
  type ArchiveCheckStatus,
  type ArchiveCheckVerdict,
  type NeededFile,
  restoreCommandHashOf,
} from "../../cluster/backup/checked-wal.ts";
import { assessBackups } from "../../cluster/backup/faults.ts";
import { backupsAfterTimeline, highestAbandonedTimeline } from "../../cluster/backup/histories.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import { restoreCommandOf } from "../../cluster/parameters/parameters.ts";
import { memberName } from "../../cluster/state.ts";
import {
  type ArchiveCheckStep,
  type ArchiveCheckView,
  ageSegments,
  chooseChecker,
  decideNextFetch,
  type LastFetches,
  lackingFiles,
  nextLackingFiles,
  oldestRestorable,
  positionOnHistory,
  progressOf,
  type SegmentAgeing,
  stillValidCheckProgress,
  timelineOfSegment,
  withFetchResult,
  withGoalAdvanced,
} from "../../decision/backup/check-archive.ts";
import { membersWithWalFile, segmentsToProbeArchive } from "../../decision/backup/decide-offer.ts";
import { parseWalSegment, segmentName } from "../../postgres/wal/wal-segments.ts";
import { ask, type SupervisorRequester } from "../../supervisor/socket/ask.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import type { IterationPause } from "../wakeable-loop.ts";
import { WalRearchiver, type WalRearchiverOptions } from "./wal-rearchiver.ts";

/** Stores the `ArchiveCheckProgress` record, so that it survives a restart of all members. */
export interface CheckedWalStore {
  /** Returns null if no record is stored. */
  readonly read: () => ArchiveCheckProgress | null;
  readonly write: (checked: ArchiveCheckProgress) => void;
}

/** What the archive check needs from its member. */
export interface ArchiveCheckOptions extends WalRearchiverOptions {
  readonly supervisor: SupervisorRequester;
  /** Returns the size of a WAL segment, or null if the cluster does not archive. */
  readonly segmentBytes: () => number | null;
  /** Returns a fingerprint of the tablespaces, which changes when one is created or dropped. */
  readonly tablespaceMark: () => string;
  /** Null if the host's configuration file names no backup tool. */
  readonly backupTool: ConfiguredBackupTool | null;
  readonly checkedStore: CheckedWalStore;
}

const CHECK_INTERVAL_MS = 1_000;
/** Unless more files are waiting, the check pauses for as long as a fetch took, but within these limits. */
const PAUSE_MS_MIN = 100;
const PAUSE_MS_MAX = 10_000;
/**
 * The limits for the files that are fetched at once, which an archiver with several processes makes
 * necessary. The bytes are limited because each file is in `pg_wal` while it is checked.
 */
const BATCH_FILES_MAX = 16;
const BATCH_BYTES_MAX = 128 * 2 ** 20;
/** How long files are fetched singly after a failure in a batch, because the command may need to run alone. */
const SINGLE_FETCHES_MS = 60_000;
/**
 * Matches a command that fetches through pgBackRest's spool. Such fetches must run alone, because each clears
 * the others' files from the spool, and they then wait for a minute.
 */
const SPOOLING_COMMAND = /--archive-async|--spool-path/;
/**
 * The intervals at which backups are listed. The interval is shorter while there is no backup, because
 * somebody is then waiting for the first one. A pgBackRest listing costs a process, and requests to a storage
 * that may charge for each. Backups are also listed immediately when a backup operation ends, when the
 * tablespaces change, and when a WAL file is newly missing.
 */
const LIST_INTERVAL_MS = {
  pg_basebackup: { some: 15_000, none: 5_000 },
  pgbackrest: { some: 600_000, none: 60_000 },
} as const;
/** How long this member leaves the check to others after its supervisor has failed a request. */
const BACKOFF_AFTER_FAILURE_MS = 60_000;
const NO_FETCHES: LastFetches = { first: null, other: null, failedAtMs: null };

/**
 * The side loop of the archive check, which runs on every member with data. No iteration waits for the
 * archive or for the backup storage, because both may hang.
 */
export class ArchiveCheck extends LoopBase<ArchiveCheckOptions> implements SideLoop {
  readonly name = "archive-check";
  #checkedWal = this.options.checkedStore.read();
  #storedRecord = this.#checkedWal;
  #lastFetches = NO_FETCHES;
  /**
   * Tracks how long ago the newest segments were fetched. Null until this process has started to run the
   * archive check itself.
   */
  #segmentAges: SegmentAgeing | null = null;
  readonly #rearchiver = new WalRearchiver(this.options);
  /** The listed backups, oldest first. Null if they are not known. */
  #backups: readonly Backup[] | null = null;
  /**
   * When the next listing and the next fetch are due, by the monotonic clock. Each is infinite while its
   * request is pending.
   */
  #listAtMs = Number.NEGATIVE_INFINITY;
  #fetchAtMs = Number.NEGATIVE_INFINITY;
  #backoffUntilMs = Number.NEGATIVE_INFINITY;
  /** How many files the next fetch may take. It grows by one with each fetch that leaves files waiting. */
  #batchSize = 1;
  #singleFetchesUntilMs = Number.NEGATIVE_INFINITY;
  /** The id of the last backup operation that succeeded. */
  #lastBackupOperationId: string | undefined;
  #isListStale = false;
  /** The id of the last removal of expired backups that had ended when the list of backups was requested. */
  #listedAfterExpiryId: string | undefined;
  /** The fingerprint of the tablespaces with which the last listing compared the backups. */
  #listedTablespaces = "";
  #listedTool: BackupTool | null = null;
  #status: ArchiveCheckStatus | null = null;

  /** This member's part in the check, for its status. Null if the cluster has no archive. */
  get status(): ArchiveCheckStatus | null {
    return this.#status;
  }

  iterate(): IterationPause {
    const delayMs = this.runIteration();
    const hasArchive = () => this.options.segmentBytes() !== null;
    return hasArchive() ? delayMs : { until: hasArchive };
  }

  /** Runs one iteration. @returns the milliseconds until the next iteration. */
  runIteration(): number {
    const { consensus, clock } = this.options;
    const segmentBytes = this.options.segmentBytes();
    const ownStatus = this.options.status();
    if (segmentBytes === null) this.#status = null;
    // During a promotion the timeline history is unknown, so the previous status remains valid.
    const history = consensus.state.reign?.lineage ?? null;
    if (segmentBytes === null || ownStatus === null || history === null) return CHECK_INTERVAL_MS;
    const nowMs = clock.nowMs();
    const backupTool = backupToolInUse(this.options.backupTool, consensus.state.spec);
    if (backupTool === null) this.#backups = [];
    // The spec may have been changed to name another stanza.
    this.#isListStale ||= backupTool !== null && !isSameJson(backupTool, this.#listedTool);
    const lastBackupOperation = consensus.state.operations.findLast(
      ({ kind, status }) => kind === "backup" && status === "succeeded",
    );
    // While an expiry runs, `isBackupOfCluster` leaves out the backups that it removes. After it has ended,
    // an older listing may still contain backups that are gone together with their WAL.
    const { expiry } = consensus.state;
    const isListedBeforeExpiry =
      this.#backups !== null && expiry?.backups === null && expiry.id !== this.#listedAfterExpiryId;
    if (lastBackupOperation?.id !== this.#lastBackupOperationId || isListedBeforeExpiry)
      this.#isListStale = true;
    this.#lastBackupOperationId = lastBackupOperation?.id;
    const isStale = this.#isListStale || this.options.tablespaceMark() !== this.#listedTablespaces;
    const isListDue = nowMs >= this.#listAtMs || (isStale && Number.isFinite(this.#listAtMs));
    if (backupTool !== null && isListDue) void this.driver.trackBackgroundWork(this.#listBackups(backupTool));
    const others = [...consensus.observations.values()].filter(
      ({ status }) => status.memberId !== ownStatus.memberId,
    );
    for (const { status } of others) {
      const checked = status.archive?.check?.checked ?? null;
      if (checked === null || checked.count <= (this.#checkedWal?.count ?? 0)) continue;
      this.#checkedWal = checked;
      this.#segmentAges = null;
    }
    const clusterBackups = (this.#backups ?? []).filter((each) => isBackupOfCluster(consensus.state, each));
    const restorableBackups = assessBackups(consensus.state, clusterBackups).flatMap((each) =>
      each.isRestorable ? [each.backup] : [],
    );
    const backups = backupsAfterTimeline(
      highestAbandonedTimeline(consensus.state),
      restorableBackups,
    ).flatMap((each) => positionOnHistory(each, history, segmentBytes));
    const connectedOthers = others.filter(({ isConnected, isPast }) => isConnected && isPast !== true);
    const statuses = [ownStatus, ...connectedOthers.map(({ status }) => status)];
    const isUnable = nowMs < this.#backoffUntilMs;
    const checkerId = chooseChecker(statuses);
    const isChecker = checkerId === ownStatus.memberId && !isUnable && backups.length > 0;
    if (isChecker && isListedBeforeExpiry) return CHECK_INTERVAL_MS;
    if (!isChecker) [this.#lastFetches, this.#segmentAges] = [NO_FETCHES, null];
    const verdict = isChecker
      ? this.#advanceCheck(ownStatus, statuses, { history, segmentBytes, backups }, nowMs)
      : null;
    const { stateKeys } =
      clusterBackups.find(({ endedAtMs }) => endedAtMs === backups.at(-1)?.endedAtMs) ?? {};
    const newest = clusterBackups.at(-1);
    this.#status = {
      backupCount: this.#backups?.length ?? null,
      newestBackupAtMs: backups.at(-1)?.endedAtMs ?? null,
      ...(stateKeys === undefined ? {} : { stateKeys }),
      ...(newest?.lacksTablespace === true
        ? { lacksTablespace: true, tablespaceMark: this.#listedTablespaces }
        : {}),
      ...(newest?.hasDamagedPages === true ? { withDamagedPages: newest.name } : {}),
      isUnable,
      checked: this.#checkedWal,
      verdict,
    };
    this.#storeRecord();
    return this.#fetchAtMs > nowMs ? Math.min(CHECK_INTERVAL_MS, this.#fetchAtMs - nowMs) : CHECK_INTERVAL_MS;
  }

  /**
   * Updates the archive check's progress, starts the next fetch if one is due, and returns what can be
   * restored. Returns null if there is no `restore_command`, or if the progress was recorded by other
   * processes and this process has not had a response from the archive yet.
   */
  #advanceCheck(
    ownStatus: MemberStatus,
    statuses: readonly MemberStatus[],
    baseView: Omit<ArchiveCheckView, "checked" | "end">,
    nowMs: number,
  ): ArchiveCheckVerdict | null {
    const { state, observations } = this.options.consensus;
    const primaryId = state.reign?.primaryId ?? ownStatus.memberId;
    const archive = (primaryId === ownStatus.memberId ? ownStatus : observations.get(primaryId)?.status)
      ?.archive;
    const { end, latest } = endOfArchive(archive, baseView);
    const commandMark = restoreCommandHashOf(state);
    const { checked: carriedRecord, ageing } = ageSegments(
      stillValidCheckProgress(this.#checkedWal, commandMark, baseView),
      this.#segmentAges,
      nowMs,
    );
    this.#segmentAges = ageing;
    const view = {
      ...baseView,
      end,
      checked: withGoalAdvanced({ ...baseView, end, checked: carriedRecord }, latest),
    };
    this.#updateRecord(view.checked);
    const restoreCommand = restoreCommandOf(state.spec);
    if (restoreCommand === "") return null;
    const step = decideNextFetch(view, this.#lastFetches, nowMs);
    if (step !== null && nowMs >= this.#fetchAtMs)
      void this.driver.trackBackgroundWork(
        this.#fetch(step, view, restoreCommand, memberName(state, ownStatus.memberId)),
      );
    if (step?.why === "first" && this.#lastFetches === NO_FETCHES) return null;
    const verdict = verdictOf(view, archive?.fromWal ?? null);
    if (verdict.missing === null) return verdict;
    // The file is not offered while a new listing is due or pending, because it may have expired together
    // with its backup.
    if (!this.#isListStale && Number.isFinite(this.#listAtMs))
      void this.driver.trackBackgroundWork(this.#rearchiveMissingFile(view, statuses));
    return {
      ...verdict,
      missing: { ...verdict.missing, ...this.#rearchiver.refusalOf(verdict.missing.wal) },
    };
  }

  /**
   * Asks the members that have the missing file to archive it again. The file is recorded as present only
   * after this member has fetched it too.
   */
  async #rearchiveMissingFile(view: ArchiveCheckView, statuses: readonly MemberStatus[]): Promise<void> {
    if (view.checked.missing === null) return;
    const { file, why } = view.checked.missing;
    const probes = segmentsToProbeArchive(file, view).map((lsn) => nameOf({ lsn }, view));
    const request = { ancestors: view.history.ancestors, probes };
    if (
      !(await this.#rearchiver.offer(
        { wal: nameOf(file, view), why },
        membersWithWalFile(file, view, statuses),
        request,
      ))
    )
      return;
    this.#lastFetches = { ...this.#lastFetches, failedAtMs: null };
    this.driver.wake();
  }

  async #fetch(
    { file, why }: ArchiveCheckStep,
    view: ArchiveCheckView,
    restoreCommand: string,
    member: string,
  ) {
    const { supervisor, clock, log } = this.options;
    const wal = nameOf(file, view);
    const startedAtMs = clock.nowMs();
    const sizeMax = Math.max(1, Math.min(BATCH_FILES_MAX, Math.floor(BATCH_BYTES_MAX / view.segmentBytes)));
    const mustRunAlone = startedAtMs < this.#singleFetchesUntilMs || SPOOLING_COMMAND.test(restoreCommand);
    const size = mustRunAlone ? 1 : Math.min(this.#batchSize, sizeMax);
    const waiting = why === "lacking" ? nextLackingFiles(view, size + 1) : [];
    const files = [file, ...waiting.slice(1, size)];
    let isBehind = false;
    this.#fetchAtMs = Number.POSITIVE_INFINITY;
    try {
      const { ancestors } = view.history;
      const answers = await Promise.all(
        files.map((each) =>
          ask(supervisor, { kind: "check-wal", wal: nameOf(each, view), restoreCommand, ancestors }),
        ),
      );
      const checked = this.#checkedWal;
      // The result applies only to the `restore_command` and the timeline history with which it was
      // requested.
      if (checked?.commandMark !== view.checked.commandMark || checked.timeline !== view.checked.timeline)
        return;
      const failedIndex = answers.findIndex((each) => each.walProblem !== null);
      isBehind = failedIndex < 0 && waiting.length > size;
      if (files.length > 1) {
        // A failure in a batch is no evidence, because the fetches may have disturbed each other. The failed
        // file is fetched again alone, and the files after it do not count.
        if (failedIndex >= 0) this.#singleFetchesUntilMs = clock.nowMs() + SINGLE_FETCHES_MS;
        for (const each of failedIndex < 0 ? files : files.slice(0, failedIndex))
          this.#updateRecord(withFetchResult({ ...view, checked: this.#checkedWal ?? checked }, each, null));
        return;
      }
      const walProblem = answers[failedIndex]?.walProblem ?? null;
      const problem = walProblem === null ? null : { member, why: walProblem };
      if (problem !== null && !isSameJson(file, checked.missing?.file)) {
        log.warn("archive.not-returned", { wal, why: walProblem });
        // The file may have expired together with its backup, so the backups are listed again.
        this.#isListStale = true;
      }
      this.#updateRecord(withFetchResult({ ...view, checked }, file, problem));
      const atMs = clock.nowMs();
      this.#lastFetches = {
        first: why === "first" && "lsn" in file ? { lsn: file.lsn, atMs } : this.#lastFetches.first,
        other: why === "other" ? { file, atMs } : this.#lastFetches.other,
        failedAtMs: problem === null ? this.#lastFetches.failedAtMs : atMs,
      };
    } catch (error) {
      // A failed request to the supervisor is no evidence about the archive.
      log.info("archive.check-failed", { wal, error: messageOf(error) });
      this.#backoffUntilMs = clock.nowMs() + BACKOFF_AFTER_FAILURE_MS;
    } finally {
      const tookMs = clock.nowMs() - startedAtMs;
      const pauseMs = isBehind ? 0 : Math.min(PAUSE_MS_MAX, Math.max(PAUSE_MS_MIN, tookMs));
      this.#fetchAtMs = clock.nowMs() + pauseMs;
      if (why === "lacking") this.#batchSize = isBehind ? size + 1 : 1;
      this.driver.wake();
    }
  }

  async #listBackups(tool: BackupTool): Promise<void> {
    const { supervisor, clock, log } = this.options;
    this.#listAtMs = Number.POSITIVE_INFINITY;
    this.#isListStale = false;
    this.#listedTool = tool;
    const { expiry } = this.options.consensus.state;
    const tablespaceFingerprint = this.options.tablespaceMark();
    try {
      this.#backups = (await ask(supervisor, { kind: "list-backups", tool })).backups.backups;
    } catch (error) {
      this.#backups = null;
      log.info("archive.backups-unknown", { error: messageOf(error) });
    }
    this.#listedTablespaces = tablespaceFingerprint;
    if (expiry?.backups === null) this.#listedAfterExpiryId = expiry.id;
    this.#listAtMs = clock.nowMs() + LIST_INTERVAL_MS[tool.kind][this.#backups?.length ? "some" : "none"];
    if (this.#checkedWal?.missing != null) this.driver.wake();
  }

  #updateRecord(checked: ArchiveCheckProgress): void {
    if (!isSameJson(checked, this.#checkedWal)) this.#checkedWal = { ...checked, count: checked.count + 1 };
  }

  #storeRecord(): void {
    const checked = this.#checkedWal;
    if (checked === null || checked === this.#storedRecord) return;
    this.#storedRecord = checked;
    try {
      this.options.checkedStore.write(checked);
    } catch (error) {
      // A failure is harmless, because the other members have the record. At worst, files are fetched once
      // more.
      this.options.log.warn("archive.check-not-kept", { error: messageOf(error) });
    }
  }
}

type WalLayout = Pick<ArchiveCheckView, "history" | "segmentBytes">;

function nameOf(file: NeededFile, { history, segmentBytes }: WalLayout): string {
  if ("history" in file) return historyFileName(file.history);
  return segmentName(timelineOfSegment(history, file.lsn, segmentBytes), file.lsn as Lsn, segmentBytes);
}

/**
 * Returns the end of the archive according to the primary's status, and the latest position whose time is
 * known. Until a new primary has archived a file, its status may name a file of an abandoned timeline, which
 * is ignored.
 */
function endOfArchive(archive: ArchiveStatus | undefined, layout: WalLayout) {
  const positionIn = (wal: string | null | undefined, bytes: number): Position | null => {
    const segment = parseWalSegment(wal ?? "", layout.segmentBytes);
    if (segment === null || nameOf({ lsn: segment.startLsn }, layout) !== wal) return null;
    return { timeline: segment.timeline, lsn: (segment.startLsn + bytes) as Lsn };
  };
  const last = positionIn(archive?.lastWal, layout.segmentBytes);
  // After a failover, the primary may know of a gap that follows the last archived file.
  const afterGap = positionIn(archive?.fromWal, 0);
  const completeAt = archive?.completeAt ?? null;
  return {
    end: (afterGap?.lsn ?? 0) > (last?.lsn ?? 0) ? afterGap : last,
    latest: last === null || completeAt === null ? null : { ...last, atMs: completeAt * 1_000 },
  };
}

function verdictOf(view: ArchiveCheckView, fromWal: string | null): ArchiveCheckVerdict {
  const { commandMark, reached, missing } = view.checked;
  const oldest = oldestRestorable(view);
  const restorable =
    oldest === null || reached === null
      ? null
      : { backup: oldest.name, fromMs: oldest.endedAtMs, untilMs: Math.max(reached.atMs, oldest.endedAtMs) };
  const verdictFields = { commandMark, restorable, ...progressOf(view) };
  if (missing === null || !lackingFiles(view).some((each) => isSameJson(each, missing.file)))
    return { ...verdictFields, missing: null };
  const { file, member, why } = missing;
  const [wal, startLsn] = [nameOf(file, view), view.backups.at(-1)?.start.lsn ?? Infinity];
  // If even the newest backup's first WAL file is not returned, the command may be broken, and that is not
  // reported as a gap. It is a gap if the command has returned that file before, or if the file was never
  // archived.
  const isFirstLost = (reached?.lsn ?? 0) > startLsn || wal < (fromWal ?? "");
  const isGap = "lsn" in file && (file.lsn > startLsn || (file.lsn === startLsn && isFirstLost));
  return { ...verdictFields, missing: { wal, member, why, ...(isGap ? { isGap } : {}) } };
}
