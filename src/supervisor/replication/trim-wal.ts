/** Gives back the room of WAL that was kept for other members. It only removes files, so it works on a full disk, and with or without a server. */
import { existsSync, statSync, writeFileSync } from "node:fs";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import type { Position } from "../../base/lsn.ts";
import { messageOf } from "../../base/message-of.ts";
import { syncPath } from "../../disk/durable-file.ts";
import { type ControlData, formOf } from "../../postgres/control-data.ts";
import { isStandby } from "../../postgres/data-directory.ts";
import { oldSegments } from "../../postgres/wal/old-segments.ts";
import { endOfWalPages } from "../../postgres/wal/wal-pages.ts";
import { askProgram } from "../../system/program.ts";
import { walRoomOf } from "../parameters/kept-wal.ts";
import type { Parts } from "../parts.ts";
import type { SupervisorRequest } from "../socket/protocol.ts";
import { unavailable } from "../socket/refused.ts";

const MB = 2 ** 20;

interface Removal {
  readonly beforeLsn: number;
  readonly mostBytes: number;
  /** It is asked before each file. */
  readonly isSameData: () => boolean;
}

/** @throws {RequestRefused} if the data is not the member's own, or is damaged. */
export async function trimWal(parts: Parts, request: SupervisorRequest<"trim-wal">): Promise<void> {
  const { paths, data, task } = parts;
  data.requireOurs("remove WAL from");
  data.requireTrusted("no WAL is removed");
  data.refuseOther("no WAL is removed");
  const inodeOf = () => statSync(join(paths.dataDirectory, "pg_wal")).ino;
  const inode = inodeOf();
  data.forgetControl();
  const control = await data.requireControl();
  await removeOldWal(parts, control, {
    beforeLsn: request.beforeLsn ?? (await keptFrom(parts, control)),
    mostBytes: request.mostBytes,
    // A rewind, a clone or a restore may begin meanwhile, and its files can have the same names.
    isSameData: () => !task.isReplacingData && inodeOf() === inode,
  });
}

/**
 * `pg_rewind` copies its source's whole `pg_wal` before it removes any file here, and that may take half of the disk. So a server whose own WAL takes
 * more than a third removes the old part first. The rewind needs all WAL since the last checkpoint before the fork, so nothing is removed if the control
 * file names a later one.
 */
export async function trimForRewind(parts: Parts, control: ControlData, fork: Position): Promise<void> {
  if (control.checkpointTimeline > fork.timeline || control.checkpointLsn >= fork.lsn) return;
  try {
    const { walBytes, freeBytes } = await walRoomOf(parts.paths.dataDirectory);
    if (walBytes <= freeBytes / 2) return;
    await removeOldWal(parts, control, { beforeLsn: fork.lsn, mostBytes: walBytes, isSameData: () => true });
  } catch (error) {
    // The rewind may fit all the same.
    parts.log.warn("supervisor.wal.not-trimmed", { why: messageOf(error) });
  }
}

async function removeOldWal(parts: Parts, control: ControlData, removal: Removal): Promise<void> {
  const { dataDirectory } = parts.paths;
  const walDirectory = join(dataDirectory, "pg_wal");
  const isSummarizing =
    parts.installation.major >= 17 && (await settingInFiles(parts, "summarize_wal")) === "on";
  const old = oldSegments(dataDirectory, control, removal.beforeLsn, isSummarizing);
  const wanted = old.slice(0, Math.ceil(removal.mostBytes / control.walSegmentBytes));
  if (wanted.length === 0) return;
  const mode = await settingInFiles(parts, "archive_mode");
  const markOf = (name: string, kind: "done" | "ready") =>
    join(walDirectory, "archive_status", `${name}.${kind}`);
  const isUnmarked = (name: string) =>
    !existsSync(markOf(name, "ready")) && !existsSync(markOf(name, "done"));
  const isArchiver = mode === "always" || (mode === "on" && !isStandby(dataDirectory));
  // A standby does not archive, so its marks never change. What a former primary still owes the archive is linked (`backup/unarchived-wal.ts`).
  const mayGo = (name: string) => !isArchiver || existsSync(markOf(name, "done"));
  // After a power cut, recovery must not start from an earlier checkpoint than the one that was read.
  await syncPath(join(dataDirectory, "global", "pg_control"));
  let segments = 0;
  for (const { name } of wanted) {
    if (!removal.isSameData() || !mayGo(name)) break;
    for (const file of [join(walDirectory, name), markOf(name, "done"), markOf(name, "ready")])
      await rm(file, { force: true });
    segments += 1;
  }
  // PostgreSQL has a segment without a mark archived only when a checkpoint would remove it, which a raised `wal_keep_size` prevents.
  for (const { name } of isArchiver ? wanted.slice(segments) : [])
    if (removal.isSameData() && isUnmarked(name)) writeFileSync(markOf(name, "ready"), "", { mode: 0o600 });
  if (segments > 0) parts.log.info("supervisor.wal.trimmed", { segments, first: wanted[0]?.name });
}

/** The position from which the `wal_keep_size` in the files keeps WAL. */
async function keptFrom(parts: Parts, control: ControlData): Promise<number> {
  const walDirectory = join(parts.paths.dataDirectory, "pg_wal");
  const endLsn = endOfWalPages(walDirectory, formOf(control), control.checkpointLsn) ?? 0;
  return endLsn - Number(await settingInFiles(parts, "wal_keep_size")) * MB;
}

/** @throws {RequestRefused} if PostgreSQL cannot read its files. */
export async function settingInFiles({ installation, configuration }: Parts, name: string): Promise<string> {
  const program = join(installation.binDirectory, "postgres");
  const asked = await askProgram([program, ...configuration.commandLine(), "-C", name]);
  if (!asked.ok) throw unavailable(`${name} cannot be read: ${asked.error.message}`);
  return asked.value.stdout.trim();
}
