/**
 * Lists the directories in which a member has files, and measures what uses a disk's space. All file access
 * is asynchronous, because any of these disks may hang.
 */
import { lstat, readdir, realpath } from "node:fs/promises";
import { join } from "node:path";
import type { DiskRole, LowDisk, SpaceCategory, SpaceUsage } from "../../cluster/status/disk-space.ts";
import type { StatePaths } from "../../supervisor/state-directory.ts";

export interface MemberPaths {
  /** guacamole's `data-dir`. */
  readonly own: string;
  /** PostgreSQL's and the supervisor's paths. Null on a witness. */
  readonly postgres: StatePaths | null;
  readonly backups: string | null;
}

export type MemberDirectory = readonly [place: DiskRole, path: string];
type CategorizedPath = readonly [by: SpaceCategory, path: string];

/** The errors that are ignored, because files come and go, and a container sees only some of the disks. */
const NOT_VISIBLE_CODES: ReadonlySet<unknown> = new Set(["ENOENT", "ENOTDIR", "EACCES"]);

/** Awaits a file operation. Returns null if the file is missing, or if this process may not access it. */
export async function nullIfInaccessible<T>(work: Promise<T>): Promise<T | null> {
  try {
    return await work;
  } catch (error) {
    if (error instanceof Error && "code" in error && NOT_VISIBLE_CODES.has(error.code)) return null;
    throw error;
  }
}

/** Lists the member's directories, except the one for backups. */
export async function localDirectories({ own, postgres }: MemberPaths): Promise<readonly MemberDirectory[]> {
  if (postgres === null) return [["member", own]];
  // The configured path is used, because its link may lead to another disk than at the member's start.
  const { configuredDirectory: dataDirectory, stateDirectory } = postgres;
  return [
    ["data", dataDirectory],
    ["wal", join(dataDirectory, "pg_wal")],
    ...(await tablespaceLinks(dataDirectory)).map((link): MemberDirectory => ["tablespace", link]),
    ["member", own],
    ["state", stateDirectory],
  ];
}

async function tablespaceLinks(dataDirectory: string): Promise<readonly string[]> {
  const links = join(dataDirectory, "pg_tblspc");
  return ((await nullIfInaccessible(readdir(links))) ?? []).map((name) => join(links, name));
}

/**
 * Lists the paths to measure, each with its category. If two paths are the same directory, the first entry
 * applies.
 */
async function categorizedPathsOf({
  own,
  postgres,
  backups,
}: MemberPaths): Promise<readonly CategorizedPath[]> {
  const categorize = (by: SpaceCategory, ...paths: readonly string[]) =>
    paths.map((path): CategorizedPath => [by, path]);
  const commonPaths = [
    ...categorize("own", own),
    ...(backups === null ? [] : categorize("backups", backups)),
  ];
  if (postgres === null) return commonPaths;
  const { configuredDirectory: data, postgresLogFile, supervisorLogFile } = postgres;
  const copies = [
    postgres.asideDirectory,
    postgres.cloneWorkDirectory,
    postgres.restoreDirectory,
    postgres.beforeRestoreDirectory,
  ];
  const linkedFromCopies = copies.map((copy) => join(copy, "pg_wal"));
  for (const copy of copies) linkedFromCopies.push(...(await tablespaceLinks(copy)));
  return [
    ...categorize("tables", data, ...(await tablespaceLinks(data))),
    ...categorize("temporary", join(data, "base", "pgsql_tmp")),
    ...categorize("wal", join(data, "pg_wal")),
    ...categorize("logs", join(data, "log")),
    ...categorize("logs", ...[postgresLogFile, supervisorLogFile].flatMap((file) => [file, `${file}.1`])),
    ...categorize("kept", ...copies, ...linkedFromCopies),
    ...categorize(
      "kept",
      postgres.forkedDirectory,
      postgres.unarchivedDirectory,
      postgres.commonWalDirectory,
    ),
    ...categorize("own", postgres.stateDirectory),
    ...commonPaths,
  ];
}

/**
 * Measures which categories of files use the bytes, or the inodes, of one file system. It reads the size of
 * each of the member's files there, one after the other.
 */
export async function measureSpaceUsage(
  paths: MemberPaths,
  device: number,
  disk: LowDisk,
  signal: AbortSignal,
): Promise<readonly SpaceUsage[]> {
  const roots = new Map<string, SpaceCategory>();
  const measuredPaths = disk.places.includes("backups") ? paths : { ...paths, backups: null };
  for (const [by, path] of await categorizedPathsOf(measuredPaths)) {
    const realPath = await nullIfInaccessible(realpath(path));
    if (realPath !== null && !roots.has(realPath)) roots.set(realPath, by);
  }
  const countedInodes = new Set<number>();
  const amountIn = async (path: string): Promise<number> => {
    const file = signal.aborted ? null : await nullIfInaccessible(lstat(path));
    if (file === null || file.dev !== device || countedInodes.has(file.ino)) return 0;
    let amount = disk.lacks === "bytes" ? file.blocks * 512 : 1;
    if (!file.isDirectory()) {
      if (file.nlink > 1) countedInodes.add(file.ino);
      return amount;
    }
    for (const name of (await nullIfInaccessible(readdir(path))) ?? []) {
      const inner = join(path, name);
      if (!roots.has(inner)) amount += await amountIn(inner);
    }
    return amount;
  };
  const parts: SpaceUsage[] = [];
  for (const [path, by] of roots) parts.push({ by, path, amount: await amountIn(path) });
  const used = disk.lacks === "bytes" ? disk.usedBytes : disk.totalInodes - disk.freeInodes;
  parts.push({ by: "other", path: null, amount: used - sumOf(parts) });
  return [...Map.groupBy(parts.toSorted(largestFirst), ({ by }) => by)]
    .map(([by, categoryParts]) => ({
      by,
      path: categoryParts[0]?.path ?? null,
      amount: sumOf(categoryParts),
    }))
    .filter(({ amount }) => amount > 0)
    .sort(largestFirst);
}

function sumOf(parts: readonly SpaceUsage[]): number {
  return parts.reduce((sum, { amount }) => sum + amount, 0);
}

function largestFirst(one: SpaceUsage, other: SpaceUsage): number {
  return other.amount - one.amount;
}
