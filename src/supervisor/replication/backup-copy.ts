/**
 * Makes the copy for a clone from a backup: brings the backup, verifies it, and lets it catch up. Only then does it get the name of a
 * clone's copy, so whatever is cut short before is removed as a whole.
 */
import { existsSync, mkdirSync, readdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import type { Clock } from "../../base/clock.ts";
import type { ClusterId } from "../../base/ids.ts";
import { messageOf } from "../../base/message-of.ts";
import type { BackupToClone } from "../../cluster/replication/backup-clone.ts";
import { renameDurably, writeDurably } from "../../disk/durable-file.ts";
import { locationsOf } from "../../postgres/backup/backup-tablespaces.ts";
import { cutLinks } from "../../postgres/backup/cut-links.ts";
import type { ReplicationConnection } from "../../postgres/conninfo.ts";
import { readControlData } from "../../postgres/control-data.ts";
import { markDataDirectory } from "../../postgres/data-directory.ts";
import { makeDataDirectory } from "../../postgres/data-files.ts";
import { allPostgresIn, directoryId, signalOwn } from "../../postgres/own-processes.ts";
import { runProgram } from "../../postgres/program.ts";
import type { PrimaryFacts } from "../../postgres/replication/ask-primary.ts";
import { type CopyProgress, parseCopyProgress } from "../../postgres/replication/clone.ts";
import { tablespacesOf } from "../../postgres/tablespaces.ts";
import type { Installation } from "../../postgres/versions.ts";
import {
  CommandFailed,
  type CopyOptions,
  copyBackup,
  removeCopy,
  requireFit,
} from "../backup/restore-copy.ts";
import { removeDroppedTablespaces } from "../backup/restore-tablespaces.ts";
import { endLeftProgram } from "../process/left-program.ts";
import { Programs } from "../programs.ts";
import { RequestRefused } from "../socket/refused.ts";
import { pathsForCopy, type StatePaths } from "../state-directory.ts";
import { catchUp } from "./catch-up.ts";
import { bytesIn } from "./clone-room.ts";

export interface BackupCopyRun {
  readonly backup: BackupToClone;
  readonly clusterId: ClusterId;
  /** Of the primary's major. */
  readonly programs: Installation;
  /** As in `CloneRun`. */
  readonly walDirectory: string | null;
  readonly primary: ReplicationConnection;
  /** @throws {PrimaryAway} */
  readonly askPrimary: () => Promise<PrimaryFacts>;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly onProgress: (phase: string, progress: CopyProgress | null) => void;
}

/** It says nothing of the backup. */
export class PrimaryAway extends RequestRefused {}

const MEASURE_EVERY_MS = 1_000;

function ownPaths(paths: StatePaths): StatePaths {
  return pathsForCopy(paths, `${paths.dataDirectory}.from-backup`, join(paths.stateDirectory, "clone"));
}

/** Ends and removes what an attempt has left. */
export async function removeBackupCopy(options: CopyOptions): Promise<void> {
  const paths = ownPaths(options.paths);
  endLeftProgram(paths.restoreProgramFile, options.log);
  const directory = directoryId(paths.restoreDirectory);
  for (const own of directory === null ? [] : allPostgresIn(directory)) signalOwn(own, "SIGKILL");
  await removeCopy({ ...options, paths });
  await rm(paths.stateDirectory, { recursive: true, force: true });
}

/** Whether an attempt has left something. */
export function hasBackupCopy(paths: StatePaths): boolean {
  const { stateDirectory, restoreDirectory } = ownPaths(paths);
  return existsSync(stateDirectory) || existsSync(restoreDirectory);
}

/**
 * Fills `cloneWorkDirectory` as `runBaseBackup` does, and records its tablespaces in `clonePlacesFile`.
 *
 * @throws {RequestRefused} `program-failed` if this backup is of no use.
 */
export async function copyFromBackup(member: CopyOptions, run: BackupCopyRun): Promise<void> {
  const { backup, walDirectory, signal } = run;
  const paths = ownPaths(member.paths);
  const copy = paths.restoreDirectory;
  try {
    await removeBackupCopy(member);
    mkdirSync(paths.stateDirectory, { mode: 0o700 });
    const onProgress: BackupCopyRun["onProgress"] = (doing, progress) =>
      run.onProgress(`from backup ${backup.name}: ${doing}`, progress);
    await build({ ...member, paths, installation: new Programs(run.programs) }, { ...run, onProgress });
    const places = [...locationsOf(copy).values()];
    if (places.length > 0) writeDurably(paths.clonePlacesFile, `${JSON.stringify(places)}\n`);
    await rm(paths.cloneWorkDirectory, { recursive: true, force: true });
    renameDurably(copy, paths.cloneWorkDirectory);
  } catch (error) {
    if (walDirectory !== null) await rm(walDirectory, { recursive: true, force: true });
    if (signal.aborted) throw new RequestRefused("unavailable", "the clone was cancelled");
    if (error instanceof PrimaryAway) throw error;
    throw new RequestRefused("program-failed", `backup ${backup.name}: ${explain(error, member.paths)}`);
  } finally {
    await removeBackupCopy(member);
  }
}

/**
 * For a clone that replaces nothing. Where `member reinit` could not name the data to go, only replaced data beside a copy shows that the
 * copy is new (`isToBeReplaced`). Without this empty directory another clone would follow, from the primary.
 */
export function leaveEmptyAside(paths: StatePaths, clusterId: ClusterId): void {
  const { restoreDirectory: made } = ownPaths(paths);
  mkdirSync(made, { mode: 0o700 });
  markDataDirectory(made, clusterId);
  renameDurably(made, paths.asideDirectory);
}

/** What a command has printed may contain a key, so it stays on this host. */
function explain(error: unknown, { stateDirectory }: StatePaths): string {
  if (!(error instanceof CommandFailed)) return messageOf(error);
  const file = join(stateDirectory, "clone.log");
  writeFileSync(file, `${error.output}\n`, { mode: 0o600 });
  return `${error.message}. Its output is in ${file}`;
}

async function build(options: CopyOptions, run: BackupCopyRun): Promise<void> {
  const { backup, programs, signal, onProgress } = run;
  const { restoreDirectory: copy, stateDirectory: workDirectory, dataDirectory } = options.paths;
  const { binDirectory } = programs;
  onProgress("copying", null);
  const { tablespaces: homes } = await run.askPrimary();
  const requireTablespaces = (directory: string): void => {
    const present = readdirSync(join(directory, "pg_tblspc"));
    const [, newer] = [...homes].find(([oid]) => !present.includes(oid)) ?? [];
    if (newer !== undefined) throw new Error(`the tablespace in ${newer} is newer than it`);
  };
  // A tablespace that the primary no longer has is dropped during the replay, and its directory may be gone.
  const copying = { ...options, homeFor: (oid: string) => homes.get(oid) ?? workDirectory };
  await requireFit(copying, backup);
  if (backup.source.kind === "directory") requireTablespaces(backup.source.value);
  await measuring(copy, run, copyBackup(copying, backup.source, signal));
  requireTablespaces(copy);
  // pgBackRest compares checksums while it restores.
  if (backup.source.kind === "directory") await verify(copy, run);
  const control = await readControlData(binDirectory, copy);
  if (!control.ok) throw new Error(control.error);
  if (control.value.systemIdentifier !== backup.systemIdentifier)
    throw new Error("it is a backup of another cluster: its system identifier differs");
  await rm(join(copy, "pg_wal"), { recursive: true, force: true });
  await cutLinks(copy, dataDirectory);
  await makeWalDirectory(copy, run.walDirectory);
  await catchUp({ ...run, binDirectory, dataDirectory: copy, workDirectory, control: control.value });
  removeDroppedTablespaces(options);
  markDataDirectory(copy, run.clusterId);
  onProgress("syncing", null);
  const synced = await runProgram({
    command: [join(binDirectory, "initdb"), "--sync-only", "-D", copy],
    signal,
  });
  if (!synced.ok) throw new Error(synced.error.message);
}

/** The programs that copy tell no progress, so the copy is measured. */
async function measuring(copy: string, run: BackupCopyRun, copying: Promise<void>): Promise<void> {
  const ended = copying.then(() => true);
  while ((await Promise.race([ended, run.clock.sleep(MEASURE_EVERY_MS)])) !== true) {
    // A directory that is missing, or is being moved, is measured next time.
    const sizes = await Promise.allSettled([copy, ...tablespacesOf(copy)].map(bytesIn));
    const doneBytes = sizes.reduce((sum, size) => sum + (size.status === "fulfilled" ? size.value : 0), 0);
    run.onProgress("copying", { doneBytes, totalBytes: Math.max(doneBytes, run.backup.bytes) });
  }
}

/** The copy is verified, not the backup: so is what went wrong on the way. Its WAL comes from the archive. */
async function verify(copy: string, { programs, signal, onProgress }: BackupCopyRun): Promise<void> {
  onProgress("verifying", null);
  const program = join(programs.binDirectory, "pg_verifybackup");
  const verified = await runProgram({
    command: [
      program,
      "--no-parse-wal",
      "--exit-on-error",
      programs.major >= 16 ? "--progress" : "--quiet",
      copy,
    ],
    signal,
    onErrorLine: (line) => {
      const progress = parseCopyProgress(line);
      if (progress !== null) onProgress("verifying", progress);
    },
  });
  if (!verified.ok) {
    const { stderr, message } = verified.error;
    throw new Error(`its verification failed: ${/error: (.*)/.exec(stderr)?.[1] ?? message}`);
  }
  rmSync(join(copy, "backup_manifest"));
}

async function makeWalDirectory(copy: string, separate: string | null): Promise<void> {
  const wal = join(copy, "pg_wal");
  if (separate !== null) await rm(separate, { recursive: true, force: true });
  makeDataDirectory(separate ?? wal, copy);
  if (separate !== null) symlinkSync(separate, wal);
  makeDataDirectory(join(wal, "archive_status"), copy);
}
