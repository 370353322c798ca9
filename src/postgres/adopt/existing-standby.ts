/**
 * Compares the data of a standby that guacamole did not create with the cluster's primary. Nothing is
 * changed.
 *
 * Timeline numbers prove nothing, because two servers that were promoted separately have timelines with the
 * same number. So the newest WAL pages of the standby are hashed, and the primary must have the same bytes.
 */
import { createHash } from "node:crypto";
import { closeSync, readSync } from "node:fs";
import { join } from "node:path";
import { FIRST_TIMELINE } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import { err, ok, type Result } from "../../base/result.ts";
import type { HistoryFacts, StandbyData } from "../../cluster/adopt/existing-data.ts";
import type { ReplicationConnection } from "../conninfo.ts";
import { readControlData } from "../control-data.ts";
import { readDataTrace } from "../failover/data-trace.ts";
import { psql } from "../psql.ts";
import { countWritten, segmentsIn, sortWal } from "../wal/wal-pages.ts";
import { hasRecordAt, wholeOfPage } from "../wal/wal-records.ts";
import { openIfThere, segmentName, type WalForm } from "../wal/wal-segments.ts";

/** The first bytes of a WAL page, as far as they are final and will not be overwritten. */
interface WalPiece {
  readonly lsn: Lsn;
  readonly bytes: number;
  readonly hash: string;
  /**
   * True if the bytes contain a commit or a checkpoint, and so a timestamp. No other history then has the
   * same bytes by chance.
   */
  readonly isDated: boolean;
}

const PAGES = 2;

export interface ReadStandby {
  readonly data: StandbyData;
  /** The last pages of the standby's WAL, the newest first. */
  readonly pieces: readonly WalPiece[];
  readonly form: WalForm;
}

/**
 * Reads a standby's history and last WAL pages from its files. Returns null if there is no WAL, or a file
 * cannot be read.
 */
export async function readStandby(binDirectory: string, dataDirectory: string): Promise<ReadStandby | null> {
  const trace = await readDataTrace(binDirectory, dataDirectory);
  const control = await readControlData(binDirectory, dataDirectory);
  if (trace === null || !control.ok) return null;
  const { consistentAt, walSegmentBytes: segmentBytes, walPageBytes: pageBytes } = control.value;
  const form = { segmentBytes, pageBytes };
  const pieces = newestPieces(join(dataDirectory, "pg_wal"), form, control.value.checkpointLsn);
  if (pieces.length === 0) return null;
  const { newestTimeline } = trace.found;
  const continuesAfter = (lsn: Lsn): boolean => {
    const startLsn = lsn - (lsn % segmentBytes);
    const name = segmentName(newestTimeline, lsn, segmentBytes);
    const file = openIfThere(join(dataDirectory, "pg_wal", name));
    if (file === null) return false;
    try {
      return hasRecordAt(file, lsn - startLsn, startLsn, form);
    } finally {
      closeSync(file);
    }
  };
  return { data: { ...trace.found, consistentAt, continuesAfter }, pieces, form };
}

/**
 * Reads the history of a data directory as `readStandby` does, for the plan of an adoption. The data may also
 * be a primary's.
 */
export async function readHistory(binDirectory: string, dataDirectory: string): Promise<HistoryFacts | null> {
  const read = await readStandby(binDirectory, dataDirectory);
  const newestLsn = read?.pieces[0]?.lsn;
  if (read === null || newestLsn === undefined) return null;
  const { continuesAfter: _, ...data } = read.data;
  const starts = segmentsIn(join(dataDirectory, "pg_wal"), read.form).map(({ startLsn }) => startLsn);
  return { data, fromLsn: starts.sort((one, other) => one - other)[0] ?? newestLsn, newestLsn };
}

/**
 * The configuration files that a clone would copy from the primary, and that an adopted standby therefore
 * gets too.
 */
export const COPIED_FILES = ["postgresql.conf", "postgresql.auto.conf"] as const;

export interface PrimaryAnswer {
  /** True if the primary's WAL contains the last pages of the standby's WAL, byte for byte. */
  readonly hasWal: boolean;
  /**
   * The texts of the files, in the order of `COPIED_FILES`. An element is null if the primary does not have
   * that file.
   */
  readonly files: readonly (string | null)[];
}

/**
 * Asks the primary whether it has the standby's last WAL pages, and fetches its configuration files. If the
 * primary refuses the login or does not answer, the error has PostgreSQL's message.
 */
export async function askPrimary(
  binDirectory: string,
  source: ReplicationConnection,
  { pieces, form }: Pick<ReadStandby, "pieces" | "form">,
  signal: AbortSignal,
): Promise<Result<PrimaryAnswer, string>> {
  const script = [
    ...pieces.map((piece) => pieceQuery(piece, form)),
    ...COPIED_FILES.map(
      (file) =>
        `SELECT coalesce(translate(encode(pg_read_binary_file('${file}', 0, 1000000, true), 'base64'), E'\\n', ''), '-')`,
    ),
  ];
  const asked = await psql({ binDirectory, session: { kind: "guest", server: source }, script, signal });
  if (!asked.ok) return err(asked.error.message);
  const [newest, older = GONE] = asked.value.lines.slice(0, pieces.length);
  const files = asked.value.lines.slice(pieces.length);
  return ok({
    // The primary may remove a segment as soon as the next one starts. If the older page is gone, the newest
    // page is enough, provided that it has a timestamp.
    hasWal: newest === SAME && (older === SAME || (older === GONE && pieces[0]?.isDated === true)),
    files: files.map((text) => (text === "-" ? null : Buffer.from(text, "base64").toString("utf8"))),
  });
}

const SAME = "true";
const GONE = "gone";

/**
 * Returns the query that compares a page with the primary's WAL. It tries the segment's files of all
 * timelines, because any of them may have the page.
 */
function pieceQuery({ lsn, bytes, hash }: WalPiece, { segmentBytes }: WalForm): string {
  const segment = segmentName(FIRST_TIMELINE, lsn, segmentBytes).slice(8);
  const piece = `pg_read_binary_file('pg_wal/' || name, ${lsn % segmentBytes}, ${bytes}, true)`;
  return `SELECT coalesce(bool_or(encode(sha256(${piece}), 'hex') = '${hash}')::text, '${GONE}')
    FROM pg_ls_dir('pg_wal', true, false) AS name WHERE name ~ '^[0-9A-F]{8}${segment}(\\.partial)?$'`;
}

/**
 * Returns the last two WAL pages that have been written to, the newest first. Every server with the same
 * history has the same bytes. A standby that was just created may have only one page.
 */
function newestPieces(walDirectory: string, form: WalForm, checkpointLsn: Lsn): readonly WalPiece[] {
  const pieces: WalPiece[] = [];
  for (const segment of sortWal(walDirectory, form, checkpointLsn).begun) {
    const { name, startLsn } = segment;
    if (pieces.length === PAGES) break;
    // This skips a segment that was already read on a later timeline.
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
