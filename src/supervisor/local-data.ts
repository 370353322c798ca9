import { existsSync, linkSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { Clock } from "../base/clock.ts";
import type { ClusterId, TimelineId } from "../base/ids.ts";
import type { Log } from "../base/log.ts";
import { comparePositions, formatLsn, type Lsn, type Position } from "../base/lsn.ts";
import { messageOf } from "../base/message-of.ts";
import type { Result } from "../base/result.ts";
import { MAKE_ROOM } from "../cluster/adopt/make-room.ts";
import { historyFileName } from "../cluster/backup/archive.ts";
import type { FoundData, NotedData, OtherData } from "../cluster/failover/noted-data.ts";
import type { ForkCare } from "../cluster/machine-request.ts";
import { removeDurably, writeDurably, writeWhole } from "../disk/durable-file.ts";
import { mountPointsUnder } from "../disk/mount-point.ts";
import { completeBegunSegments } from "../postgres/backup/begun-segments.ts";
import { type ControlData, formOf } from "../postgres/control-data.ts";
import { readOwnControl } from "../postgres/control-file.ts";
import {
  type DirectoryContents,
  inspectDataDirectory,
  markDataDirectory,
} from "../postgres/data-directory.ts";
import { archiveFork } from "../postgres/replication/rewind.ts";
import { newestHistory, readAncestors } from "../postgres/wal/timeline-history.ts";
import { readTimelineMark } from "../postgres/wal/timeline-mark.ts";
import { oldestWal } from "../postgres/wal/wal-held.ts";
import { lookAtExisting } from "./adopt/other-manager.ts";
import { withPatroni } from "./adopt/patroni-files.ts";
import { readJson, readJsonOrWarn } from "./json-file.ts";
import type { Postmaster } from "./postmaster.ts";
import type { Programs } from "./programs.ts";
import type { DataDirectory, SupervisorReport } from "./socket/protocol.ts";
import { RequestRefused, unavailable } from "./socket/refused.ts";
import type { StatePaths } from "./state-directory.ts";

/** The contents of the file that marks a damaged data directory. */
interface DistrustMark {
  readonly reason: string;
  readonly directory: DataDirectory;
}

/** Data of this cluster that is not what the member had. */
export interface Other extends OtherData {
  readonly found: FoundData;
  readonly clusterId: ClusterId;
}

const FORKS_KEPT = 3;
/** For a history file whose number is not the next, as after a recovery that passed over numbers in the archive. */
const LIST_EVERY_MS = 1_000;

export interface LocalDataOptions {
  readonly paths: StatePaths;
  readonly installation: Programs;
  readonly postmaster: Postmaster;
  readonly clock: Clock;
  readonly log: Log;
}

/** The state of the data directory, and whether it can be trusted. */
export class LocalData {
  readonly #options: LocalDataOptions;
  readonly #paths: StatePaths;
  #needsClone: string | null;
  /** Also while it is being read, so that callers share one run of `pg_controldata`. */
  #control: { readonly key: string; readonly read: Promise<Result<ControlData, string>> } | null = null;
  #isControlInDoubt = false;
  #mark: { readonly key: string; readonly mark: string } | null = null;
  #listed: {
    readonly pid: number;
    readonly atMs: number;
    readonly newest: TimelineId | null;
  } | null = null;
  #noted: NotedData | null;
  #confirmed: Position | null;
  /** The latest verdict of `data-watch.ts`. It is on no disk. Null: the data is the member's own, or there is none. */
  other: Other | null = null;

  constructor(options: LocalDataOptions) {
    this.#options = options;
    this.#paths = options.paths;
    const noted = readJson(options.paths.notedDataFile);
    // Not synced. Without it, other data that somebody has put there is taken for this member's.
    this.#noted = noted.ok ? (noted.value as NotedData | null) : null;
    this.#confirmed = readJsonOrWarn<Position>(
      options.paths.confirmedWalFile,
      options.log,
      "no WAL is known to be damaged",
    );
    const mark = this.#readMark();
    this.#needsClone = mark.ok ? (mark.value?.reason ?? null) : whyDistrusted(mark.error);
    if (!mark.ok)
      options.log.warn("supervisor.file.damaged", { message: mark.error, taken: this.#needsClone });
  }

  /** Why only a clone can repair this directory. Null: it is not so. */
  get needsClone(): string | null {
    return this.other === null ? this.#needsClone : null;
  }

  /** Only a clone can repair the present data. False also where somebody has put other data in its place. */
  get isDistrusted(): boolean {
    const { distrustedFile } = this.#paths;
    if (this.#needsClone === null) return false;
    if (!existsSync(distrustedFile) || !existsSync(this.#controlFile)) return true;
    return readFileSync(distrustedFile).equals(readFileSync(this.#controlFile));
  }

  /** Durably marks the directory as damaged, whatever happens to this process. */
  distrust(reason: string, directory: DataDirectory): void {
    const mark: DistrustMark = { reason, directory };
    writeDurably(this.#paths.rewindMarkFile, `${JSON.stringify(mark)}\n`);
    this.#keepControlFile();
  }

  /** As a hard link, since a rewind writes this file in place. */
  #keepControlFile(): void {
    const { distrustedFile } = this.#paths;
    // What was distrusted is being removed already.
    if (!existsSync(this.#controlFile)) return;
    rmSync(distrustedFile, { force: true });
    try {
      linkSync(this.#controlFile, distrustedFile);
    } catch (error) {
      // Then a backup that somebody restores there by hand is replaced, too.
      this.#options.log.info("supervisor.data.not-pinned", { why: messageOf(error) });
    }
  }

  /** Like `distrust`, but also reports it at once, not only in the next supervisor. */
  giveUpOn(reason: string, directory: DataDirectory): void {
    this.#needsClone = reason;
    this.other = null;
    // This comes last because it fails on a disk that a rewind has filled. The mark from before that rewind stands then.
    this.distrust(reason, directory);
  }

  /** The data is complete again, and other data than before. */
  trust(): void {
    // Other data can have a timeline with the same number and beginning.
    this.#mark = null;
    this.#needsClone = null;
    this.other = null;
    this.forgetNoted();
    if (this.#confirmed !== null) removeDurably(this.#paths.confirmedWalFile);
    this.#confirmed = null;
    rmSync(this.#paths.tablespacesEmptiedFile, { force: true });
    removeDurably(this.#paths.rewindMarkFile);
    rmSync(this.#paths.distrustedFile, { force: true });
  }

  /** What the data was when it was looked at last (`data-watch.ts`). Null: that says nothing of the present data. */
  get noted(): NotedData | null {
    return this.#noted;
  }

  note(noted: NotedData): void {
    const text = JSON.stringify(noted);
    if (text === JSON.stringify(this.#noted)) return;
    writeWhole(this.#paths.notedDataFile, `${text}\n`, 0o600);
    this.#noted = noted;
  }

  /** As `confirmedWal` in the supervisor's report. */
  get confirmed(): Position | null {
    return this.other === null ? this.#confirmed : null;
  }

  /** Call it for a standby with damaged WAL. A restart makes PostgreSQL forget how far it has confirmed WAL, and take the damage for the end. */
  noteConfirmed(position: Position): void {
    if (this.#confirmed !== null && comparePositions(position, this.#confirmed) <= 0) return;
    this.#confirmed = position;
    try {
      writeDurably(this.#paths.confirmedWalFile, `${JSON.stringify(position)}\n`);
    } catch (error) {
      // The damage has to be reported on a full disk, too.
      this.#options.log.warn("supervisor.wal.damage-not-noted", { why: messageOf(error) });
    }
  }

  /** Before a recovery writes into the tablespaces of data that is away. */
  noteOverwritten(): void {
    if (this.#noted === null) return;
    this.#noted = { ...this.#noted, isOverwritten: true };
    writeDurably(this.#paths.notedDataFile, `${JSON.stringify(this.#noted)}\n`);
  }

  /** Durably: after a crash the present data would not be recognised by it. */
  forgetNoted(): void {
    this.#noted = null;
    removeDurably(this.#paths.notedDataFile);
  }

  /** The control file may have changed. */
  forgetControl(): void {
    this.#isControlInDoubt = true;
  }

  contents(): DirectoryContents {
    const { installation } = this.#options;
    const { dataDirectory } = this.#paths;
    const inspect = () => inspectDataDirectory(dataDirectory, installation.major);
    const first = inspect();
    // A person who restores by hand may bring data of another major than this host had guessed.
    const contents = first.kind === "foreign" && installation.follow(dataDirectory) ? inspect() : first;
    // A backup from before guacamole came has no marker.
    const isUnmarked = contents.kind === "foreign" && contents.systemIdentifier !== undefined;
    return isUnmarked && contents.systemIdentifier === this.other?.found.systemIdentifier
      ? { kind: "ours", clusterId: this.other.clusterId }
      : contents;
  }

  /** Before other data is started or put aside. The reason goes into its own marker, and so goes away with it. */
  markOther(): void {
    const { other } = this;
    if (other?.isFading === true)
      markDataDirectory(this.#paths.dataDirectory, other.clusterId, { foundBy: other.why });
  }

  /** @throws {RequestRefused} if the data is not what the member had. */
  refuseOther(what: string): void {
    if (this.other !== null) throw unavailable(`${what}: ${this.other.why}`);
  }

  requireOurs(what: string): ClusterId {
    const contents = this.contents();
    if (contents.kind === "ours") return contents.clusterId;
    if (contents.kind === "foreign") throw new RequestRefused("foreign", contents.detail);
    throw unavailable(`there is no data in ${this.#paths.dataDirectory} to ${what}`);
  }

  /** A copy takes the place of the directory by renaming it. @throws {RequestRefused} if a disk is mounted there or below. */
  requireRenamable(): void {
    const { dataDirectory } = this.#paths;
    const [mounted] = existsSync(dataDirectory) ? mountPointsUnder(dataDirectory) : [];
    if (mounted === undefined) return;
    throw unavailable(
      `not replaced: ${mounted} is a mount point, which cannot be renamed; mount that disk elsewhere, and replace the mount point with a symbolic link to a directory on it`,
    );
  }

  requireTrusted(what: string): void {
    if (this.needsClone !== null) throw unavailable(`${what}: ${this.needsClone}`);
  }

  get isRunning(): boolean {
    const { postmaster } = this.#options;
    postmaster.adopt();
    return postmaster.running !== null;
  }

  requireStopped(): void {
    const { postmaster } = this.#options;
    postmaster.adopt();
    if (postmaster.running === null) return;
    throw new RequestRefused("running", `PostgreSQL runs (process ${postmaster.running.pid}): stop it first`);
  }

  /**
   * A foreign server is not stopped, and no pledge is given for it. @throws {RequestRefused} if another PostgreSQL works in the
   * directory.
   */
  refuseStranger(): void {
    const pid = this.#options.postmaster.strangerPid;
    if (pid === null) return;
    throw new RequestRefused(
      "foreign",
      `a PostgreSQL server that does not belong to this cluster is running in ${this.#paths.dataDirectory} (process ${pid}); it is left alone`,
    );
  }

  refuseNotEmpty(detail: string | null): RequestRefused {
    const what = detail ?? `${this.#paths.dataDirectory} holds data of this cluster`;
    return new RequestRefused("not-empty", `${what}; nothing was touched. ${MAKE_ROOM}`);
  }

  async inspect(): Promise<DataDirectory> {
    const read = this.needsClone === null ? null : this.#readMark();
    const mark = read?.ok === true ? read.value : null;
    const contents = this.contents();
    if (contents.kind === "absent") return contents;
    const control = contents.kind === "ours" ? await this.readControl() : null;
    // A half-rewound directory can look like anything, so its earlier state is reported beside `needsClone`.
    if (control === null && mark !== null) return mark.directory;
    if (contents.kind === "foreign") {
      const { detail, systemIdentifier } = contents;
      if (systemIdentifier === undefined) return { kind: "foreign", detail };
      const existing = lookAtExisting(this.#paths.dataDirectory, systemIdentifier);
      return { kind: "foreign", detail, existing: withPatroni(existing, this.#paths) };
    }
    if (control === null) {
      return {
        kind: "foreign",
        detail: `pg_controldata cannot read ${this.#paths.dataDirectory}: is it damaged?`,
      };
    }
    const { systemIdentifier, timeline, checkpointLsn, state, consistentAt, limits } = control;
    return {
      kind: "present",
      clusterId: contents.clusterId,
      systemIdentifier,
      timeline,
      checkpointLsn,
      state,
      consistentAt,
      limits,
    };
  }

  /** Copies the WAL after a fork aside, before a rewind or a clone removes it. @returns the directory. */
  async keepFork({ timeline, lsn }: Position, care?: ForkCare): Promise<string> {
    const { dataDirectory, forkedDirectory } = this.#paths;
    const form = formOf(await this.requireControl());
    const fromLsn = Math.max(lsn, readAncestors(dataDirectory, timeline).at(-1)?.endLsn ?? 0);
    // This server may have left that timeline sooner than the other did.
    const own = readAncestors(dataDirectory, newestHistory(dataDirectory) ?? timeline);
    const forkLsn = Math.min(
      fromLsn,
      own.find((each) => each.timeline === timeline)?.endLsn ?? fromLsn,
    ) as Lsn;
    // The restartpoint of a stop may have removed it since the member looked.
    if (care === "whole" && forkLsn < (oldestWal(join(dataDirectory, "pg_wal"), form.segmentBytes) ?? 0))
      throw unavailable(
        `its diverged WAL from ${formatLsn(forkLsn)} on was already removed, and cannot be saved. 'guacamole site set --anew' discards the data of all members, and clones the source again`,
      );
    const keeping = { keep: FORKS_KEPT, isLasting: care !== undefined };
    return archiveFork({ dataDirectory, forkedDirectory, timeline, forkLsn, ...form, ...keeping });
  }

  /** While PostgreSQL runs, the control file lags behind a promotion. So the newest history file counts. */
  history(timeline: TimelineId): Pick<SupervisorReport, "ancestors" | "ancestorsOf"> {
    const { dataDirectory } = this.#paths;
    const ancestorsOf = this.#newestHistory() ?? timeline;
    return { ancestors: readAncestors(dataDirectory, ancestorsOf), ancestorsOf };
  }

  /** Of a running server. A failover has many looks, so thousands of files are not listed at each: PostgreSQL counts timelines up. */
  #newestHistory(): TimelineId | null {
    const { postmaster, clock } = this.#options;
    const { dataDirectory } = this.#paths;
    const { running } = postmaster;
    if (running === null) return null;
    const known = this.#listed;
    const next = join(dataDirectory, "pg_wal", historyFileName(((known?.newest ?? 1) + 1) as TimelineId));
    const isCurrent = known?.pid === running.pid && clock.nowMs() - known.atMs < LIST_EVERY_MS;
    if (isCurrent && !existsSync(next)) return known.newest;
    this.#listed = { pid: running.pid, atMs: clock.nowMs(), newest: newestHistory(dataDirectory) };
    return this.#listed.newest;
  }

  /** As in `SupervisorLook`, for the timeline of this history. It is read once for this data. */
  async timelineMark({
    ancestors,
    ancestorsOf,
  }: Pick<SupervisorReport, "ancestors" | "ancestorsOf">): Promise<string | null> {
    const beganAt = ancestors.at(-1)?.endLsn;
    if (ancestorsOf === null || beganAt === undefined) return null;
    const key = `${ancestorsOf}:${beganAt}`;
    if (this.#mark?.key === key) return this.#mark.mark;
    const control = await this.readControl();
    if (control === null) return null;
    const mark = readTimelineMark(
      join(this.#paths.dataDirectory, "pg_wal"),
      ancestorsOf,
      beganAt,
      formOf(control),
    );
    this.#mark = mark === null ? null : { key, mark };
    return mark;
  }

  /**
   * Call it before PostgreSQL reads its WAL files: at a start, at the end of a recovery, and for a rewind. Then it finds all WAL that
   * it had (F1).
   *
   * @throws errors of the file system.
   */
  async completeWal(): Promise<void> {
    const control = await this.readControl();
    if (control === null) return;
    const isStopped = this.#options.postmaster.running === null;
    const completed = await completeBegunSegments(
      join(this.#paths.dataDirectory, "pg_wal"),
      formOf(control),
      isStopped,
    );
    if (completed.length > 0) this.#options.log.warn("supervisor.wal.completed", { segments: completed });
  }

  /**
   * The control file, read once while PostgreSQL runs (SQL knows better then), and otherwise after each change. Null: it cannot be
   * read.
   */
  async readControl(): Promise<ControlData | null> {
    const { postmaster, installation, log } = this.#options;
    const kept = this.#control;
    const isTrusted = kept !== null && postmaster.running !== null && !this.#isControlInDoubt;
    const key = isTrusted ? kept.key : this.#controlKey();
    const isCurrent = kept?.key === key;
    this.#isControlInDoubt = false;
    const control = isCurrent
      ? kept
      : { key, read: readOwnControl(installation.binDirectory, this.#paths.dataDirectory) };
    this.#control = control;
    const read = await control.read.catch((error: unknown) => {
      if (this.#control === control) this.#control = null;
      throw error;
    });
    // If the file has changed meanwhile, it is read again next time.
    const isOutdated = !read.ok || (!isCurrent && this.#controlKey() !== key);
    if (isOutdated && this.#control === control) this.#control = null;
    if (!read.ok) log.warn("supervisor.control-data.unreadable", { message: read.error });
    return read.ok ? read.value : null;
  }

  /** As `readControl`. @throws {RequestRefused} if it cannot be read. */
  async requireControl(): Promise<ControlData> {
    const control = await this.readControl();
    if (control === null) throw unavailable("pg_controldata cannot read the data directory");
    return control;
  }

  get #controlFile(): string {
    return join(this.#paths.dataDirectory, "global", "pg_control");
  }

  /** Its content: the time of a change is too coarse to tell two changes apart. */
  #controlKey(): string {
    try {
      return readFileSync(this.#controlFile, "latin1");
    } catch (error) {
      return messageOf(error);
    }
  }

  #readMark(): Result<DistrustMark | null, string> {
    return readJson(this.#paths.rewindMarkFile) as Result<DistrustMark | null, string>;
  }
}

/** A damaged marker still says that the directory is incomplete. */
function whyDistrusted(error: string): string {
  return `${error}; that file marks the data directory as inconsistent`;
}
