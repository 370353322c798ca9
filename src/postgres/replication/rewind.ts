import { closeSync, existsSync, mkdirSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { copyFile, readFile } from "node:fs/promises";
import { join } from "node:path";
import type { TimelineId } from "../../base/ids.ts";
import { formatLsn, type Lsn } from "../../base/lsn.ts";
import type { Result } from "../../base/result.ts";
import { AWAITS_FILE_LIST } from "../../cluster/replication/copies.ts";
import { lacksConnection } from "../../cluster/status/crowding.ts";
import { syncDirectory } from "../../disk/durable-file.ts";
import {
  type JobProgram,
  type ProgramFailure,
  type ProgramOutput,
  runProgram,
} from "../../system/program.ts";
import { type ReplicationConnection, renderCopyConninfo } from "../conninfo.ts";
import { countWritten } from "../wal/wal-pages.ts";
import { openIfThere, segmentsFrom, type WalForm, type WalSegment } from "../wal/wal-segments.ts";
import { type CopyProgress, parseCopyProgress } from "./clone.ts";

export interface RewindRun {
  readonly binDirectory: string;
  readonly dataDirectory: string;
  readonly configFile: string;
  readonly source: ReplicationConnection;
  /** The caller syncs the result, with `syncData`. `pg_rewind` can use `syncfs` only since PostgreSQL 17. */
  readonly isSyncedLater: boolean;
  readonly program: JobProgram;
  readonly onProgress: (phase: string, progress: CopyProgress | null) => void;
  /** From now on the directory is being rewritten. It is called before the result, even if the program is killed. */
  readonly onTouching: () => void;
}

/**
 * Makes a data directory that forked off a copy of `source` again, copying only what differs. PostgreSQL must be stopped;
 * one that crashed is recovered first by pg_rewind itself, which a `standby.signal` would prevent.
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
      // `pg_rewind` prints this just before its "point of no return".
      if (progress !== null || line.includes("need to copy")) run.onTouching();
      if (progress !== null) run.onProgress("copying", progress);
      else if (line.includes("reading source file list")) run.onProgress(AWAITS_FILE_LIST, null);
      else if (line.includes("reading target file list")) run.onProgress("comparing", null);
    },
  });
}

/** True if it may go better in another database of the source: it was not let into this one, or not at files there. */
export function mayGoElsewhere(stderr: string): boolean {
  // A connection that comes free just then would lead to a database where files may not be read, and so to a clone.
  if (lacksConnection(stderr) || stderr.includes("servers diverged")) return false;
  return /could not fetch remote file|connection to server .*failed|could not translate host/s.test(stderr);
}

export interface ForkArchive extends WalForm {
  readonly dataDirectory: string;
  /** Holds one directory for each fork that was kept. */
  readonly forkedDirectory: string;
  readonly timeline: TimelineId;
  readonly forkLsn: Lsn;
  /** How many forks are kept; the oldest go. */
  readonly keep: number;
  /** This one is not among them: only a person removes it. */
  readonly isLasting: boolean;
}

/** An empty file in such a fork. */
const LASTING = "lasting";

/**
 * Copies the WAL that this server wrote after the fork aside, synced, before a rewind throws it away: commits that were
 * never acknowledged, but that somebody may want to look at.
 *
 * @returns the directory.
 */
export async function archiveFork(archive: ForkArchive): Promise<string> {
  const walDirectory = join(archive.dataDirectory, "pg_wal");
  const name = `${archive.timeline}-${formatLsn(archive.forkLsn).replace("/", "_")}`;
  const segments = segmentsFrom(
    readdirSync(walDirectory),
    archive.timeline,
    archive.forkLsn,
    archive.segmentBytes,
  ).filter((segment) => isWritten(walDirectory, segment, archive));
  const files = segments.map((segment) => segment.name);
  let target = join(archive.forkedDirectory, name);
  for (let count = 2; await isOtherLastingFork(target, walDirectory, files); count += 1)
    target = join(archive.forkedDirectory, `${name}.${count}`);
  mkdirSync(target, { recursive: true, mode: 0o700 });
  for (const segment of segments) {
    const copy = join(target, segment.name);
    await copyFile(join(walDirectory, segment.name), copy);
    syncDirectory(copy);
  }
  if (archive.isLasting) writeFileSync(join(target, LASTING), "", { mode: 0o600 });
  syncDirectory(target);
  syncDirectory(archive.forkedDirectory);
  prune(archive.forkedDirectory, archive.keep);
  return target;
}

/** A server keeps up to `max_wal_size` of files ready for later WAL. The others are kept whole, as `pg_waldump` needs them. */
function isWritten(walDirectory: string, segment: WalSegment, form: WalForm): boolean {
  const file = openIfThere(join(walDirectory, segment.name));
  if (file === null) return false;
  try {
    return countWritten(walDirectory, file, segment, form) > 0;
  } finally {
    closeSync(file);
  }
}

/** A source that is set back twice may be left at the same place twice. An attempt that is repeated has the same files. */
async function isOtherLastingFork(
  fork: string,
  walDirectory: string,
  files: readonly string[],
): Promise<boolean> {
  if (!existsSync(join(fork, LASTING))) return false;
  for (const file of files) {
    if (!existsSync(join(fork, file))) return true;
    if (!(await readFile(join(fork, file))).equals(await readFile(join(walDirectory, file)))) return true;
  }
  return false;
}

function prune(forkedDirectory: string, keep: number): void {
  if (!existsSync(forkedDirectory)) return;
  const newestFirst = readdirSync(forkedDirectory)
    .filter((name) => !existsSync(join(forkedDirectory, name, LASTING)))
    .map((name) => ({ name, atMs: statSync(join(forkedDirectory, name)).mtimeMs }))
    .sort((a, b) => b.atMs - a.atMs);
  for (const { name } of newestFirst.slice(keep)) {
    rmSync(join(forkedDirectory, name), { recursive: true, force: true });
  }
}
