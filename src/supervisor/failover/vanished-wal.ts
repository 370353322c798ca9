/**
 * Notices files that have vanished from the `pg_wal` of a running primary, for example because somebody
 * deleted them to free disk space. PostgreSQL keeps running with all its rows, but it could not recover from
 * a crash. It also silently creates a deleted segment anew, with zeros instead of its WAL.
 */
import { closeSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { FIRST_TIMELINE, type TimelineId } from "../../base/ids.ts";
import type { Position } from "../../base/lsn.ts";
import { messageOf } from "../../base/message-of.ts";
import { historyFileName } from "../../cluster/backup/archive.ts";
import type { VanishedWal } from "../../cluster/failover/vanished-wal.ts";
import { statFingerprintOf } from "../../disk/file-stamp.ts";
import { ANCESTOR_FILES_MAX } from "../../postgres/backup/taken-timelines.ts";
import { readRedoPosition, walSizesOf } from "../../postgres/control-data.ts";
import { isStandby } from "../../postgres/data-directory.ts";
import { ancestorsIn } from "../../postgres/wal/timeline-history.ts";
import { hasPageAt, openIfExists, segmentName, type WalSizes } from "../../postgres/wal/wal-segments.ts";
import type { SupervisorComponents } from "../components.ts";
import type { SupervisorReport } from "../socket/protocol.ts";

/**
 * The shortest interval between two listings while nothing has vanished. A busy primary changes the directory
 * all the time.
 */
const LIST_INTERVAL_MS = 500;

/** The result of the last listing of `pg_wal`, for the postmaster with process id `pid`. */
interface Listing {
  readonly pid: number;
  readonly atMs: number;
  readonly changeKey: string;
  /**
   * The segments from the one with the redo point onwards, which PostgreSQL neither removes nor renames. The
   * map leads from each name to the identity of its file.
   */
  readonly segments: ReadonlyMap<string, string>;
  /**
   * The name of the segment that had the redo point when a segment was found to have vanished, or null. Once
   * the redo point is in a later segment, the problem counts as repaired.
   */
  readonly vanishedAt: string | null;
  readonly vanished: VanishedWal | null;
}

/**
 * Watches `pg_wal` for vanished files. It lists the directory only after the directory or the control file
 * has changed.
 */
export class VanishedWalWatch {
  readonly #components: SupervisorComponents;
  readonly #walDirectory: string;
  #last: Listing | null = null;

  constructor(parts: SupervisorComponents) {
    this.#components = parts;
    this.#walDirectory = join(parts.paths.dataDirectory, "pg_wal");
  }

  /**
   * Returns what has vanished from a running primary, as part of the supervisor's report. It never rejects,
   * because a directory that cannot be read is no evidence.
   */
  async check(): Promise<Pick<SupervisorReport, "vanishedWal">> {
    try {
      const vanishedWal = await this.#findVanished();
      return vanishedWal === null ? {} : { vanishedWal };
    } catch (error) {
      this.#components.log.warn("supervisor.wal.not-watched", { why: messageOf(error) });
      return {};
    }
  }

  async #findVanished(): Promise<VanishedWal | null> {
    const { postmaster, paths, data, clock, log } = this.#components;
    const pid = postmaster.running?.pid;
    const control = pid === undefined || isStandby(paths.dataDirectory) ? null : await data.readControl();
    if (pid === undefined || control === null) return null;
    const last = this.#last?.pid === pid ? this.#last : null;
    const wasIntact = last !== null && last.vanished === null;
    if (wasIntact && clock.nowMs() - last.atMs < LIST_INTERVAL_MS) return null;
    const stamp = statFingerprintOf([this.#walDirectory, join(paths.dataDirectory, "global", "pg_control")]);
    if (last?.changeKey === stamp) return last.vanished;
    this.#last = { pid, atMs: clock.nowMs(), changeKey: stamp, ...this.#list(last, walSizesOf(control)) };
    const { vanished } = this.#last;
    if (vanished !== null && vanished !== last?.vanished) log.warn("supervisor.wal.vanished", { vanished });
    return vanished;
  }

  #list(last: Listing | null, form: WalSizes): Pick<Listing, "segments" | "vanishedAt" | "vanished"> {
    const { paths, data } = this.#components;
    const inconclusive = { segments: last?.segments ?? new Map(), vanishedAt: null, vanished: null };
    const redo = readRedoPosition(paths.dataDirectory);
    // After a promotion the redo point stays on the old timeline until the first checkpoint, while PostgreSQL
    // removes files of that timeline. So nothing can be concluded until then.
    if ((data.history(redo.timeline).ancestorsOf ?? 0) > redo.timeline) return inconclusive;
    const redoName = segmentName(redo.timeline, redo.lsn, form.segmentBytes);
    const names = readdirSync(this.#walDirectory);
    const segments = new Map(
      names.filter((name) => isSegmentFrom(name, redoName)).map((name) => [name, this.#identityOf(name)]),
    );
    const isAnyGone =
      last?.vanishedAt === redoName ||
      !this.#hasWalAt(redo, form) ||
      [...(last?.segments ?? [])].some(([name, file]) => name >= redoName && segments.get(name) !== file);
    // A checkpoint that finished during the listing removes the files before its own redo point, so this
    // listing proves nothing.
    if (readRedoPosition(paths.dataDirectory).lsn !== redo.lsn) return inconclusive;
    if (isAnyGone) return { segments, vanishedAt: redoName, vanished: "segments" };
    const lacksHistory = this.#lacksHistory(redo.timeline, new Set(names));
    return { segments, vanishedAt: null, vanished: lacksHistory ? "history" : null };
  }

  /**
   * Identifies a file by its inode and its creation time, because a file system may give a new file the inode
   * of a deleted one.
   */
  #identityOf(name: string): string {
    const stat = statSync(join(this.#walDirectory, name), { throwIfNoEntry: false });
    return `${stat?.ino} ${stat?.birthtimeMs}`;
  }

  /**
   * Checks whether the segment of this position exists and starts with its own WAL. The test needs no earlier
   * listing, so it also finds a segment that vanished while no supervisor ran.
   */
  #hasWalAt({ timeline, lsn }: Position, form: WalSizes): boolean {
    const file = openIfExists(join(this.#walDirectory, segmentName(timeline, lsn, form.segmentBytes)));
    if (file === null) return false;
    try {
      return hasPageAt(file, 0, lsn - (lsn % form.segmentBytes));
    } finally {
      closeSync(file);
    }
  }

  /**
   * Checks whether the history file of `timeline` or of one of its latest ancestors is missing. A standby asks for
   * the history file of each timeline after its own, so the oldest ancestor needs none.
   */
  #lacksHistory(timeline: TimelineId, names: ReadonlySet<string>): boolean {
    if (timeline === FIRST_TIMELINE) return false;
    const ancestors = ancestorsIn(this.#walDirectory, timeline).slice(1).slice(-ANCESTOR_FILES_MAX);
    return [{ timeline }, ...ancestors].some((each) => !names.has(historyFileName(each.timeline)));
  }
}

/**
 * Checks whether `name` is the segment `firstName` or a later one of the same timeline. The names of one
 * timeline's segments sort in the order of their positions.
 */
function isSegmentFrom(name: string, firstName: string): boolean {
  return name.length === firstName.length && name.startsWith(firstName.slice(0, 8)) && name >= firstName;
}
