/** What the pages of the WAL show without a server: where it ends, and of which history it is. */
import { createHash } from "node:crypto";
import { closeSync, existsSync, readdirSync, readSync } from "node:fs";
import { join } from "node:path";
import type { Lsn } from "../../base/lsn.ts";
import type { WalPage } from "../../cluster/failover/noted-data.ts";
import { hasPageAt, openIfThere, parseWalSegment, type WalForm } from "./wal-segments.ts";

/** The newest page that will not change, with its file. Null: there is none. */
export function newestWalPage(
  walDirectory: string,
  form: WalForm,
): { readonly page: WalPage; readonly file: string } | null {
  // The last one that was written may be written further.
  return inNewestSegment(walDirectory, form, 2, ({ path, file, startLsn, written }) => {
    const at = (written - 2) * form.pageBytes;
    return { page: { lsn: (startLsn + at) as Lsn, hash: hashOf(file, at, form) }, file: path };
  });
}

/** The end of the last page that was begun, on any timeline. Null: there is none. */
export function endOfWalPages(walDirectory: string, form: WalForm): Lsn | null {
  return inNewestSegment(
    walDirectory,
    form,
    1,
    ({ startLsn, written }) => (startLsn + written * form.pageBytes) as Lsn,
  );
}

function inNewestSegment<T>(
  walDirectory: string,
  form: WalForm,
  writtenMin: number,
  read: (segment: { path: string; file: number; startLsn: Lsn; written: number }) => T,
): T | null {
  const segments = segmentsIn(walDirectory, form).sort(
    (one, other) => other.startLsn - one.startLsn || other.timeline - one.timeline,
  );
  for (const { name, startLsn } of segments) {
    const path = join(walDirectory, name);
    const file = openIfThere(path);
    if (file === null) continue;
    try {
      const written = countWritten(file, startLsn, form);
      if (written >= writtenMin) return read({ path, file, startLsn, written });
    } finally {
      closeSync(file);
    }
  }
  return null;
}

/** What each file has at a position. Several timelines may have it. */
export function walPagesAt(walDirectory: string, lsn: Lsn, form: WalForm): readonly WalPage[] {
  const at = lsn % form.segmentBytes;
  const segments = segmentsIn(walDirectory, form).filter(({ startLsn }) => startLsn === lsn - at);
  return segments.flatMap(({ name, startLsn }) => {
    const file = openIfThere(join(walDirectory, name));
    if (file === null) return [];
    try {
      return hasPageAt(file, at, startLsn) ? [{ lsn, hash: hashOf(file, at, form) }] : [];
    } finally {
      closeSync(file);
    }
  });
}

/** In no order. */
export function segmentsIn(walDirectory: string, { segmentBytes }: WalForm) {
  const names = existsSync(walDirectory) ? readdirSync(walDirectory) : [];
  return names.flatMap((name) => parseWalSegment(name, segmentBytes) ?? []);
}

/** How many pages of a segment have been begun. They are written in their order. */
export function countWritten(file: number, startLsn: Lsn, { segmentBytes, pageBytes }: WalForm): number {
  // Many files only wait to be used again.
  if (!hasPageAt(file, 0, startLsn)) return 0;
  let written = 1;
  let unwritten = segmentBytes / pageBytes + 1;
  while (written + 1 < unwritten) {
    const middle = Math.floor((written + unwritten) / 2);
    if (hasPageAt(file, (middle - 1) * pageBytes, startLsn)) written = middle;
    else unwritten = middle;
  }
  return written;
}

function hashOf(file: number, at: number, { pageBytes }: WalForm): string {
  const page = Buffer.alloc(pageBytes);
  readSync(file, page, 0, pageBytes, at);
  return createHash("sha256").update(page).digest("hex").slice(0, 32);
}
