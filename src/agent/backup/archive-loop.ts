/**
 * Tracks the range of WAL that the archive has without a gap, and reports that range to the supervisor, which
 * stores it for a later promotion. The primary learns the range from PostgreSQL's archiver, and a standby
 * copies it from the primary's status.
 *
 * A promotion should leave no gap in the archive. So a new primary has PostgreSQL archive its inherited WAL:
 * the files of earlier timelines that its predecessors may not have archived. `decideInheritedWalSteps` chooses those
 * steps. The range advances only when no inherited file is pending. A former primary archives the files that
 * it still has and that the new primary had already removed (`decideUnarchivedWalSteps`).
 */

import type { TimelineId } from "../../base/ids.ts";
import { messageOf } from "../../base/message-of.ts";
import {
  type ArchiveComparison,
  type ArchiverReport,
  type ArchiveStatus,
  type InheritedWalFile,
  laterWal,
  type RecordedArchive,
  timelineOfWal,
} from "../../cluster/backup/archive.ts";
import type { ConfiguredBackupTool } from "../../cluster/backup/backup-tool.ts";
import { recordedAncestors } from "../../cluster/backup/histories.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import { restoreCommandOf } from "../../cluster/parameters/parameters.ts";
import { type Backlog, judgeBacklog } from "../../decision/backup/archive-backlog.ts";
import {
  decideInheritedWalSteps,
  fileStateAfterStep,
  type InheritedFileState,
  type InheritedWalView,
} from "../../decision/backup/decide-archive.ts";
import { decideUnarchivedWalSteps } from "../../decision/backup/decide-unarchived.ts";
import { ask } from "../../supervisor/socket/ask.ts";
import type { MessageKind } from "../../supervisor/socket/messages.ts";
import type { RequestOfKind } from "../../supervisor/socket/protocol.ts";
import type { SupervisorPort } from "../ports.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import type { IterationPause } from "../wakeable-loop.ts";
import { ArchiveCheck, type CheckedWalStore } from "./archive-check.ts";
import { ForeignTimelineWatch } from "./foreign-timeline-watch.ts";
import { skippedHistories, TimelineGaps } from "./timeline-gaps.ts";
import type { WalRearchiverOptions } from "./wal-rearchiver.ts";

export interface ArchiveLoopOptions extends WalRearchiverOptions {
  readonly supervisor: SupervisorPort;
  /** Queries the state of PostgreSQL's archiver. Resolves to null if archiving is off. */
  readonly archiver: (deadlineMs: number) => Promise<ArchiverReport | null>;
  /** The backup tool in the host's configuration file. Null if the file names no tool. */
  readonly backupTool: ConfiguredBackupTool | null;
  readonly checkedStore: CheckedWalStore;
}

const POLL_INTERVAL_MS = 1_000;
const DEADLINE_MS = 2_000;
const CONFLICTS_LISTED_MAX = 5;

export class ArchiveLoop extends LoopBase<ArchiveLoopOptions> implements SideLoop {
  readonly name = "archive";
  readonly needsPostgres = true;
  readonly retryMs = POLL_INTERVAL_MS;
  readonly reports = () => ({ archive: this.status });
  /**
   * Checks that the archive returns the WAL that the backups need. The check runs as a separate side loop.
   */
  readonly check = new ArchiveCheck({
    ...this.options,
    segmentBytes: () => this.#segmentBytes,
    tablespaceMark: () => this.#tablespaceFingerprint,
  });
  #foreignTimelineWatch = this.#createForeignTimelineWatch();
  /**
   * The system identifier of the data whose archive the following fields describe. Null until a server has
   * been seen.
   */
  #systemIdentifier: string | null = null;
  /** The size of a WAL segment. Null if archiving is off. */
  #segmentBytes: number | null = null;
  /** A fingerprint that changes when a tablespace is created or dropped. */
  #tablespaceFingerprint = "";
  /** The current `archive_command`, or the empty string if there is no command. */
  #archiveCommand = "";
  /**
   * The archive has this WAL file and all earlier ones. Null if no file is known to be archived, and
   * undefined until anything is known about the archive.
   */
  #lastWal: string | null | undefined;
  /**
   * The WAL file from which on the archive has no gap, as in `ArchiveStatus`. Null if no such file is known.
   */
  #fromWal: string | null = null;
  /**
   * All transactions that had committed by this time are in the archive (epoch seconds). Null if the time is
   * unknown.
   */
  #completeAt: number | null = null;
  /**
   * On a primary, the first segment of the current timeline that this loop has seen archived. PostgreSQL
   * archives segments in order.
   */
  #firstArchivedSegment: string | null = null;
  /**
   * True if an inherited segment cannot be archived, so that the archive is complete only from the current
   * timeline on.
   */
  #hasNewGap = false;
  /**
   * The JSON of the archive range that was last reported to the supervisor. Null if nothing has been
   * reported.
   */
  #lastReportedJson: string | null = null;
  /** The attempts to archive each inherited file, by file name. */
  #attemptsByWal = new Map<string, InheritedFileState>();
  #status: ArchiveStatus | null = null;
  /**
   * The timeline for which all inherited WAL is known to be in the archive. Null while inherited files are
   * pending.
   */
  #timelineWithNoPendingWal: TimelineId | null = null;
  /** True if this member may still have WAL that it did not archive while it was the primary. */
  #mayHaveUnarchivedWal = true;
  #timelineGaps = this.#createTimelineGaps();
  #unarchivedAttemptedAtMs = new Map<string, number>();
  /**
   * The latest of this member's unarchived files under whose name the archive has different contents. A gap
   * that includes this file stays. Null if there is no such file.
   */
  #conflictingWal: string | null = null;
  /**
   * The gap in the archive that this member has filled as a former primary, as in `ArchiveStatus`. Null if it
   * has filled no gap.
   */
  #filledGap: Pick<ArchiveStatus, "fromWal" | "filledBefore"> | null = null;
  #serverRole: string | null = null;
  #backlog: Backlog | null = null;

