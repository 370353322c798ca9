/**
 * Tracks the range of WAL that the archive has without a gap, and reports that range to the supervisor, which
 * stores it for a later promotion. The primary learns the range from PostgreSQL's archiver, and a standby
 * copies it from the primary's status.
 *
 * A promotion should leave no gap in the archive. So a new primary has PostgreSQL archive its inherited WAL:
 * the files of earlier timelines that its predecessors may not have archived. `decideArchive` chooses those
 * steps. The range advances only when no inherited file is pending. A former primary archives the files that
 * it still has and that the new primary had already removed (`decideUnarchived`).
 */

import type { TimelineId } from "../../base/ids.ts";
import { messageOf } from "../../base/message-of.ts";
import {
  type ArchiveAnswer,
  type ArchiverReport,
  type ArchiveStatus,
  type InheritedFile,
  laterWal,
  type NotedArchive,
  timelineOfWal,
} from "../../cluster/backup/archive.ts";
import type { HostTool } from "../../cluster/backup/backup-tool.ts";
import { recordedAncestors } from "../../cluster/backup/histories.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import { restoreCommandOf } from "../../cluster/parameters/parameters.ts";
import {
  type ArchiveTrial,
  type ArchiveView,
  afterStep,
  decideArchive,
} from "../../decision/backup/decide-archive.ts";
import { decideUnarchived } from "../../decision/backup/decide-unarchived.ts";
import { ask } from "../../supervisor/socket/ask.ts";
import type { MessageKind } from "../../supervisor/socket/messages.ts";
import type { RequestOfKind } from "../../supervisor/socket/protocol.ts";
import type { SupervisorPort } from "../ports.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import type { Pause } from "../wakeable-loop.ts";
import { ArchiveCheck, type CheckedWalStore } from "./archive-check.ts";
import { ForeignTimelineWatch } from "./foreign-timeline-watch.ts";
import type { OfferAgainOptions } from "./offer-again.ts";
import { skippedHistories, TimelineGaps } from "./timeline-gaps.ts";

export interface ArchiveLoopOptions extends OfferAgainOptions {
  readonly supervisor: SupervisorPort;
  /** Queries the state of PostgreSQL's archiver. Resolves to null if archiving is off. */
  readonly archiver: (deadlineMs: number) => Promise<ArchiverReport | null>;
  /** The backup tool in the host's configuration file. Null if the file names no tool. */
  readonly backupTool: HostTool | null;
  readonly checkedStore: CheckedWalStore;
}

const TURN_MS = 1_000;
const DEADLINE_MS = 2_000;
const CONFLICTS_TOLD = 5;

export class ArchiveLoop extends LoopBase<ArchiveLoopOptions> implements SideLoop {
  readonly name = "archive";
  readonly needsPostgres = true;
  readonly retryMs = TURN_MS;
  readonly reports = () => ({ archive: this.status });
  /**
   * Checks that the archive returns the WAL that the backups need. The check runs as a separate side loop.
   */
  readonly check = new ArchiveCheck({
    ...this.options,
    segmentBytes: () => this.#segmentBytes,
    tablespaceMark: () => this.#tablespaceMark,
  });
  #foreign = this.#watchForeign();
  /**
   * The system identifier of the data whose archive the following fields describe. Null until a server has
   * been seen.
   */
  #system: string | null = null;
  /** The size of a WAL segment. Null if archiving is off. */
  #segmentBytes: number | null = null;
  /** A fingerprint that changes when a tablespace is created or dropped. */
  #tablespaceMark = "";
  /** The current `archive_command`, or the empty string if there is no command. */
  #command = "";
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
  #firstTaken: string | null = null;
  /**
   * True if an inherited segment cannot be archived, so that the archive is complete only from the current
   * timeline on.
   */
  #hasNewGap = false;
  /**
   * The JSON of the archive range that was last reported to the supervisor. Null if nothing has been
   * reported.
   */
  #told: string | null = null;
  /** The attempts to archive each inherited file, by file name. */
  #trials = new Map<string, ArchiveTrial>();
  #status: ArchiveStatus | null = null;
  /**
   * The timeline for which all inherited WAL is known to be in the archive. Null while inherited files are
   * pending.
   */
  #settledTimeline: TimelineId | null = null;
  /** True if this member may still have WAL that it did not archive while it was the primary. */
  #hasUnarchived = true;
  #gaps = this.#watchGaps();
  #triedAtMs = new Map<string, number>();
  /**
   * True if the archive has different contents under the name of one of this member's unarchived files. The
   * gap in the archive then stays.
   */
  #hasConflict = false;
  /**
   * The gap in the archive that this member has filled as a former primary, as in `ArchiveStatus`. Null if it
   * has filled no gap.
   */
  #filled: Pick<ArchiveStatus, "fromWal" | "filledBefore"> | null = null;
  #kind: string | null = null;

