/**
 * Raises `wal_keep_size` while other members need more WAL, and measures the disk space that is available for
 * that WAL.
 *
 * The raised value is in a separate file that is not part of the managed settings or their hash, so no step
 * of a failover depends on it. All file access in this module is asynchronous, because a pledge (a standby's
 * promise in a failover to accept no more WAL) must not wait for it.
 */
import { open, readdir, readFile, rename, rm, stat, statfs, truncate } from "node:fs/promises";
import { join } from "node:path";
import type { WalDiskSpace } from "../../cluster/replication/retained-wal.ts";
import { unlessMissing } from "../../disk/missing.ts";
import { autoConfOf, ownedSettingsIn } from "../../postgres/parameters/auto-conf.ts";
import { RAISED_VALUE_PREFIX, WAL_KEEP_RAISING_LINE } from "../../postgres/parameters/wal-keep-size-query.ts";
import type { SupervisorComponents } from "../components.ts";

const SEGMENT_NAME = /^[0-9A-F]{24}$/;
const COMMENT = "# Written by guacamole while another member needs more WAL than is configured.";

/**
 * Returns the size of the WAL, and the free space on its file system. The size is computed from the number of
 * segments, without a `stat` of each file, because there may be tens of thousands.
 */
export async function walSpaceOf(dataDirectory: string): Promise<WalDiskSpace> {
  const directory = join(dataDirectory, "pg_wal");
  const segments = (await readdir(directory)).filter((name) => SEGMENT_NAME.test(name)).sort();
  // The size is read from the newest segment, because the oldest may be removed at any moment.
  const newest = segments.at(-1);
  const segmentBytes = newest === undefined ? 0 : (await stat(join(directory, newest))).size;
  const { bsize, blocks, bfree, bavail } = await statfs(directory, { bigint: true });
  return {
    freeBytes: Number(bavail * bsize),
    usedBytes: Number((blocks - bfree) * bsize),
    walBytes: segments.length * segmentBytes,
    isShared: (await stat(directory)).dev === (await stat(dataDirectory)).dev,
  };
}

/**
 * Raises `wal_keep_size`, and reloads PostgreSQL.
 * @param megabytes the raised value, or null to return to the configured value, which works even on a full
 * disk.
 */
export async function setRaisedWalKeepSize(
  { paths, postmaster }: SupervisorComponents,
  megabytes: number | null,
): Promise<void> {
  const file = paths.keptWalFile;
  if (megabytes === null) await truncate(file);
  else {
    await writeReplacementFile(file, `${COMMENT}\nwal_keep_size = '${megabytes}MB'\n`, 0o600);
    await rename(`${file}.next`, file);
  }
  await raiseInAutoConf(autoConfOf(paths.dataDirectory), megabytes);
  postmaster.reload();
}

/**
 * Raises a `wal_keep_size` that ALTER SYSTEM has set, by appending a line to `postgresql.auto.conf`. With
 * null, that line is removed. The line of ALTER SYSTEM stays, and the next ALTER SYSTEM SET or RESET of
 * `wal_keep_size` removes both lines. The file is read as Latin-1, which preserves every byte.
 */
export async function raiseInAutoConf(file: string, megabytes: number | null): Promise<void> {
  await using handle = await unlessMissing(open(file, "r+"));
  if (handle === null) return;
  const text = await handle.readFile("latin1");
  const withoutRaisingLine = text.replace(WAL_KEEP_RAISING_LINE, "");
  if (megabytes !== null && ownedSettingsIn(withoutRaisingLine, new Set(["wal_keep_size"])).length > 0) {
    const line = `wal_keep_size = '${RAISED_VALUE_PREFIX}${megabytes}MB' ${COMMENT}\n`;
    await writeReplacementFile(
      file,
      `${withoutRaisingLine.trimEnd()}\n${line}`,
      (await handle.stat()).mode & 0o777,
    );
    // A concurrent ALTER SYSTEM must not be undone. If the file has changed, it is left alone, and the member
    // repeats its request.
    if ((await readFile(file, "latin1")) === text) await rename(`${file}.next`, file);
    else await rm(`${file}.next`);
    return;
  }
  const raisingLine = WAL_KEEP_RAISING_LINE.exec(text);
  if (raisingLine === null) return;
  if (text.endsWith(raisingLine[0])) await handle.truncate(raisingLine.index);
  else await handle.write(" ".repeat(raisingLine[0].length - 1), raisingLine.index, "latin1");
}

async function writeReplacementFile(file: string, text: string, mode: number): Promise<void> {
  await using replacement = await open(`${file}.next`, "w", mode);
  await replacement.chmod(mode);
  await replacement.writeFile(text, "latin1");
  // The file is synced before it is renamed, because PostgreSQL would not start with half a line after a
  // power cut.
  await replacement.sync();
}