  /**
   * The archive's part of the member's status. Null if archiving is off, or nothing is known about the
   * archive yet.
   */
  get status(): ArchiveStatus | null {
    if (this.#isFormerSystem(this.#systemIdentifier)) return null;
    const check = this.check.status;
    return this.#status === null || check === null ? this.#status : { ...this.#status, check };
  }

  async iterate(): Promise<IterationPause> {
    const { status } = this.options;
    const { postgres, instance } = status() ?? {};
    const hasServerChanged = () =>
      status()?.postgres.kind !== postgres?.kind || status()?.instance !== instance;
    if (postgres?.kind !== "primary" && postgres?.kind !== "standby") return { until: hasServerChanged };
    if (this.#isFormerSystem(postgres.systemIdentifier)) return POLL_INTERVAL_MS;
    if (postgres.systemIdentifier !== (this.#systemIdentifier ?? postgres.systemIdentifier))
      this.#resetForNewData();
    this.#systemIdentifier = postgres.systemIdentifier;
    // Only a change between primary and standby can leave unarchived WAL behind.
    this.#mayHaveUnarchivedWal ||= postgres.kind !== this.#serverRole;
    this.#serverRole = postgres.kind;
    const archiver = await this.options.archiver(DEADLINE_MS);
    this.#backlog = archiver && postgres.kind === "primary" ? judgeBacklog(this.#backlog, archiver) : null;
    const previousSegmentBytes = this.#segmentBytes;
    this.#segmentBytes = archiver?.segmentBytes ?? null;
    this.#tablespaceFingerprint = archiver?.tablespaceMark ?? "";
    this.#archiveCommand = archiver?.command ?? "";
    if (this.#segmentBytes !== previousSegmentBytes) this.check.driver.wake();
    if (archiver === null) {
      this.#resetArchiveRange();
      await this.#reportToSupervisor(null);
    } else if (postgres.kind === "primary") await this.#checkAsPrimary(archiver, postgres.timeline);
    else await this.#checkAsStandby(archiver);
    // `archive_mode` changes only when PostgreSQL starts, so without archiving the loop sleeps until the
    // server changes.
    return archiver === null ? { until: hasServerChanged } : POLL_INTERVAL_MS;
  }

  /** Checks whether a major upgrade or its rollback has replaced the data with this system identifier. */
  #isFormerSystem(system: string | null): boolean {
    return system !== null && this.options.consensus.state.formerSystems?.includes(system) === true;
  }

  /**
   * Returns the members' statuses that are about the archive of the current data. The last status of an
   * unresponsive member may still describe the archive of another major version.
   */
  #statusesOfCurrentData(): readonly MemberStatus[] {
    const { state, observations } = this.options.consensus;
    const hasCurrentData = ({ postgres }: MemberStatus) =>
      state.formerSystems === undefined ||
      ("systemIdentifier" in postgres && postgres.systemIdentifier === state.systemIdentifier);
    return [...observations.values()].map(({ status }) => status).filter(hasCurrentData);
  }

  #createForeignTimelineWatch(): ForeignTimelineWatch {
    return new ForeignTimelineWatch({
      ...this.options,
      compareWithArchive: (wal, restoreCommand) => this.#compareWithArchive(wal, restoreCommand),
      markAsArchived: (wal) => this.#askSupervisor({ kind: "mark-wal", wal, as: "archived" }),
    });
  }

  /**
   * Compares a WAL file of the primary with the archive's copy. Most archive commands refuse a file while the
   * archive has a truncated copy of it, so this method tries to replace a truncated copy.
   */
  async #compareWithArchive(wal: string, restoreCommand: string): Promise<ArchiveComparison> {
    const { archived, isCutShort } = await this.#askSupervisor({ kind: "ask-archive", wal, restoreCommand });
    const [archiveCommand, lineage] = [this.#archiveCommand, this.options.consensus.state.reign?.lineage];
    if (isCutShort !== true || archiveCommand === "" || lineage == null) return archived;
    try {
      const request = { wal, archiveCommand, restoreCommand, ancestors: lineage.ancestors };
      return (await this.#askSupervisor({ ...request, kind: "offer-wal" })).offered === "same"
        ? "same"
        : archived;
    } catch (error) {
      this.options.log.info("archive.offer-failed", { wal, error: messageOf(error) });
      return archived;
    }
  }

  #createTimelineGaps(): TimelineGaps {
    return new TimelineGaps({
      ...this.options,
      isInArchive: async (wal, restoreCommand) =>
        (await this.#askSupervisor({ kind: "ask-archive", wal, restoreCommand })).archived !== "absent",
      mark: (wal, as) => this.#askSupervisor({ kind: "mark-wal", wal, as }),
    });
  }

  /**
   * Has a placeholder history file archived for each timeline number that this timeline's history has
   * skipped.
   * @returns the names of the history files of the skipped numbers.
   */
  async #fillTimelineGaps(archiver: ArchiverReport, timeline: TimelineId): Promise<readonly string[]> {
    const lineage = this.options.consensus.state.reign?.lineage;
    const restoreCommand = this.#restoreCommand();
    if (lineage?.timeline !== timeline || restoreCommand === null) return [];
    const skippedHistoryFiles = skippedHistories(lineage, null);
    await this.#timelineGaps.skipRefusedPlaceholder(skippedHistoryFiles, archiver);
    void this.#timelineGaps.close(timeline, skippedHistories(lineage, this.#fromWal), restoreCommand);
    return skippedHistoryFiles;
  }

  /**
   * Forgets everything about the previous data's archive. Each major version has a separate archive, in which
   * the same names mean different files.
   */
  #resetForNewData(): void {
    this.#resetArchiveRange();
    this.#foreignTimelineWatch = this.#createForeignTimelineWatch();
    this.#timelineGaps = this.#createTimelineGaps();
    this.#lastReportedJson = null;
    this.#timelineWithNoPendingWal = null;
    this.#unarchivedAttemptedAtMs.clear();
    this.#conflictingWal = null;
    this.#filledGap = null;
  }

  #resetArchiveRange(): void {
    this.#status = null;
    this.#lastWal = undefined;
    this.#fromWal = null;
    this.#completeAt = null;
    this.#firstArchivedSegment = null;
    this.#hasNewGap = false;
    this.#attemptsByWal.clear();
  }

