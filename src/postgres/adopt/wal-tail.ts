/** The newest WAL in a directory, as bytes that every server with the same history has, too. */
import { createHash } from "node:crypto";
import { closeSync, readSync } from "node:fs";
import { join } from "node:path";
import type { Lsn } from "../../base/lsn.ts";
import { countWritten, sortWal } from "../wal/wal-pages.ts";
import { wholeOfPage } from "../wal/wal-records.ts";
import { openIfThere, type WalForm } from "../wal/wal-segments.ts";

/** The beginning of a page, as far as it will not change. */
export interface WalPiece {
  readonly lsn: Lsn;
  readonly bytes: number;
  readonly hash: string;
  /** It has a commit or a checkpoint, and so a time: no other history has the same bytes by chance. */
  readonly isDated: boolean;
}

const PAGES = 2;

/** The last two pages that were begun, the newest first. A standby that was just made may have only one. */
export function newestPieces(walDirectory: string, form: WalForm, checkpointLsn: Lsn): readonly WalPiece[] {
  const pieces: WalPiece[] = [];
  for (const segment of sortWal(walDirectory, form, checkpointLsn).begun) {
    const { name, startLsn } = segment;
    if (pieces.length === PAGES) break;
    // The same segment of an earlier timeline.
    if (pieces.some(({ lsn }) => lsn < startLsn + form.segmentBytes)) continue;
    const file = openIfThere(join(walDirectory, name));
    if (file === null) continue;
    try {
      const written = countWritten(walDirectory, file, segment, form);
      for (let page = written - 1; page >= 0 && pieces.length < PAGES; page -= 1)
        pieces.push(pieceAt(file, page * form.pageBytes, startLsn, form));
    } finally {
      closeSync(file);
    }
  }
  return pieces;
}

function pieceAt(file: number, at: number, startLsn: Lsn, form: WalForm): WalPiece {
  const { bytes, isDated } = wholeOfPage(file, at, startLsn, form);
  const contents = Buffer.alloc(bytes);
  readSync(file, contents, 0, bytes, at);
  return {
    lsn: (startLsn + at) as Lsn,
    bytes,
    hash: createHash("sha256").update(contents).digest("hex"),
    isDated,
  };
}
