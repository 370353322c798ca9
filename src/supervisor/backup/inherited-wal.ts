/**
 * WAL that a new primary has from the one before it, and that may not be in the archive. PostgreSQL counts it as archived on a standby. So
 * the marks are taken away before a promotion: then no checkpoint removes these files, and the member has them archived.
 */
import { readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { Log } from "../../base/log.ts";
import {
  type InheritedFile,
  laterWal,
  type NotedArchive,
  timelineOfWal,
  WAL_FILE,
} from "../../cluster/backup/archive.ts";
import { writeDurably, writeWhole } from "../../disk/durable-file.ts";
import {
  type ArchivedHistory,
  doubtedAmong,
  firstAfterGap,
  readArchiveMarks,
  setArchiveMark,
  syncArchiveMarks,
  unarchivedAmong,
  vouchedWal,
} from "../../postgres/backup/archive-status.ts";
import { fillPlaceholder } from "../../postgres/backup/taken-timelines.ts";
import { readJson } from "../json-file.ts";
import type { LocalData } from "../local-data.ts";
import type { SupervisorRequest } from "../socket/protocol.ts";
import type { StatePaths } from "../state-directory.ts";
import { ArchiveFiles } from "./archive-files.ts";
import { UnarchivedWal } from "./unarchived-wal.ts";

export interface InheritedWalOptions {
  readonly paths: StatePaths;
  readonly data: LocalData;
  readonly log: Log;
}

/** Keeps what is known of the archive, and the WAL that it may lack. */
export class InheritedWal {
  readonly #options: InheritedWalOptions;
  readonly #walDirectory: string;
  /** Null: the cluster has no archive. */
  #noted: NotedArchive | null;
  readonly archive: ArchiveFiles;
  readonly unarchived: UnarchivedWal;

  constructor(options: InheritedWalOptions) {
    this.#options = options;
    this.#walDirectory = join(options.paths.dataDirectory, "pg_wal");
    const read = readJson(options.paths.archiveFile);
    // Not synced: with an older name, or none, some files are offered to the archive that it has.
    this.#noted = read.ok ? (read.value as NotedArchive | null) : { lastWal: null, fromWal: null };
    this.archive = new ArchiveFiles(options);
    this.unarchived = new UnarchivedWal({ ...options, fromWal: () => this.fromWal, archive: this.archive });
  }

  /** As in `NotedArchive`. */
  get fromWal(): string | null {
    return this.#noted?.fromWal ?? null;
  }

  /** The same. */
  get lastWal(): string | null {
    return this.#noted?.lastWal ?? null;
  }

  /** How far the archive has all WAL, as the member knows it. Null: there is no archive. */
  note(archive: NotedArchive | null): void {
    const known = this.fromWal;
    // A gap that was seen here stays one, whatever a member knew before, until it is filled.
    const isFilled = archive?.filledBefore !== undefined && archive.filledBefore === known;
    const fromWal = isFilled ? archive.fromWal : laterWal(archive?.fromWal ?? null, known);
    const noted = archive === null ? null : { lastWal: archive.lastWal, fromWal, ...this.#parents(archive) };
    if (JSON.stringify(noted) === JSON.stringify(this.#noted)) return;
    writeWhole(this.#options.paths.archiveFile, `${JSON.stringify(noted)}\n`, 0o600);
    this.#noted = noted;
  }

  /** The cluster state forgets a primary's history when it appoints the next, which is just when it is needed here. */
  #parents({ lastWal, lastAncestors }: NotedArchive): Pick<NotedArchive, "lastAncestors"> {
    if (lastAncestors !== undefined) return { lastAncestors };
    const { lastWal: before = null, lastAncestors: kept } = this.#noted ?? {};
    if (kept === undefined || lastWal === null || before === null) return {};
    return timelineOfWal(lastWal) === timelineOfWal(before) ? { lastAncestors: kept } : {};
  }

  /** Call it before the data of another major takes the place of the present one. */
  forget(): void {
    this.unarchived.forgetAll();
    // No start may fall back to parameters that name the former archive.
    rmSync(this.#options.paths.startedFile, { force: true });
    this.note(null);
  }

  /** PostgreSQL starts as a standby, and removes WAL that it has not archived. */
  async beforeStart(): Promise<void> {
    await this.followData();
    this.unarchived.keep();
  }

  /** Call it before a clone, too: that may bring data of another major, whose archive must get none of the kept WAL. */
  async followData(): Promise<void> {
    const { data, paths, log } = this.#options;
    try {
      const present = (await data.readControl())?.systemIdentifier;
      const read = readJson(paths.archiveSystemFile);
      const known = read.ok ? read.value : null;
      if (present === undefined || present === known) return;
      if (known !== null) this.forget();
      writeDurably(paths.archiveSystemFile, `${JSON.stringify(present)}\n`);
    } catch (error) {
      // No start waits for it.
      log.warn("supervisor.wal.inherited-unseen", { message: String(error) });
    }
  }

  /**
   * Call it before a promotion, after the WAL receiver has ended. No archive holds up a promotion.
   *
   * @param isRecovered the data is a recovered backup. Its WAL came from the archive, which may refuse each file that is offered again.
   */
  async unmark(isRecovered: boolean): Promise<void> {
    const { log } = this.#options;
    try {
      const history = await this.#history();
      if (history === null) return;
      const marks = readArchiveMarks(this.#walDirectory);
      const lastWal = isRecovered ? history.lastWal : vouchedWal(history);
      const marked = [...marks.keys()].filter((name) => marks.get(name) === "done");
      const files = unarchivedAmong(marked, { ...history, lastWal });
      for (const name of files) setArchiveMark(this.#walDirectory, name, null);
      if (files.length > 0) log.info("supervisor.wal.inherited", { files: files.length, first: files[0] });
      const after = lastWal ?? history.lastWal;
      const fromWal = firstAfterGap(readdirSync(this.#walDirectory), { ...history, lastWal: after });
      if (fromWal === null) return;
      this.note({ lastWal: history.lastWal, fromWal });
      log.error("supervisor.wal.lost-to-archive", { after, before: fromWal });
    } catch (error) {
      log.error("supervisor.wal.inherited-unseen", { message: String(error) });
    }
  }

  /** Of a primary: the files of earlier timelines that are not in the archive, as far as anybody knows, in their order. */
  async list(): Promise<readonly InheritedFile[]> {
    const history = await this.#history();
    if (history === null) return [];
    const marks = readArchiveMarks(this.#walDirectory);
    const own = history.timeline.toString(16).toUpperCase().padStart(8, "0");
    const waiting = [...marks].flatMap(([name, mark]) =>
      mark === "ready" && WAL_FILE.test(name) ? name : [],
    );
    const names = readdirSync(this.#walDirectory);
    const lacking = unarchivedAmong(names, history);
    // A copy has its history files without marks. So where nothing is vouched for, only one that waits is a sign that the archive lacks it.
    const isVouched = vouchedWal(history) !== null;
    const doubted = new Set(
      doubtedAmong(names, history).filter(
        (name) => isVouched || !name.endsWith(".history") || marks.get(name) === "ready",
      ),
    );
    return [...new Set([...waiting, ...lacking, ...doubted])]
      .filter((name) => !name.startsWith(own) && marks.get(name) !== "done")
      .sort()
      .map((wal) => ({
        wal,
        isOffered: marks.get(wal) === "ready",
        ...(doubted.has(wal) ? { isDoubted: true } : {}),
      }));
  }

  /** `offered`: PostgreSQL archives it. `kept`: it stays, and nobody archives it now. `archived`: it may be removed. */
  mark({ wal, as }: SupervisorRequest<"mark-wal">): void {
    const marks = { offered: "ready", kept: null, archived: "done" } as const;
    if (as === "offered" && wal.endsWith(".history")) fillPlaceholder(join(this.#walDirectory, wal));
    setArchiveMark(this.#walDirectory, wal, marks[as]);
    syncArchiveMarks(this.#walDirectory);
  }

  async #history(): Promise<ArchivedHistory | null> {
    const { data } = this.#options;
    const control = this.#noted === null ? null : await data.readControl();
    if (this.#noted === null || control === null) return null;
    const { ancestors, ancestorsOf } = data.history(control.timeline);
    const timeline = ancestorsOf ?? control.timeline;
    return { ...this.#noted, timeline, ancestors, segmentBytes: control.walSegmentBytes };
  }
}