  async #checkAsStandby(archiver: ArchiverReport): Promise<void> {
    const { consensus } = this.options;
    const { reign } = consensus.state;
    const primary = this.#statusesOfCurrentData().find(({ memberId }) => memberId === reign?.primaryId);
    const archive = primary?.postgres.kind === "primary" ? primary.archive : undefined;
    this.#attemptsByWal.clear();
    this.#firstArchivedSegment = null;
    const previousFromWal = this.#fromWal;
    if (archive !== undefined) {
      this.#lastWal = archive.lastWal;
      this.#fromWal = archive.fromWal ?? null;
    }
    // A standby cluster has no primary that reports on the archive. The supervisor must still know that an
    // archive exists, so that at a promotion it retains the source's last WAL for archiving.
    if (consensus.state.following != null && this.#lastWal === undefined)
      this.#lastWal = await this.#lastWalOfSupervisor();
    if (this.#lastWal === undefined) return;
    const isGapFilled =
      previousFromWal !== null && laterWal(previousFromWal, this.#fromWal) !== this.#fromWal;
    await this.#reportToSupervisor({
      lastWal: this.#lastWal,
      fromWal: this.#fromWal,
      ...(isGapFilled ? { filledBefore: previousFromWal } : {}),
    });
    if (archive !== undefined) await this.#handleUnarchivedWal(archive, archiver);
    this.#status = { lastWal: this.#lastWal, fromWal: this.#fromWal, ...this.#filledGap };
  }