  /**
   * The archive's part of the member's status. Null if archiving is off, or nothing is known about the
   * archive yet.
   */
  get status(): ArchiveStatus | null {
    if (this.#isLeft(this.#system)) return null;
    const check = this.check.status;
    return this.#status === null || check === null ? this.#status : { ...this.#status, check };
  }

  async turn(): Promise<Pause> {
    const { status } = this.options;
    const { postgres, instance } = status() ?? {};
    const isOtherServer = () => status()?.postgres.kind !== postgres?.kind || status()?.instance !== instance;
    if (postgres?.kind !== "primary" && postgres?.kind !== "standby") return { until: isOtherServer };
    if (this.#isLeft(postgres.systemIdentifier)) return TURN_MS;
    if (postgres.systemIdentifier !== (this.#system ?? postgres.systemIdentifier)) this.#beginAnew();
    this.#system = postgres.systemIdentifier;
    // Only a change between primary and standby can leave unarchived WAL behind.
    this.#hasUnarchived ||= postgres.kind !== this.#kind;
    this.#kind = postgres.kind;
    const archiver = await this.options.archiver(DEADLINE_MS);
    const before = this.#segmentBytes;
    this.#segmentBytes = archiver?.segmentBytes ?? null;
    this.#tablespaceMark = archiver?.tablespaceMark ?? "";
    this.#command = archiver?.command ?? "";
    if (this.#segmentBytes !== before) this.check.driver.wake();
    if (archiver === null) {
      this.#forget();
      await this.#tell(null);
    } else if (postgres.kind === "primary") await this.#lookAsPrimary(archiver, postgres.timeline);
    else await this.#lookAsStandby(archiver);
    // `archive_mode` changes only when PostgreSQL starts, so without archiving the loop sleeps until the
    // server changes.
    return archiver === null ? { until: isOtherServer } : TURN_MS;
  }

  /** Checks whether a major upgrade or its rollback has replaced the data with this system identifier. */
  #isLeft(system: string | null): boolean {
    return system !== null && this.options.consensus.state.formerSystems?.includes(system) === true;
  }

  /**
   * Returns the members' statuses that are about the archive of the current data. The last status of an
   * unresponsive member may still describe the archive of another major version.
   */
  #reports(): readonly MemberStatus[] {
    const { state, observations } = this.options.consensus;
    const isPresent = ({ postgres }: MemberStatus) =>
      state.formerSystems === undefined ||
      ("systemIdentifier" in postgres && postgres.systemIdentifier === state.systemIdentifier);
    return [...observations.values()].map(({ status }) => status).filter(isPresent);
  }

  #watchForeign(): ForeignTimelineWatch {
    return new ForeignTimelineWatch({
      ...this.options,
      ask: (wal, restoreCommand) => this.#compare(wal, restoreCommand),
      countAsArchived: (wal) => this.#ask({ kind: "mark-wal", wal, as: "archived" }),
    });
  }

  /**
   * Compares a WAL file of the primary with the archive's copy. Most archive commands refuse a file while the
   * archive has a truncated copy of it, so this method tries to replace a truncated copy.
   */
  async #compare(wal: string, restoreCommand: string): Promise<ArchiveAnswer> {
    const { archived, isCutShort } = await this.#ask({ kind: "ask-archive", wal, restoreCommand });
    const [archiveCommand, lineage] = [this.#command, this.options.consensus.state.reign?.lineage];
    if (isCutShort !== true || archiveCommand === "" || lineage == null) return archived;
    try {
      const request = { wal, archiveCommand, restoreCommand, ancestors: lineage.ancestors };
      return (await this.#ask({ ...request, kind: "offer-wal" })).offered === "same" ? "same" : archived;
    } catch (error) {
      this.options.log.info("archive.offer-failed", { wal, error: messageOf(error) });
      return archived;
    }
  }

  #watchGaps(): TimelineGaps {
    return new TimelineGaps({
      ...this.options,
      isInArchive: async (wal, restoreCommand) =>
        (await this.#ask({ kind: "ask-archive", wal, restoreCommand })).archived !== "absent",
      mark: (wal, as) => this.#ask({ kind: "mark-wal", wal, as }),
    });
  }

  /**
   * Has a placeholder history file archived for each timeline number that this timeline's history has
   * skipped.
   * @returns the names of the history files of the skipped numbers.
   */
  async #closeGaps(archiver: ArchiverReport, timeline: TimelineId): Promise<readonly string[]> {
    const lineage = this.options.consensus.state.reign?.lineage;
    const restoreCommand = this.#restoreCommand();
    if (lineage?.timeline !== timeline || restoreCommand === null) return [];
    const skipped = skippedHistories(lineage, null);
    await this.#gaps.withdrawRefused(skipped, archiver);
    void this.#gaps.close(timeline, skippedHistories(lineage, this.#fromWal), restoreCommand);
    return skipped;
  }

  /**
   * Forgets everything about the previous data's archive. Each major version has a separate archive, in which
   * the same names mean different files.
   */
  #beginAnew(): void {
    this.#forget();
    this.#foreign = this.#watchForeign();
    this.#gaps = this.#watchGaps();
    this.#told = null;
    this.#settledTimeline = null;
    this.#triedAtMs.clear();
    this.#hasConflict = false;
    this.#filled = null;
  }

  #forget(): void {
    this.#status = null;
    this.#lastWal = undefined;
    this.#fromWal = null;
    this.#completeAt = null;
    this.#firstTaken = null;
    this.#hasNewGap = false;
    this.#trials.clear();
  }

