/** Tells a file that the archive has lost from one that was out of reach. To PostgreSQL both are the end of the WAL. */
import { mkdirSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import type { Lsn } from "../../base/lsn.ts";
import { segmentName } from "../../base/wal-names.ts";
import { historyFileName } from "../../cluster/backup/archive.ts";
import { isUndecodable } from "../../postgres/backup/fault-found.ts";
import { type Miss, runRestoreCommand } from "../../postgres/backup/fetch-from-archive.ts";
import { withAbsolutePath } from "../../postgres/backup/recover-backup.ts";
import { isNotFound, NO_TIMELINE } from "./archive-end.ts";

/** @returns the size of the file, or how `restore_command` ended without it. */
export type Fetcher = (name: string) => Promise<number | Miss>;

const FETCHED = "fetched-wal";

/** The files go into `copy`, which is thrown away. The command runs in `dataDirectory`. */
export function fetcherOf(command: string, copy: string, signal: AbortSignal, dataDirectory = copy): Fetcher {
  const [restoreCommand, file] = [withAbsolutePath(command, copy), join(copy, FETCHED)];
  mkdirSync(copy, { recursive: true, mode: 0o700 });
  return async (wal) => {
    rmSync(file, { force: true });
    const miss = await runRestoreCommand({ dataDirectory, restoreCommand, wal, path: FETCHED, signal });
    signal.throwIfAborted();
    return miss ?? statSync(file, { throwIfNoEntry: false })?.size ?? { exitCode: 0, said: "" };
  };
}

/**
 * Asks for `file` once more. It is lost if it is cut short, does not decompress, or gets the answer for a name that no archive has, while
 * `lastWal` comes whole before and afterwards: storage that is not mounted says "not found" of every name.
 */
export async function isLost(
  ask: Fetcher,
  file: string,
  lastWal: string,
  segmentBytes: number,
): Promise<boolean> {
  const isArchiveThere = async () => (await ask(lastWal)) === segmentBytes;
  if (!(await isArchiveThere())) return false;
  const isHistory = file.endsWith(".history");
  const answer = await ask(file);
  if (typeof answer === "number") return !isHistory && answer !== segmentBytes && isArchiveThere();
  if (isUndecodable(answer.said)) return true;
  const never = isHistory ? historyFileName(NO_TIMELINE) : segmentName(NO_TIMELINE, 0 as Lsn, segmentBytes);
  const absent = await ask(never);
  return typeof absent !== "number" && isNotFound(answer, absent) && isArchiveThere();
}
