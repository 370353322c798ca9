/** Runs `pg_rewind`, and saves the diverged WAL that a rewind would discard. */
import { existsSync, mkdirSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { copyFile, readFile } from "node:fs/promises";
import { join } from "node:path";
import type { TimelineId } from "../../base/ids.ts";
import { formatLsn, type Lsn } from "../../base/lsn.ts";
import type { Result } from "../../base/result.ts";
import { PHASE_LISTING_FILES } from "../../cluster/replication/copy-status.ts";
import { isServerUnavailableMessage } from "../../cluster/status/connection-shortage.ts";
import { syncDirectory } from "../../disk/durable-file.ts";
import {
  type JobProgramOptions,
  type ProgramFailure,
  type ProgramOutput,
  runProgram,
} from "../../system/program.ts";
import { type ReplicationConnection, renderCopyConninfo } from "../conninfo.ts";
import type { ControlData } from "../control-data.ts";
import { newestTimelineWithHistory } from "../wal/timeline-history.ts";
import { isUnwritten } from "../wal/wal-pages.ts";
import { parseWalSegment, segmentsFrom, type WalSizes } from "../wal/wal-segments.ts";
import { type CopyProgress, parseCopyProgress } from "./clone.ts";

export interface RewindRun {
  readonly binDirectory: string;
  readonly dataDirectory: string;
  readonly configFile: string;
  readonly source: ReplicationConnection;
  /**
   * True if the caller syncs the result with `syncData`, so that `pg_rewind` does not. `pg_rewind` can use
   * `syncfs` only since PostgreSQL 17.
   */
  readonly isSyncedLater: boolean;
  readonly program: JobProgramOptions;
  readonly onProgress: (phase: string, progress: CopyProgress | null) => void;
  /**
   * Called when `pg_rewind` starts to modify the data directory. The call comes before `runRewind` resolves,
   * even if the program is killed.
   */
  readonly onModifying: () => void;
}

/**
 * Turns a data directory that has diverged from `source` into a copy of `source` again, copying only what
 * differs. PostgreSQL must be stopped. If the server crashed, `pg_rewind` first runs crash recovery itself. A
 * `standby.signal` would prevent that, so the signal files are removed.
 */
export async function runRewind(run: RewindRun): Promise<Result<ProgramOutput, ProgramFailure>> {
  for (const file of ["standby.signal", "recovery.signal", "promote"]) {
    rmSync(join(run.dataDirectory, file), { force: true });
  }
  return runProgram({
    command: [
      join(run.binDirectory, "pg_rewind"),
      `--target-pgdata=${run.dataDirectory}`,
      `--source-server=${renderCopyConninfo(run.source)}`,
      `--config-file=${run.configFile}`,
      "--progress",
      ...(run.isSyncedLater ? ["--no-sync"] : []),
    ],
    ...run.program,
    onErrorLine: (line) => {
      const progress = parseCopyProgress(line);
      // `pg_rewind` prints "need to copy" just before its "point of no return".
      if (progress !== null || line.includes("need to copy")) run.onModifying();
      if (progress !== null) run.onProgress("copying", progress);
      else if (line.includes("reading source file list")) run.onProgress(PHASE_LISTING_FILES, null);
      else if (line.includes("reading target file list")) run.onProgress("comparing", null);
    },
  });
}

/**
 * Checks whether a failed rewind may succeed in another database of the source. That is so if `pg_rewind`
 * could not connect to this database, or could not read the source's files through it.
 */
export function mayWorkInOtherDatabase(stderr: string): boolean {
  // A lack of free connections is no reason to change the database. If a connection came free just then, the
  // rewind would run in a database where it may not be allowed to read files, and that failure would lead to
  // a clone.
  if (isServerUnavailableMessage(stderr) || stderr.includes("servers diverged")) return false;
  return /could not fetch remote file|connection to server .*failed|could not translate host/s.test(stderr);
}

/**
 * Removes the segments of timelines above the newest one of a rewound data directory. `pg_rewind` keeps the
 * segment in which the server left its source's history, but not the history file of that segment's timeline.
 * PostgreSQL ignores such a segment, but a standby without a WAL receiver would be taken to be on its timeline
 * (`probe-query.ts`), and so to have diverged, or to be ahead of all other standbys.
 */
export function removeAbandonedSegments(dataDirectory: string, control: ControlData): void {
  const walDirectory = join(dataDirectory, "pg_wal");
  const newest = Math.max(control.timeline, newestTimelineWithHistory(dataDirectory) ?? 0);
  for (const name of readdirSync(walDirectory)) {
    const segment = parseWalSegment(name, control.walSegmentBytes);
    if (segment !== null && segment.timeline > newest) rmSync(join(walDirectory, name));
  }
  syncDirectory(walDirectory);
}

/** What `archiveDivergedWal` needs to save the WAL that a server wrote after it diverged at `forkLsn`. */
export interface DivergedWalArchive extends WalSizes {
  readonly dataDirectory: string;
  /** The directory that has one subdirectory for each saved set of diverged WAL. */
  readonly forkedDirectory: string;
  readonly timeline: TimelineId;
  readonly forkLsn: Lsn;
  /** How many sets of diverged WAL are retained. The oldest sets are removed. */
  readonly keep: number;
  /** True if this set is exempt from the limit on retained sets, so that only an operator removes it. */
  readonly isLasting: boolean;
}

/** The name of the empty marker file in a set of diverged WAL that only an operator removes. */
const PERMANENT_MARKER_FILE = "lasting";

/**
 * Copies the server's diverged WAL to a separate directory and syncs it, before a rewind discards it. That
 * WAL holds commits that were never acknowledged, but that somebody may want to inspect.
 *
 * @returns the directory with the copy.
 */
export async function archiveDivergedWal(archive: DivergedWalArchive): Promise<string> {
  const walDirectory = join(archive.dataDirectory, "pg_wal");
  const name = `${archive.timeline}-${formatLsn(archive.forkLsn).replace("/", "_")}`;
  // The files that only stand ready for later WAL are not saved. The others are saved in full, because
  // `pg_waldump` needs complete segments.
  const segments = segmentsFrom(
    readdirSync(walDirectory),
    archive.timeline,
    archive.forkLsn,
    archive.segmentBytes,
  ).filter((segment) => !isUnwritten(walDirectory, segment, archive));
  const files = segments.map((segment) => segment.name);
  let target = join(archive.forkedDirectory, name);
  for (let count = 2; await holdsOtherPermanentWal(target, walDirectory, files); count += 1)
    target = join(archive.forkedDirectory, `${name}.${count}`);
  mkdirSync(target, { recursive: true, mode: 0o700 });
  for (const segment of segments) {
    const copy = join(target, segment.name);
    await copyFile(join(walDirectory, segment.name), copy);
    syncDirectory(copy);
  }
  if (archive.isLasting) writeFileSync(join(target, PERMANENT_MARKER_FILE), "", { mode: 0o600 });
  syncDirectory(target);
  syncDirectory(archive.forkedDirectory);
  pruneDivergedWal(archive.forkedDirectory, archive.keep);
  return target;
}

/**
 * Checks whether a directory holds a permanent set of diverged WAL that differs from these files. If the
 * source is set back twice, a server may diverge from it twice at the same LSN, and the first set must not be
 * overwritten. A repeated attempt to save the same set has identical files.
 */
async function holdsOtherPermanentWal(
  savedDirectory: string,
  walDirectory: string,
  files: readonly string[],
): Promise<boolean> {
  if (!existsSync(join(savedDirectory, PERMANENT_MARKER_FILE))) return false;
  for (const file of files) {
    if (!existsSync(join(savedDirectory, file))) return true;
    if (!(await readFile(join(savedDirectory, file))).equals(await readFile(join(walDirectory, file))))
      return true;
  }
  return false;
}

function pruneDivergedWal(divergedDirectory: string, retainedCount: number): void {
  if (!existsSync(divergedDirectory)) return;
  const newestFirst = readdirSync(divergedDirectory)
    .filter((name) => !existsSync(join(divergedDirectory, name, PERMANENT_MARKER_FILE)))
    .map((name) => ({ name, atMs: statSync(join(divergedDirectory, name)).mtimeMs }))
    .sort((a, b) => b.atMs - a.atMs);
  for (const { name } of newestFirst.slice(retainedCount)) {
    rmSync(join(divergedDirectory, name), { recursive: true, force: true });
  }
}