  /**
   * Handles the WAL that this member did not archive while it was the primary. Files that the current primary
   * had already removed are archived from this host, and files that are not needed are dropped.
   */
  async #handleUnarchivedWal(archive: ArchiveStatus, { command }: ArchiverReport): Promise<void> {
    const { consensus, clock, log } = this.options;
    const { lineage = null } = consensus.state.reign ?? {};
    const { fromWal = null } = archive;
    if (this.#filledGap?.filledBefore !== fromWal) this.#filledGap = null;
    if (!this.#mayHaveUnarchivedWal || lineage === null) return;
    const { unarchivedWal } = await this.#askSupervisor({ kind: "list-unarchived-wal" });
    const { files, fromWal: knownFrom } = unarchivedWal;
    this.#mayHaveUnarchivedWal = files.length > 0;
    const restoreCommand = this.#restoreCommand();
    const view = { files, lineage, archive, triedAtMs: this.#unarchivedAttemptedAtMs, nowMs: clock.nowMs() };
    for (const { wal, what, why } of decideUnarchivedWalSteps(view)) {
      log.info("archive.unarchived", { wal, what, why });
      if (what === "archive") {
        // Nothing in the archive may be overwritten, and without `restore_command` the archive cannot be
        // checked first.
        if (restoreCommand === null || command === null || command === "") return;
        this.#unarchivedAttemptedAtMs.set(wal, view.nowMs);
        const { archived } = await this.#askSupervisor({
          kind: "archive-wal",
          wal,
          archiveCommand: command,
          restoreCommand,
        });
        if (archived === "other") this.#conflictingWal = laterWal(this.#conflictingWal, wal);
        const hasConflict = this.#conflictingWal !== null && this.#conflictingWal >= (knownFrom ?? "");
        const isLastFileOfGap = !files.some(
          (each) => each.wal > wal && fromWal !== null && each.wal < fromWal,
        );
        if (isLastFileOfGap && !hasConflict && fromWal !== null && knownFrom !== null)
          this.#filledGap = { fromWal: knownFrom, filledBefore: fromWal };
      }
      await this.#askSupervisor({ kind: "forget-wal", wal });
    }
  }

