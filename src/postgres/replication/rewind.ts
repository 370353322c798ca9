import { existsSync, mkdirSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { copyFile, readFile } from "node:fs/promises";
import { join } from "node:path";
import type { TimelineId } from "../../base/ids.ts";
import { formatLsn, type Lsn } from "../../base/lsn.ts";
import type { Result } from "../../base/result.ts";
import { lacksConnection } from "../../cluster/status/crowding.ts";
import { syncDirectory } from "../../disk/durable-file.ts";
import {
  type JobProgram,
  type ProgramFailure,
  type ProgramOutput,
  runProgram,
} from "../../outside/program.ts";
import { type ReplicationConnection, renderStreamConninfo } from "../conninfo.ts";
import { segmentsFrom } from "../wal/wal-segments.ts";
import { type CopyProgress, parseCopyProgress } from "./clone.ts";

export interface RewindRun {
  readonly binDirectory: string;
  readonly dataDirectory: string;
  readonly configFile: string;
  readonly source: ReplicationConnection;
  readonly program: JobProgram;
  readonly onProgress: (progress: CopyProgress) => void;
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
      `--source-server=${renderStreamConninfo(run.source)}`,
      `--config-file=${run.configFile}`,
      "--progress",
    ],
    ...run.program,
    onErrorLine: (line) => {
      const progress = parseCopyProgress(line);
      if (progress !== null) run.onProgress(progress);
    },
  });
}

/**
 * True if pg_rewind gave up because it could not reach the source, before it changed anything: it may be tried again.
 * (Lost on the way, it says so differently, and the directory is half rewritten.)
 */
export function failedBeforeTouching(stderr: string): boolean {
  return (
    !stderr.includes("servers diverged") &&
    /connection to server .*failed|could not translate host/s.test(stderr)
  );
}

/** True if the source answered, and its rules or grants keep the login out of the database. */
export function isKeptOutOfSql(stderr: string): boolean {
  return /pg_hba\.conf|permission denied for database/.test(stderr);
}

/** True if it may go better in another database of the source: it was not let into this one, or not at files there. */
export function mayGoElsewhere(stderr: string): boolean {
  // A connection that comes free just then would lead to a database where files may not be read, and so to a clone.
  if (lacksConnection(stderr)) return false;
  const lacksFiles = !stderr.includes("servers diverged") && stderr.includes("could not fetch remote file");
  return lacksFiles || failedBeforeTouching(stderr);
}

export interface ForkArchive {
  readonly dataDirectory: string;
  /** Holds one directory for each fork that was kept. */
  readonly forkedDirectory: string;
  readonly timeline: TimelineId;
  readonly forkLsn: Lsn;
  readonly segmentBytes: number;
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
  );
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
