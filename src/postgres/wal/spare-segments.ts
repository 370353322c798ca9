/**
 * Takes recycled segments out of PostgreSQL's way. At a change of timeline it removes those of the old timeline, each with two syncs
 * (`RemoveNonParentXlogFiles`), and a promotion waits for that. A rename takes a hundredth of the time.
 *
 * Nothing is synced: after a power cut a file has one of the two names, and holds no WAL under either. A file is deleted only after its own
 * pages have shown that, so no mistake in choosing the files can destroy WAL (F21).
 */
import { existsSync, linkSync, readdirSync, renameSync } from "node:fs";
import { unlink } from "node:fs/promises";
import { join } from "node:path";
import { syncDirectory } from "../../disk/durable-file.ts";
import { unlessMissing, unlessMissingSync } from "../../disk/missing.ts";
import { isUnwritten } from "./wal-pages.ts";
import { parseWalSegment, type WalForm, type WalSegment } from "./wal-segments.ts";

/** `pg_rewind` copies no file of such a name. It stays in its directory, since renames between directories wait for each other. */
export const ASIDE = "pgsql_tmp_spare.";

/** Nobody may write WAL meanwhile. @param spare as `sortWal` finds them. */
export function moveAside(walDirectory: string, spare: readonly WalSegment[]): void {
  for (const { name } of spare) renameSync(`${walDirectory}/${name}`, `${walDirectory}/${ASIDE}${name}`);
}

/** The former names of the files that `moveAside` has left, in their order. */
export function namesAside(walDirectory: string): readonly string[] {
  const names = unlessMissingSync(() => readdirSync(walDirectory)) ?? [];
  return names.flatMap((name) => (name.startsWith(ASIDE) ? name.slice(ASIDE.length) : [])).sort();
}

/** A file with WAL is kept, and gets its name back unless PostgreSQL has made another of that name. */
export async function removeAside(
  walDirectory: string,
  name: string,
  form: WalForm,
): Promise<"removed" | "kept"> {
  const path = join(walDirectory, `${ASIDE}${name}`);
  const segment = parseWalSegment(name, form.segmentBytes);
  if (segment === null) return "kept";
  if (!isUnwritten(walDirectory, { ...segment, name: `${ASIDE}${name}` }, form) && existsSync(path)) {
    const place = join(walDirectory, name);
    if (existsSync(place)) return "kept";
    linkSync(path, place);
    syncDirectory(walDirectory);
    // The second name would hold the room after PostgreSQL has removed the first.
    await unlink(path);
    return "kept";
  }
  await unlessMissing(unlink(path));
  return "removed";
}
