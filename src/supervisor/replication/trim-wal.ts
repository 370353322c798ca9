/**
 * Frees disk space by removing old WAL that was retained for other members. Freeing the space takes only the
 * removal of files, so it works on a full disk, and whether or not the server runs.
 */
import { existsSync, statSync, writeFileSync } from "node:fs";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import type { Position } from "../../base/lsn.ts";
import { messageOf } from "../../base/message-of.ts";
import { type ControlData, walSizesOf } from "../../postgres/control-data.ts";
import { isStandby } from "../../postgres/data-directory.ts";
import { oldSegments } from "../../postgres/wal/old-segments.ts";
import { endOfWalPages } from "../../postgres/wal/wal-pages.ts";
import { runShortProgram } from "../../system/program.ts";
import type { SupervisorComponents } from "../components.ts";
import { syncLiveFile } from "../failover/sync-or-stop.ts";
import { walSpaceOf } from "../parameters/wal-keep-size.ts";
import type { SupervisorRequest } from "../socket/protocol.ts";
import { unavailable } from "../socket/refused.ts";

const MB = 2 ** 20;

interface WalRemoval {
  readonly beforeLsn: number;
  readonly mostBytes: number;
  readonly hasUnaskedSlots: boolean;
  /** Checks that the data directory has not been replaced. It is called before each file is removed. */
  readonly isSameData: () => boolean;
}

/**
 * Removes up to `mostBytes` of old WAL segments.
 * @throws {RequestRefused} if the data does not belong to this member, or is damaged.
 */
export async function trimWal(
  parts: SupervisorComponents,
  request: SupervisorRequest<"trim-wal">,
): Promise<void> {
  const { paths, data, task } = parts;
  data.requireManagedData("remove WAL from");
  data.requireTrusted("no WAL is removed");
  data.refuseUnexpectedData("no WAL is removed");
  const inodeOf = () => statSync(join(paths.dataDirectory, "pg_wal")).ino;
  const inode = inodeOf();
  data.invalidateControl();
  const control = await data.requireControl();
  await removeOldWal(parts, control, {
    beforeLsn: request.beforeLsn ?? (await retainedFromLsn(parts, control)),
    mostBytes: request.mostBytes,
    // The member names a position only if it could ask the server for its slots.
    hasUnaskedSlots: request.beforeLsn === null && data.isRunning,
    // A rewind, a clone or a restore may start during the removal, and its files can have the same names.
    isSameData: () => !task.isReplacingData && inodeOf() === inode,
  });
}

/**
 * Removes old WAL before a rewind. `pg_rewind` copies all of its source's `pg_wal` before it removes any
 * local file, and that copy may take half of the disk. So old WAL is removed first if the local WAL takes
 * more than a third of the space that is available to it. The rewind needs all WAL since the last checkpoint
 * before the point of divergence, so nothing is removed if the control file names a later checkpoint.
 */
export async function trimForRewind(
  parts: SupervisorComponents,
  control: ControlData,
  divergence: Position,
): Promise<void> {
  if (control.checkpointTimeline > divergence.timeline || control.checkpointLsn >= divergence.lsn) return;
  try {
    const { walBytes, freeBytes } = await walSpaceOf(parts.paths.dataDirectory);
    if (walBytes <= freeBytes / 2) return;
    await removeOldWal(parts, control, {
      beforeLsn: divergence.lsn,
      mostBytes: walBytes,
      hasUnaskedSlots: false,
      isSameData: () => true,
    });
  } catch (error) {
    // The failure is only logged, because the rewind may fit on the disk anyway.
    parts.log.warn("supervisor.wal.not-trimmed", { why: messageOf(error) });
  }
}

async function removeOldWal(
  parts: SupervisorComponents,
  control: ControlData,
  removal: WalRemoval,
): Promise<void> {
  const { dataDirectory } = parts.paths;
  const walDirectory = join(dataDirectory, "pg_wal");
  const { major } = parts.installation;
  const isSummarizing = major >= 17 && (await settingInFiles(parts, "summarize_wal")) === "on";
  const readers = { major, isSummarizing, hasUnaskedSlots: removal.hasUnaskedSlots };
  const removableSegments = oldSegments(dataDirectory, control, removal.beforeLsn, readers);
  const segmentsToRemove = removableSegments.slice(0, Math.ceil(removal.mostBytes / control.walSegmentBytes));
  if (segmentsToRemove.length === 0) return;
  const archiveMode = await settingInFiles(parts, "archive_mode");
  const statusFileOf = (name: string, kind: "done" | "ready") =>
    join(walDirectory, "archive_status", `${name}.${kind}`);
  const hasNoStatusFile = (name: string) =>
    !existsSync(statusFileOf(name, "ready")) && !existsSync(statusFileOf(name, "done"));
  const isArchiver = archiveMode === "always" || (archiveMode === "on" && !isStandby(dataDirectory));
  // A server that archives must have archived a segment before it is removed. A standby that does not archive
  // never changes its archive status files, so they are ignored. WAL that a former primary has yet to archive
  // is preserved by hard links (`backup/unarchived-wal.ts`).
  const mayRemove = (name: string) => !isArchiver || existsSync(statusFileOf(name, "done"));
  // The control file is synced first. After a power cut, recovery must not start from an earlier checkpoint
  // than the one that was read.
  await syncLiveFile(parts, join(dataDirectory, "global", "pg_control"));
  let segments = 0;
  for (const { name } of segmentsToRemove) {
    if (!removal.isSameData() || !mayRemove(name)) break;
    for (const file of [join(walDirectory, name), statusFileOf(name, "done"), statusFileOf(name, "ready")])
      await rm(file, { force: true });
    segments += 1;
  }
  // A segment without an archive status file gets a `.ready` file. PostgreSQL would create that file only
  // when a checkpoint is about to remove the segment, which a raised `wal_keep_size` prevents.
  for (const { name } of isArchiver ? segmentsToRemove.slice(segments) : [])
    if (removal.isSameData() && hasNoStatusFile(name))
      writeFileSync(statusFileOf(name, "ready"), "", { mode: 0o600 });
  if (segments > 0) parts.log.info("supervisor.wal.trimmed", { segments, first: segmentsToRemove[0]?.name });
}

/** Returns the LSN from which the `wal_keep_size` in the configuration files retains WAL. */
async function retainedFromLsn(parts: SupervisorComponents, control: ControlData): Promise<number> {
  const walDirectory = join(parts.paths.dataDirectory, "pg_wal");
  const endLsn = endOfWalPages(walDirectory, walSizesOf(control), control.checkpointLsn) ?? 0;
  return endLsn - Number(await settingInFiles(parts, "wal_keep_size")) * MB;
}

/**
 * Returns the value that a setting has in the configuration files, with `postgres -C`.
 * @throws {RequestRefused} if PostgreSQL cannot read its configuration files.
 */
export async function settingInFiles(
  { installation, configuration }: SupervisorComponents,
  name: string,
): Promise<string> {
  const program = join(installation.binDirectory, "postgres");
  const answer = await runShortProgram([program, ...configuration.commandLine(), "-C", name]);
  if (!answer.ok) throw unavailable(`${name} cannot be read: ${answer.error.message}`);
  return answer.value.stdout.trim();
}