  async #lookAsStandby(archiver: ArchiverReport): Promise<void> {
    const { consensus } = this.options;
    const { reign } = consensus.state;
    const primary = this.#reports().find(({ memberId }) => memberId === reign?.primaryId);
    const archive = primary?.postgres.kind === "primary" ? primary.archive : undefined;
    this.#trials.clear();
    this.#firstTaken = null;
    const before = this.#fromWal;
    if (archive !== undefined) {
      this.#lastWal = archive.lastWal;
      this.#fromWal = archive.fromWal ?? null;
    }
    // A standby cluster has no primary that reports on the archive. The supervisor must still know that an
    // archive exists, so that at a promotion it retains the source's last WAL for archiving.
    if (consensus.state.following != null && this.#lastWal === undefined) this.#lastWal = await this.#noted();
    if (this.#lastWal === undefined) return;
    const isFilled = before !== null && laterWal(before, this.#fromWal) !== this.#fromWal;
    await this.#tell({
      lastWal: this.#lastWal,
      fromWal: this.#fromWal,
      ...(isFilled ? { filledBefore: before } : {}),
    });
    if (archive !== undefined) await this.#settleUnarchived(archive, archiver);
    this.#status = { lastWal: this.#lastWal, fromWal: this.#fromWal, ...this.#filled };
  }

