/**
 * The file that raises `wal_keep_size` for other members, and the room that there is for their WAL. The file is no part of the settings and
 * their hash, so no step of a failover depends on it. Everything here is asynchronous: a pledge must not wait for it.
 */
import { open, readdir, readFile, rename, rm, stat, statfs, truncate } from "node:fs/promises";
import { join } from "node:path";
import type { WalRoom } from "../../cluster/replication/kept-wal.ts";
import { unlessMissing } from "../../disk/missing.ts";
import { autoConfOf, ownedSettingsIn } from "../../postgres/parameters/auto-conf.ts";
import { RAISED_SIGN, RAISING_LINE } from "../../postgres/parameters/keep-query.ts";
import type { Parts } from "../parts.ts";

const SEGMENT = /^[0-9A-F]{24}$/;
const COMMENT = "# Written by guacamole while another member needs more WAL than is configured.";

/** One listing, and no look at each file: there may be tens of thousands. */
export async function walRoomOf(dataDirectory: string): Promise<WalRoom> {
  const directory = join(dataDirectory, "pg_wal");
  const segments = (await readdir(directory)).filter((name) => SEGMENT.test(name)).sort();
  // The oldest may be removed at any moment.
  const newest = segments.at(-1);
  const segmentBytes = newest === undefined ? 0 : (await stat(join(directory, newest))).size;
  const { bsize, blocks, bfree, bavail } = await statfs(directory, { bigint: true });
  return {
    freeBytes: Number(bavail * bsize),
    usedBytes: Number((blocks - bfree) * bsize),
    walBytes: segments.length * segmentBytes,
    isShared: (await stat(directory)).dev === (await stat(dataDirectory)).dev,
    canTrim: true,
  };
}

/** @param megabytes null: as configured. That needs no room on the disk. */
export async function keepWal({ paths, postmaster }: Parts, megabytes: number | null): Promise<void> {
  const file = paths.keptWalFile;
  if (megabytes === null) await truncate(file);
  else {
    await writeNext(file, `${COMMENT}\nwal_keep_size = '${megabytes}MB'\n`, 0o600);
    await rename(`${file}.next`, file);
  }
  await raiseAltered(autoConfOf(paths.dataDirectory), megabytes);
  postmaster.reload();
}

/** ALTER SYSTEM's own line stays, and its next SET or RESET of `wal_keep_size` removes both. Latin-1 keeps each byte as it is. */
export async function raiseAltered(file: string, megabytes: number | null): Promise<void> {
  await using present = await unlessMissing(open(file, "r+"));
  if (present === null) return;
  const text = await present.readFile("latin1");
  const others = text.replace(RAISING_LINE, "");
  if (megabytes !== null && ownedSettingsIn(others, new Set(["wal_keep_size"])).length > 0) {
    const line = `wal_keep_size = '${RAISED_SIGN}${megabytes}MB' ${COMMENT}\n`;
    await writeNext(file, `${others.trimEnd()}\n${line}`, (await present.stat()).mode & 0o777);
    // An ALTER SYSTEM that came meanwhile must not be undone. The member asks again.
    if ((await readFile(file, "latin1")) === text) await rename(`${file}.next`, file);
    else await rm(`${file}.next`);
    return;
  }
  const found = RAISING_LINE.exec(text);
  if (found === null) return;
  if (text.endsWith(found[0])) await present.truncate(found.index);
  else await present.write(" ".repeat(found[0].length - 1), found.index, "latin1");
}

async function writeNext(file: string, text: string, mode: number): Promise<void> {
  await using next = await open(`${file}.next`, "w", mode);
  await next.chmod(mode);
  await next.writeFile(text, "latin1");
  // With half a line after a power cut PostgreSQL would not start.
  await next.sync();
}
