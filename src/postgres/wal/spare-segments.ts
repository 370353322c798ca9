/**
 * Takes recycled segments out of PostgreSQL's way. At a change of timeline it removes those of the old timeline, each with two syncs
 * (`RemoveNonParentXlogFiles`), and a promotion waits for that. A rename takes a hundredth of the time.
 *
 * Nothing is synced: after a power cut a file is in one of the two places, and holds no WAL in either. A file is deleted only after its own
 * pages have shown that, so no mistake in choosing the files can destroy WAL (F21).
 */
import { existsSync, linkSync, readdirSync, renameSync } from "node:fs";
import { unlink } from "node:fs/promises";
import { join } from "node:path";
import { unlessMissing, unlessMissingSync } from "../../disk/missing.ts";
import { makeDataDirectory } from "../data-files.ts";
import { isUnwritten } from "./wal-pages.ts";
import { parseWalSegment, type WalForm, type WalSegment } from "./wal-segments.ts";

/** On the disk of the WAL. By this name `pg_rewind` and base backups pass over it. */
export function asideOf(walDirectory: string): string {
  return join(walDirectory, "pgsql_tmp_spare");
}

/** Nobody may write WAL meanwhile. @param spare as `sortWal` finds them. */
export function moveAside(walDirectory: string, spare: readonly WalSegment[]): void {
  const aside = asideOf(walDirectory);
  if (!existsSync(aside)) makeDataDirectory(aside, walDirectory);
  for (const { name } of spare) renameSync(`${walDirectory}/${name}`, `${aside}/${name}`);
}

/** The files that `moveAside` has left, in their order. */
export function segmentsAside(walDirectory: string, { segmentBytes }: WalForm): readonly WalSegment[] {
  const names = unlessMissingSync(() => readdirSync(asideOf(walDirectory))) ?? [];
  return names.sort().flatMap((name) => parseWalSegment(name, segmentBytes) ?? []);
}

/** A file with WAL returns to its place. It stays aside if PostgreSQL has made another of its name. */
export async function removeAside(
  walDirectory: string,
  segment: WalSegment,
  form: WalForm,
): Promise<"removed" | "written"> {
  const aside = asideOf(walDirectory);
  const path = join(aside, segment.name);
  if (!isUnwritten(walDirectory, segment, form, aside) && existsSync(path)) {
    const place = join(walDirectory, segment.name);
    if (!existsSync(place)) linkSync(path, place);
    return "written";
  }
  await unlessMissing(unlink(path));
  return "removed";
}