  /**
   * Handles the WAL that this member did not archive while it was the primary. Files that the current primary
   * had already removed are archived from this host, and files that are not needed are dropped.
   */
  async #settleUnarchived(archive: ArchiveStatus, { command }: ArchiverReport): Promise<void> {
    const { consensus, clock, log } = this.options;
    const { lineage = null } = consensus.state.reign ?? {};
    const { fromWal = null } = archive;
    if (this.#filled?.filledBefore !== fromWal) this.#filled = null;
    if (!this.#hasUnarchived || lineage === null) return;
    const { unarchivedWal } = await this.#ask({ kind: "list-unarchived-wal" });
    const { files, fromWal: knownFrom } = unarchivedWal;
    this.#hasUnarchived = files.length > 0;
    const restoreCommand = this.#restoreCommand();
    const view = { files, lineage, archive, triedAtMs: this.#triedAtMs, nowMs: clock.nowMs() };
    for (const { wal, what, why } of decideUnarchived(view)) {
      log.info("archive.unarchived", { wal, what, why });
      if (what === "archive") {
        // Nothing in the archive may be overwritten, and without `restore_command` the archive cannot be
        // checked first.
        if (restoreCommand === null || command === null || command === "") return;
        this.#triedAtMs.set(wal, view.nowMs);
        const { archived } = await this.#ask({
          kind: "archive-wal",
          wal,
          archiveCommand: command,
          restoreCommand,
        });
        this.#hasConflict ||= archived === "other";
        const isLast = !files.some((each) => each.wal > wal && fromWal !== null && each.wal < fromWal);
        if (isLast && !this.#hasConflict && fromWal !== null && knownFrom !== null)
          this.#filled = { fromWal: knownFrom, filledBefore: fromWal };
      }
      await this.#ask({ kind: "forget-wal", wal });
    }
  }

  /** Moves `fromWal` back if a former primary reports that it has filled the gap before that file. */
  async #noteFilled(): Promise<void> {
    const before = this.#fromWal;
    if (before === null) return;
    const filled = this.#reports().find(({ archive }) => archive?.filledBefore === before);
    const { fromWal = null } = filled?.archive ?? {};
    if (fromWal === null) return;
    this.#fromWal = fromWal;
    await this.#tell({ lastWal: this.#lastWal ?? null, fromWal, filledBefore: before });
  }

