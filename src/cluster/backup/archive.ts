/**
 * The types in which members and supervisors describe the WAL archive, and small functions on the names of
 * WAL files.
 */
import type { TimelineId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import type { Ancestor } from "../safety/timelines.ts";
import type { ArchiveCheckStatus } from "./checked-wal.ts";

/** The state of PostgreSQL's archiver, mostly from `pg_stat_archiver` and the archive status files. */
export interface ArchiverReport {
  /**
   * The newest archived segment of the primary's timeline, or else the last archived file of any kind. Null
   * if no file has been archived.
   */
  readonly lastWal: string | null;
  /**
   * The time at which `lastWal` was last written to, in epoch seconds. Null if the file is gone from
   * `pg_wal`.
   */
  readonly lastWrittenAt: number | null;
  /** The time at which the archiver last archived a file, in epoch seconds. Null if it has archived none. */
  readonly lastTakenAt: number | null;
  /**
   * The number of files that the archiver has archived. `failedCount` is the number of its failed attempts.
   */
  readonly takenCount: number;
  readonly failedCount: number;
  /**
   * The file of the archiver's last failure. Null if there was no failure, or if a file has been archived
   * since.
   */
  readonly failedWal: string | null;
  /** The number of files that wait to be archived. */
  readonly waiting: number;
  /** How long the oldest of these files has waited. 0 if none waits. */
  readonly oldestWaitSeconds: number;
  /**
   * The value of `archive_command`. Empty if no command is set, and null if an `archive_library` archives
   * instead.
   */
  readonly command: string | null;
  /** The size of a WAL segment. */
  readonly segmentBytes: number;
  /**
   * A fingerprint of the server's tablespaces (the sum of their OIDs), which changes when a tablespace is
   * created or dropped.
   */
  readonly tablespaceMark: string;
}

/** The part of a member's status that says which range of WAL the archive has. */
export interface ArchiveStatus {
  /** The archive has this WAL file and all files before it. Null if no file is known to be in the archive. */
  readonly lastWal: string | null;
  /** The archive has all WAL from this file on, without a gap. Null if no such file is known. */
  readonly fromWal?: string | null;
  /**
   * Everything that was committed by this time (in epoch seconds) is in the archive. Only the primary reports
   * it. Null if the time is unknown.
   */
  readonly completeAt?: number | null;
  /**
   * The time at which a file was last archived, in epoch seconds. Only the primary reports it. Null if no
   * file is known to have been archived.
   */
  readonly lastTakenAt?: number | null;
  /** The number of files that wait to be archived. Only the primary reports it. */
  readonly waiting?: number;
  /** How long the oldest of these files has waited. Set only if the archiver has fallen behind. */
  readonly behindMinutes?: number;
  /**
   * Set by a former primary that has archived the WAL that it still had. The gap before this file is closed,
   * so the archive has all WAL from `fromWal` on. Absent if the member has filled no gap.
   */
  readonly filledBefore?: string;
  /**
   * The member's part in checking that the archive returns the WAL that backups need. Absent if nothing is
   * known yet.
   */
  readonly check?: ArchiveCheckStatus;
  /**
   * The first few files of earlier timelines for which the archive has a different file of the same name.
   * Only the primary reports them.
   */
  readonly conflicts?: readonly string[];
  /**
   * A file of the primary's timeline, or of the next timeline, that the archive has with different contents.
   * The cluster has archived no later file of that timeline. Only the primary reports it. Absent if no such
   * file is known.
   */
  readonly foreignFrom?: string;
}

/** A WAL file of an earlier timeline that a primary has, and that is not known to be in the archive. */
export interface InheritedWalFile {
  readonly wal: string;
  /** True if the file has a `.ready` status file, so that PostgreSQL's archiver will archive it. */
  readonly isOffered: boolean;
  /**
   * Set if the archive's `lastWal` is on an abandoned timeline, and so is no evidence that this file is
   * archived. If absent, the file is taken as archived when its name is not later than `lastWal`.
   */
  readonly isDoubted?: true;
}

/**
 * What a supervisor has recorded about the archive. `lastWal` and `fromWal` have the same meaning as in
 * `ArchiveStatus`.
 */
export interface RecordedArchive {
  readonly lastWal: string | null;
  readonly fromWal: string | null;
  /**
   * The ancestors of the timeline of `lastWal`. They show how much of another timeline history is covered by
   * `lastWal`. Absent if they are unknown.
   */
  readonly lastAncestors?: readonly Ancestor[];
  /** The file before which a former primary has filled a gap, as in `ArchiveStatus`. */
  readonly filledBefore?: string;
}

/** The WAL that a member had not yet archived when it was last the primary. */
export interface UnarchivedWal {
  /** The complete segments, oldest first. */
  readonly files: readonly { readonly wal: string; readonly timeline: TimelineId; readonly endLsn: Lsn }[];
  /**
   * The file from which the archive had no gap (see `ArchiveStatus`), as far as the member knew when it was
   * the primary.
   */
  readonly fromWal: string | null;
}

/** Returns the later of two WAL files, by the order of their names. */
export function laterWal(one: string | null, other: string | null): string | null {
  return (one ?? "") > (other ?? "") ? one : other;
}

/**
 * The result of comparing a local WAL file with the archive's file of the same name. The archive returns the
 * `same` WAL, `other` contents, or no file at all (`absent`).
 */
export type ArchiveComparison = "same" | "other" | "absent";

/**
 * The result of asking a member to archive a file.
 *
 * - `same`, `other` and `cut-short` say what the archive returns afterwards: the same WAL, different
 *   contents, or only the beginning of the file.
 * - `refused` means that the archive still returns nothing.
 * - `away` means that nothing was tried, because the archive returns no other file either.
 * - `not-here` means that nothing was tried, because the member lacks the file or a command.
 */
export type ArchiveAttemptResult = "same" | "other" | "cut-short" | "refused" | "away" | "not-here";

/**
 * Matches the files that PostgreSQL archives by itself: WAL segments, the `.partial` last segment of an old
 * timeline, and timeline history files.
 */
export const WAL_FILE = /^(?:[0-9A-F]{24}(?:\.partial)?|[0-9A-F]{8}\.history)$/;

/** Returns the timeline in the name of a segment or a timeline history file. */
export function timelineOfWal(wal: string): TimelineId {
  return Number.parseInt(wal.slice(0, 8), 16) as TimelineId;
}

/** Returns the name of a timeline's history file, for example `0000001A.history`. */
export function historyFileName(timeline: TimelineId): string {
  return `${timeline.toString(16).toUpperCase().padStart(8, "0")}.history`;
}
