/** What is known of the archive for WAL. */
import type { TimelineId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import type { Ancestor } from "../failover/timelines.ts";
import type { CheckStatus } from "./checked-wal.ts";

/** What PostgreSQL's archiver says of itself. */
export interface ArchiverReport {
  /** The newest segment of the primary's timeline that it has archived, or else the last file of any kind. Null: none. */
  readonly lastWal: string | null;
  /** When it was written to the end, and when it was archived (epoch seconds). The first is null where the file is gone. */
  readonly lastWrittenAt: number | null;
  readonly lastTakenAt: number | null;
  /** How often it succeeded, and how often it failed. */
  readonly takenCount: number;
  readonly failedCount: number;
  /** The file that the archive refused last, and has not taken since. */
  readonly failedWal: string | null;
  /** Files that wait to be archived. */
  readonly waiting: number;
  /** `archive_command`. Empty: there is none now. Null: a library archives instead. */
  readonly command: string | null;
  /** The size of a WAL file. */
  readonly segmentBytes: number;
  /** Changes when a tablespace is created or dropped. */
  readonly tablespaceMark: string;
}

/** Of a member: how far the archive has all WAL. */
export interface ArchiveStatus {
  /** The archive has this WAL file and all before it. Null: none is known to be there. */
  readonly lastWal: string | null;
  /** From this file on the archive has all WAL, without a gap. Null: that is not known of any. */
  readonly fromWal?: string | null;
  /** Of the primary. What was committed by then is in the archive (epoch seconds). Null: not known. */
  readonly completeAt?: number | null;
  /** Of the primary. When the archive took a file last (epoch seconds). Null: never, as far as is known. */
  readonly lastTakenAt?: number | null;
  /** Of the primary: files that wait to be archived. */
  readonly waiting?: number;
  /**
   * Of a former primary, which has archived what it still had. The archive has a gap before this file no more: it has all WAL from `fromWal`
   * on. Absent: it has filled none.
   */
  readonly filledBefore?: string;
  /** Whether the archive returns what backups need. Absent: nothing is known yet, or an older release. */
  readonly check?: CheckStatus;
  /** Of the primary: files of earlier timelines among which the archive has others of the same name, at most some. */
  readonly conflicts?: readonly string[];
  /**
   * Of the primary: a file of its timeline, or of the next, that the archive has with other contents. The cluster has archived no later file of
   * that timeline. Absent: none is known.
   */
  readonly foreignFrom?: string;
}

/** A WAL file of an earlier timeline that is not known to be in the archive. */
export interface InheritedFile {
  readonly wal: string;
  /** PostgreSQL's archiver is to take it. */
  readonly isOffered: boolean;
  /** `lastWal` is of a timeline that was given up, and says nothing of this file. Absent: the order of their names decides. */
  readonly isDoubted?: true;
}

/** What a supervisor knows of the archive. */
export interface NotedArchive {
  readonly lastWal: string | null;
  readonly fromWal: string | null;
  /** The parents of the timeline of `lastWal`, which say how far it vouches for another history. Absent: not known, or an older release. */
  readonly lastAncestors?: readonly Ancestor[];
  /** As in `ArchiveStatus`. */
  readonly filledBefore?: string;
}

/** WAL that a member had not archived when it was primary last. */
export interface UnarchivedWal {
  /** Whole segments, oldest first. */
  readonly files: readonly { readonly wal: string; readonly timeline: TimelineId; readonly endLsn: Lsn }[];
  /** As in `ArchiveStatus`, by what was known then. */
  readonly fromWal: string | null;
}

/** The later of two WAL files, by their names. */
export function laterWal(one: string | null, other: string | null): string | null {
  return (one ?? "") > (other ?? "") ? one : other;
}

/** What the archive has under the name of a file: the same WAL, another, or nothing that it gives out. */
export type ArchiveAnswer = "same" | "other" | "absent";

/**
 * How it ended when a member was to archive a file. `same`, `other`, `cut-short`: what the archive returns now. `refused`: still nothing.
 * `away`: it returns no other file either, and `not-here`: the member lacks the file or a command, so nothing was tried.
 */
export type OfferResult = "same" | "other" | "cut-short" | "refused" | "away" | "not-here";

/** What PostgreSQL archives by itself: WAL segments, the last one of a timeline that was left, and histories of timelines. */
export const WAL_FILE = /^(?:[0-9A-F]{24}(?:\.partial)?|[0-9A-F]{8}\.history)$/;

/** The timeline of a segment or a history, by its name. */
export function timelineOfWal(wal: string): TimelineId {
  return Number.parseInt(wal.slice(0, 8), 16) as TimelineId;
}

/** For example `0000001A.history`. */
export function historyFileName(timeline: TimelineId): string {
  return `${timeline.toString(16).toUpperCase().padStart(8, "0")}.history`;
}