  async #lookAsPrimary(archiver: ArchiverReport, timeline: TimelineId): Promise<void> {
    this.#lastWal ??= this.#knownByOthers();
    await this.#tell({ lastWal: this.#lastWal, fromWal: this.#fromWal });
    const isSettled = this.#settledTimeline === timeline && archiver.failedWal === null;
    const inheritedWal = isSettled ? null : (await this.#ask({ kind: "list-inherited-wal" })).inheritedWal;
    const { files: listed = [], fromWal = null } = inheritedWal ?? {};
    const skipped = await this.#closeGaps(archiver, timeline);
    const files = listed.filter(({ wal }) => !skipped.includes(wal));
    this.#fromWal = laterWal(this.#fromWal, fromWal);
    this.#settledTimeline = files.length === 0 ? timeline : null;
    // Until all inherited files are archived, the archive has a gap before the segment that it accepted last.
    const taken = SEGMENT.test(archiver.lastWal ?? "") ? archiver.lastWal : null;
    if (taken !== null && timelineOfWal(taken) === timeline) this.#firstTaken ??= taken;
    const isNewer = taken !== null && taken > (this.#lastWal ?? "");
    if (files.length === 0 && isNewer) {
      this.#lastWal = archiver.lastWal;
      if (this.#fromWal === null || this.#hasNewGap) this.#fromWal = this.#firstTaken ?? taken;
      this.#hasNewGap = false;
    }
    // `completeAt` is also set if this member has just started, and has learned `lastWal` from the other
    // members.
    if (taken !== null && taken === this.#lastWal)
      this.#completeAt = archiver.lastWrittenAt ?? this.#completeAt;
    await this.#noteFilled();
    const conflicts = await this.#settle(files, archiver);
    const foreignFrom = this.#foreign.look(timeline, archiver, this.#restoreCommand());
    const { lastTakenAt, waiting } = archiver;
    this.#status = {
      lastWal: this.#lastWal,
      fromWal: this.#fromWal,
      completeAt: this.#completeAt,
      lastTakenAt,
      waiting,
      ...this.#filled,
      ...(conflicts.length === 0 ? {} : { conflicts }),
      ...(foreignFrom === null ? {} : { foreignFrom }),
    };
    await this.#settleUnarchived(this.#status, archiver);
  }

  /**
   * Returns the `lastWal` that the supervisor has stored, which may date from when this site accepted writes.
   * Returns undefined if the supervisor's release is too old to report that field.
   */
  async #noted(): Promise<string | null | undefined> {
    if (this.#told === JSON.stringify(null)) return null;
    return (await this.#ask({ kind: "list-inherited-wal" })).inheritedWal.lastWal;
  }

  /**
   * Returns the newest `lastWal` in the members' statuses. A primary whose member has just started has no
   * value of its own.
   */
  #knownByOthers(): string | null {
    const known = this.#reports().map(({ archive }) => archive?.lastWal ?? "");
    return known.sort().at(-1) || null;
  }

  /**
   * Runs the steps that `decideArchive` chooses for the inherited files.
   * @returns the first few files for which the archive has different contents under the same name.
   */
  async #settle(files: readonly InheritedFile[], archiver: ArchiverReport): Promise<readonly string[]> {
    const { clock, log } = this.options;
    const isListed = new Set(files.map(({ wal }) => wal));
    for (const wal of this.#trials.keys()) if (!isListed.has(wal)) this.#trials.delete(wal);
    const restoreCommand = this.#restoreCommand();
    const canAsk = restoreCommand !== null;
    const view: ArchiveView = {
      files,
      archiver,
      trials: this.#trials,
      canAsk,
      nowMs: clock.nowMs(),
      lastWal: this.#lastWal ?? null,
    };
    for (const step of decideArchive(view)) {
      const { wal, what, why } = step;
      log.info("archive.inherited", { wal, what, why });
      this.#hasNewGap ||= step.leavesGap === true;
      if (what !== "ask") await this.#ask({ kind: "mark-wal", wal, as: MARKS[what] });
      const answer = what === "ask" ? await this.#compare(wal, restoreCommand ?? "") : undefined;
      this.#trials.set(wal, afterStep(step, view, answer));
    }
    const others = [...this.#trials].filter(([, { asked }]) => asked?.answer === "other");
    return others.map(([wal]) => wal).slice(0, CONFLICTS_TOLD);
  }

  #restoreCommand(): string | null {
    return restoreCommandOf(this.options.consensus.state.spec) || null;
  }

  async #tell(noted: NotedArchive | null): Promise<void> {
    const { state } = this.options.consensus;
    const lastAncestors =
      noted?.lastWal == null ? null : recordedAncestors(state, timelineOfWal(noted.lastWal));
    const archive = noted === null || lastAncestors === null ? noted : { ...noted, lastAncestors };
    const told = JSON.stringify(archive);
    if (told === this.#told) return;
    await this.#ask({ kind: "note-archive", archive });
    this.#told = told;
  }

  #ask<Kind extends MessageKind>(request: RequestOfKind<Kind>) {
    return ask(this.options.supervisor, request);
  }
}

const SEGMENT = /^[0-9A-F]{24}$/;
/**
 * The archive status that the supervisor gives a file for each step: `offered` creates the `.ready` file,
 * `archived` creates the `.done` file, and `kept` leaves the WAL file with neither.
 */
const MARKS = { offer: "offered", "put-aside": "kept", "count-as-archived": "archived" } as const;
