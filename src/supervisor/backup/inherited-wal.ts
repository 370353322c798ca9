/**
 * Makes sure that the WAL which a new primary received from its predecessor reaches the archive.
 *
 * A standby creates a `.done` archive status file for all WAL that it receives, even if the old primary never
 * archived that WAL. So before a promotion, the supervisor removes the `.done` files of all WAL that is not
 * known to be in the archive. No checkpoint removes a WAL file without a status file, and the member then has
 * PostgreSQL archive these files.
 */
import { readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { Log } from "../../base/log.ts";
import {
  type InheritedWalFile,
  laterWal,
  type RecordedArchive,
  timelineOfWal,
  WAL_FILE,
} from "../../cluster/backup/archive.ts";
import { writeAtomically, writeDurably } from "../../disk/durable-file.ts";
import {
  type ArchivedHistory,
  firstSegmentAfterArchiveGap,
  lastWalOnHistory,
  readArchiveStatusFiles,
  setArchiveStatusFile,
  syncArchiveStatusFiles,
  unarchivedAfterAbandonedTimeline,
  unarchivedAmong,
} from "../../postgres/backup/archive-status.ts";
import { fillPlaceholder } from "../../postgres/backup/taken-timelines.ts";
import { readJson } from "../json-file.ts";
import type { LocalData } from "../local-data.ts";
import type { SupervisorRequest } from "../socket/protocol.ts";
import type { StatePaths } from "../state-directory.ts";
import { ArchiveFiles } from "./archive-files.ts";
import { endAsyncArchiving } from "./archive-spool.ts";
import { UnarchivedWal } from "./unarchived-wal.ts";

export interface InheritedWalOptions {
  readonly paths: StatePaths;
  readonly data: LocalData;
  readonly log: Log;
}

/** Holds the supervisor's record of what the archive has, and manages the WAL that the archive may lack. */
export class InheritedWal {
  readonly #options: InheritedWalOptions;
  readonly #walDirectory: string;
  /** The record of what the archive has. Null if the cluster has no archive. */
  #archiveRecord: RecordedArchive | null;
  readonly archive: ArchiveFiles;
  readonly unarchived: UnarchivedWal;

  constructor(options: InheritedWalOptions) {
    this.#options = options;
    this.#walDirectory = join(options.paths.dataDirectory, "pg_wal");
    const read = readJson(options.paths.archiveFile);
    // The file is not synced. If it is outdated or unreadable, the only effect is that some files are offered
    // to the archive although it has them.
    this.#archiveRecord = read.ok ? (read.value as RecordedArchive | null) : { lastWal: null, fromWal: null };
    this.archive = new ArchiveFiles(options);
    this.unarchived = new UnarchivedWal({ ...options, fromWal: () => this.fromWal, archive: this.archive });
  }

  /** The WAL file from which on the archive has no gap, or null if that is unknown. */
  get fromWal(): string | null {
    return this.#archiveRecord?.fromWal ?? null;
  }

  /** The WAL file up to which the archive has all files, or null if none is known to be archived. */
  get lastWal(): string | null {
    return this.#archiveRecord?.lastWal ?? null;
  }

  /**
   * Records how far the archive has all WAL, as the member knows it.
   * @param archive null if the cluster has no archive.
   */
  recordArchive(archive: RecordedArchive | null): void {
    const recordedFromWal = this.fromWal;
    // A gap that this supervisor has recorded remains until it is reported as filled, even if the member
    // sends an earlier `fromWal`.
    const isFilled = archive?.filledBefore !== undefined && archive.filledBefore === recordedFromWal;
    const fromWal = isFilled ? archive.fromWal : laterWal(archive?.fromWal ?? null, recordedFromWal);
    const newRecord =
      archive === null ? null : { lastWal: archive.lastWal, fromWal, ...this.#ancestorsOfLastWal(archive) };
    if (JSON.stringify(newRecord) === JSON.stringify(this.#archiveRecord)) return;
    writeAtomically(this.#options.paths.archiveFile, `${JSON.stringify(newRecord)}\n`, 0o600);
    this.#archiveRecord = newRecord;
  }

  /**
   * Returns the ancestors of the timeline of `lastWal`, and falls back to the recorded ones while that
   * timeline is unchanged. The cluster state drops a primary's history when it appoints a successor, which is
   * exactly when the supervisor needs that history.
   */
  #ancestorsOfLastWal({ lastWal, lastAncestors }: RecordedArchive): Pick<RecordedArchive, "lastAncestors"> {
    if (lastAncestors !== undefined) return { lastAncestors };
    const { lastWal: previousLastWal = null, lastAncestors: recordedAncestors } = this.#archiveRecord ?? {};
    if (recordedAncestors === undefined || lastWal === null || previousLastWal === null) return {};
    return timelineOfWal(lastWal) === timelineOfWal(previousLastWal)
      ? { lastAncestors: recordedAncestors }
      : {};
  }

  /**
   * Discards the record of the archive and the retained unarchived WAL. Call it before data of another major
   * version replaces the current data.
   */
  forget(): void {
    this.unarchived.forgetAll();
    // A start must not fall back to the parameters of the last successful start, because they name the former
    // archive.
    rmSync(this.#options.paths.startedFile, { force: true });
    this.recordArchive(null);
  }

  /**
   * Preserves unarchived WAL before a start. PostgreSQL starts as a standby, and then removes WAL even if it
   * has not archived it.
   */
  async beforeStart(): Promise<void> {
    endAsyncArchiving(this.#options.paths.spoolDirectory, this.#options.log);
    await this.forgetIfSystemChanged();
    this.unarchived.retain();
  }

  /**
   * Calls `forget` if the data's system identifier has changed. Call it before a clone too, because a clone
   * may bring data of another major version, whose archive must not get any of the retained WAL.
   */
  async forgetIfSystemChanged(): Promise<void> {
    const { data, paths, log } = this.#options;
    try {
      const currentSystem = (await data.readControl())?.systemIdentifier;
      const read = readJson(paths.archiveSystemFile);
      const recordedSystem = read.ok ? read.value : null;
      if (currentSystem === undefined || currentSystem === recordedSystem) return;
      if (recordedSystem !== null) this.forget();
      writeDurably(paths.archiveSystemFile, `${JSON.stringify(currentSystem)}\n`);
    } catch (error) {
      // A failure is only logged, because it must not prevent a start.
      log.warn("supervisor.wal.inherited-unseen", { message: String(error) });
    }
  }

  /**
   * Removes the `.done` status files of the WAL that the archive may lack, and records a gap if some of that
   * WAL is already gone. Call it before a promotion, after the WAL receiver has exited. Errors are only
   * logged, because the archive must never block a promotion.
   *
   * @param isRecovered whether the data is a recovered backup. Its WAL came from the archive, which may
   * refuse every file that is offered again.
   */
  async clearDoneStatuses(isRecovered: boolean): Promise<void> {
    const { log } = this.#options;
    try {
      const history = await this.#history();
      if (history === null) return;
      const statuses = readArchiveStatusFiles(this.#walDirectory);
      const lastWal = isRecovered ? history.lastWal : lastWalOnHistory(history);
      const doneFiles = [...statuses.keys()].filter((name) => statuses.get(name) === "done");
      const files = unarchivedAmong(doneFiles, { ...history, lastWal });
      for (const name of files) setArchiveStatusFile(this.#walDirectory, name, null);
      if (files.length > 0) log.info("supervisor.wal.inherited", { files: files.length, first: files[0] });
      const after = lastWal ?? history.lastWal;
      const fromWal = firstSegmentAfterArchiveGap(readdirSync(this.#walDirectory), {
        ...history,
        lastWal: after,
      });
      if (fromWal === null) return;
      this.recordArchive({ lastWal: history.lastWal, fromWal });
      log.error("supervisor.wal.lost-to-archive", { after, before: fromWal });
    } catch (error) {
      log.error("supervisor.wal.inherited-unseen", { message: String(error) });
    }
  }

  /**
   * On a primary, lists the files of earlier timelines that are not known to be in the archive, sorted by
   * name.
   */
  async list(): Promise<readonly InheritedWalFile[]> {
    const history = await this.#history();
    if (history === null) return [];
    const statuses = readArchiveStatusFiles(this.#walDirectory);
    const timelinePrefix = history.timeline.toString(16).toUpperCase().padStart(8, "0");
    const readyFiles = [...statuses].flatMap(([name, status]) =>
      status === "ready" && WAL_FILE.test(name) ? name : [],
    );
    const names = readdirSync(this.#walDirectory);
    const unarchivedFiles = unarchivedAmong(names, history);
    // Copied data has history files without archive status files. So if no file of this history is known to
    // be archived, only a `.ready` status is evidence that the archive lacks a history file.
    const isAnyKnownArchived = lastWalOnHistory(history) !== null;
    const doubtedFiles = new Set(
      unarchivedAfterAbandonedTimeline(names, history).filter(
        (name) => isAnyKnownArchived || !name.endsWith(".history") || statuses.get(name) === "ready",
      ),
    );
    return [...new Set([...readyFiles, ...unarchivedFiles, ...doubtedFiles])]
      .filter((name) => !name.startsWith(timelinePrefix) && statuses.get(name) !== "done")
      .sort()
      .map((wal) => ({
        wal,
        isOffered: statuses.get(wal) === "ready",
        ...(doubtedFiles.has(wal) ? { isDoubted: true } : {}),
      }));
  }

  /**
   * Sets a WAL file's archive status. With `offered`, PostgreSQL archives the file. With `kept`, the file is
   * neither archived nor removed for now. With `archived`, PostgreSQL may remove the file.
   */
  mark({ wal, as }: SupervisorRequest<"mark-wal">): void {
    const statusByRequest = { offered: "ready", kept: null, archived: "done" } as const;
    if (as === "offered" && wal.endsWith(".history")) fillPlaceholder(join(this.#walDirectory, wal));
    setArchiveStatusFile(this.#walDirectory, wal, statusByRequest[as]);
    syncArchiveStatusFiles(this.#walDirectory);
  }

  async #history(): Promise<ArchivedHistory | null> {
    const { data } = this.#options;
    const control = this.#archiveRecord === null ? null : await data.readControl();
    if (this.#archiveRecord === null || control === null) return null;
    const { ancestors, ancestorsOf } = data.history(control.timeline);
    const timeline = ancestorsOf ?? control.timeline;
    return { ...this.#archiveRecord, timeline, ancestors, segmentBytes: control.walSegmentBytes };
  }
}