  /** Moves `fromWal` back if a former primary reports that it has filled the gap before that file. */
  async #extendRangeOverFilledGap(): Promise<void> {
    const previousFromWal = this.#fromWal;
    if (previousFromWal === null) return;
    const fillerStatus = this.#statusesOfCurrentData().find(
      ({ archive }) => archive?.filledBefore === previousFromWal,
    );
    const { fromWal = null } = fillerStatus?.archive ?? {};
    if (fromWal === null) return;
    this.#fromWal = fromWal;
    await this.#reportToSupervisor({
      lastWal: this.#lastWal ?? null,
      fromWal,
      filledBefore: previousFromWal,
    });
  }

  async #checkAsPrimary(archiver: ArchiverReport, timeline: TimelineId): Promise<void> {
    this.#lastWal ??= this.#lastWalOfOtherMembers();
    await this.#reportToSupervisor({ lastWal: this.#lastWal, fromWal: this.#fromWal });
    const hasNoPendingWal = this.#timelineWithNoPendingWal === timeline && archiver.failedWal === null;
    const inheritedWal = hasNoPendingWal
      ? null
      : (await this.#askSupervisor({ kind: "list-inherited-wal" })).inheritedWal;
    const { files: listedFiles = [], fromWal = null } = inheritedWal ?? {};
    const skippedHistoryFiles = await this.#fillTimelineGaps(archiver, timeline);
    const files = listedFiles.filter(({ wal }) => !skippedHistoryFiles.includes(wal));
    this.#fromWal = laterWal(this.#fromWal, fromWal);
    this.#timelineWithNoPendingWal = files.length === 0 ? timeline : null;
    // Until all inherited files are archived, the archive has a gap before the segment that it accepted last.
    const lastArchivedSegment = WAL_SEGMENT_NAME.test(archiver.lastWal ?? "") ? archiver.lastWal : null;
    if (lastArchivedSegment !== null && timelineOfWal(lastArchivedSegment) === timeline)
      this.#firstArchivedSegment ??= lastArchivedSegment;
    const isNewer = lastArchivedSegment !== null && lastArchivedSegment > (this.#lastWal ?? "");
    if (files.length === 0 && isNewer) {
      this.#lastWal = archiver.lastWal;
      if (this.#fromWal === null || this.#hasNewGap)
        this.#fromWal = this.#firstArchivedSegment ?? lastArchivedSegment;
      this.#hasNewGap = false;
    }
    // `completeAt` is also set if this member has just started, and has learned `lastWal` from the other
    // members.
    if (lastArchivedSegment !== null && lastArchivedSegment === this.#lastWal)
      this.#completeAt = archiver.lastWrittenAt ?? this.#completeAt;
    await this.#extendRangeOverFilledGap();
    const conflicts = await this.#handleInheritedWal(files, archiver);
    const foreignFrom = this.#foreignTimelineWatch.check(timeline, archiver, this.#restoreCommand());
    const { lastTakenAt, waiting } = archiver;
    this.#status = {
      lastWal: this.#lastWal,
      fromWal: this.#fromWal,
      completeAt: this.#completeAt,
      lastTakenAt,
      waiting,
      ...(this.#backlog?.isBehind ? { behindMinutes: Math.floor(archiver.oldestWaitSeconds / 60) } : {}),
      ...this.#filledGap,
      ...(conflicts.length === 0 ? {} : { conflicts }),
      ...(foreignFrom === null ? {} : { foreignFrom }),
    };
    await this.#handleUnarchivedWal(this.#status, archiver);
  }

  /**
   * Returns the `lastWal` that the supervisor has stored, which may date from when this site accepted writes.
   */
  async #lastWalOfSupervisor(): Promise<string | null> {
    if (this.#lastReportedJson === JSON.stringify(null)) return null;
    return (await this.#askSupervisor({ kind: "list-inherited-wal" })).inheritedWal.lastWal;
  }

  /**
   * Returns the newest `lastWal` in the members' statuses. A primary whose member has just started has no
   * value of its own.
   */
  #lastWalOfOtherMembers(): string | null {
    const reportedLastWals = this.#statusesOfCurrentData().map(({ archive }) => archive?.lastWal ?? "");
    return reportedLastWals.sort().at(-1) || null;
  }

  /**
   * Runs the steps that `decideInheritedWalSteps` chooses for the inherited files.
   * @returns the first few files for which the archive has different contents under the same name.
   */
  async #handleInheritedWal(
    files: readonly InheritedWalFile[],
    archiver: ArchiverReport,
  ): Promise<readonly string[]> {
    const { clock, log } = this.options;
    const pendingNames = new Set(files.map(({ wal }) => wal));
    for (const wal of this.#attemptsByWal.keys()) if (!pendingNames.has(wal)) this.#attemptsByWal.delete(wal);
    const restoreCommand = this.#restoreCommand();
    const canAsk = restoreCommand !== null;
    const view: InheritedWalView = {
      files,
      archiver,
      trials: this.#attemptsByWal,
      canAsk,
      nowMs: clock.nowMs(),
      lastWal: this.#lastWal ?? null,
    };
    for (const step of decideInheritedWalSteps(view)) {
      const { wal, what, why } = step;
      log.info("archive.inherited", { wal, what, why });
      this.#hasNewGap ||= step.leavesGap === true;
      if (what !== "ask")
        await this.#askSupervisor({ kind: "mark-wal", wal, as: ARCHIVE_STATUS_BY_STEP[what] });
      const answer = what === "ask" ? await this.#compareWithArchive(wal, restoreCommand ?? "") : undefined;
      this.#attemptsByWal.set(wal, fileStateAfterStep(step, view, answer));
    }
    const conflicting = [...this.#attemptsByWal].filter(([, { asked }]) => asked?.answer === "other");
    return conflicting.map(([wal]) => wal).slice(0, CONFLICTS_LISTED_MAX);
  }

  #restoreCommand(): string | null {
    return restoreCommandOf(this.options.consensus.state.spec) || null;
  }

  async #reportToSupervisor(range: RecordedArchive | null): Promise<void> {
    const { state } = this.options.consensus;
    const lastAncestors =
      range?.lastWal == null ? null : recordedAncestors(state, timelineOfWal(range.lastWal));
    const archive = range === null || lastAncestors === null ? range : { ...range, lastAncestors };
    const json = JSON.stringify(archive);
    if (json === this.#lastReportedJson) return;
    await this.#askSupervisor({ kind: "note-archive", archive });
    this.#lastReportedJson = json;
  }

  #askSupervisor<Kind extends MessageKind>(request: RequestOfKind<Kind>) {
    return ask(this.options.supervisor, request);
  }
}

const WAL_SEGMENT_NAME = /^[0-9A-F]{24}$/;
/**
 * The archive status that the supervisor gives a file for each step: `offered` creates the `.ready` file,
 * `archived` creates the `.done` file, and `kept` leaves the WAL file with neither.
 */
const ARCHIVE_STATUS_BY_STEP = {
  offer: "offered",
  "put-aside": "kept",
  "count-as-archived": "archived",
} as const;
