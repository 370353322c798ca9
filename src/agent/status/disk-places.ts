/**
 * Lists the directories in which a member has files, and measures what uses a disk's space. All file access
 * is asynchronous, because any of these disks may hang.
 */
import { lstat, readdir, realpath } from "node:fs/promises";
import { join } from "node:path";
import type { DiskPlace, LowDisk, RoomTaker, Taken } from "../../cluster/status/disk-room.ts";
import type { StatePaths } from "../../supervisor/state-directory.ts";

export interface MemberPaths {
  /** guacamole's `data-dir`. */
  readonly own: string;
  /** PostgreSQL's and the supervisor's paths. Null on a witness. */
  readonly postgres: StatePaths | null;
  readonly backups: string | null;
}

export type Place = readonly [place: DiskPlace, path: string];
type Holder = readonly [by: RoomTaker, path: string];

/** The errors that are ignored, because files come and go, and a container sees only some of the disks. */
const NOT_VISIBLE: ReadonlySet<unknown> = new Set(["ENOENT", "ENOTDIR", "EACCES"]);

/** Awaits a file operation. Returns null if the file is missing, or if this process may not access it. */
export async function ifVisible<T>(work: Promise<T>): Promise<T | null> {
  try {
    return await work;
  } catch (error) {
    if (error instanceof Error && "code" in error && NOT_VISIBLE.has(error.code)) return null;
    throw error;
  }
}

/** Lists the member's directories, except the one for backups. */
export async function localPlaces({ own, postgres }: MemberPaths): Promise<readonly Place[]> {
  if (postgres === null) return [["member", own]];
  const { dataDirectory, stateDirectory } = postgres;
  return [
    ["data", dataDirectory],
    ["wal", join(dataDirectory, "pg_wal")],
    ...(await tablespaceLinks(dataDirectory)).map((link): Place => ["tablespace", link]),
    ["member", own],
    ["state", stateDirectory],
  ];
}

async function tablespaceLinks(dataDirectory: string): Promise<readonly string[]> {
  const links = join(dataDirectory, "pg_tblspc");
  return ((await ifVisible(readdir(links))) ?? []).map((name) => join(links, name));
}

/**
 * Lists the paths to measure, each with its category. If two paths are the same directory, the first entry
 * applies.
 */
async function holdersOf({ own, postgres, backups }: MemberPaths): Promise<readonly Holder[]> {
  const all = (by: RoomTaker, ...paths: readonly string[]) => paths.map((path): Holder => [by, path]);
  const last = [...all("own", own), ...(backups === null ? [] : all("backups", backups))];
  if (postgres === null) return last;
  const { dataDirectory: data, postgresLogFile, supervisorLogFile } = postgres;
  const copies = [
    postgres.asideDirectory,
    postgres.cloneWorkDirectory,
    postgres.restoreDirectory,
    postgres.beforeRestoreDirectory,
  ];
  const ofCopies = copies.map((copy) => join(copy, "pg_wal"));
  for (const copy of copies) ofCopies.push(...(await tablespaceLinks(copy)));
  return [
    ...all("tables", data, ...(await tablespaceLinks(data))),
    ...all("temporary", join(data, "base", "pgsql_tmp")),
    ...all("wal", join(data, "pg_wal")),
    ...all("logs", join(data, "log")),
    ...all("logs", ...[postgresLogFile, supervisorLogFile].flatMap((file) => [file, `${file}.1`])),
    ...all("kept", ...copies, ...ofCopies),
    ...all("kept", postgres.forkedDirectory, postgres.unarchivedDirectory, postgres.commonWalDirectory),
    ...all("own", postgres.stateDirectory),
    ...last,
  ];
}

/**
 * Measures which categories of files use the bytes, or the inodes, of one file system. It reads the size of
 * each of the member's files there, one after the other.
 */
export async function measureTakers(
  paths: MemberPaths,
  device: number,
  disk: LowDisk,
  signal: AbortSignal,
): Promise<readonly Taken[]> {
  const roots = new Map<string, RoomTaker>();
  const wanted = disk.places.includes("backups") ? paths : { ...paths, backups: null };
  for (const [by, path] of await holdersOf(wanted)) {
    const real = await ifVisible(realpath(path));
    if (real !== null && !roots.has(real)) roots.set(real, by);
  }
  const linked = new Set<number>();
  const amountIn = async (path: string): Promise<number> => {
    const file = signal.aborted ? null : await ifVisible(lstat(path));
    if (file === null || file.dev !== device || linked.has(file.ino)) return 0;
    let amount = disk.lacks === "bytes" ? file.blocks * 512 : 1;
    if (!file.isDirectory()) {
      if (file.nlink > 1) linked.add(file.ino);
      return amount;
    }
    for (const name of (await ifVisible(readdir(path))) ?? []) {
      const inner = join(path, name);
      if (!roots.has(inner)) amount += await amountIn(inner);
    }
    return amount;
  };
  const parts: Taken[] = [];
  for (const [path, by] of roots) parts.push({ by, path, amount: await amountIn(path) });
  const used = disk.lacks === "bytes" ? disk.usedBytes : disk.totalInodes - disk.freeInodes;
  parts.push({ by: "other", path: null, amount: used - sumOf(parts) });
  return [...Map.groupBy(parts.toSorted(largestFirst), ({ by }) => by)]
    .map(([by, same]) => ({ by, path: same[0]?.path ?? null, amount: sumOf(same) }))
    .filter(({ amount }) => amount > 0)
    .sort(largestFirst);
}

function sumOf(parts: readonly Taken[]): number {
  return parts.reduce((sum, { amount }) => sum + amount, 0);
}

function largestFirst(one: Taken, other: Taken): number {
  return other.amount - one.amount;
}
