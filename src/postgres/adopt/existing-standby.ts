/**
 * Compares the data of a standby that guacamole did not create with the cluster's primary. Nothing is
 * changed.
 *
 * Timeline numbers prove nothing, because two servers that were promoted separately have timelines with the
 * same number. So the newest WAL pages of the standby are hashed, and the primary must have the same bytes.
 */
import { createHash } from "node:crypto";
import { readSync } from "node:fs";
import { join } from "node:path";
import { FIRST_TIMELINE } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import { err, ok, type Result } from "../../base/result.ts";
import type { HistoryFacts, StandbyData } from "../../cluster/adopt/existing-data.ts";
import { withFileIfExists } from "../../disk/with-file.ts";
import type { ReplicationConnection } from "../conninfo.ts";
import { readControlData } from "../control-data.ts";
import { readDataDirectoryState } from "../failover/data-trace.ts";
import { psql } from "../psql.ts";
import { readPageContents, type SegmentFile } from "../wal/last-page.ts";
import { endOfWal } from "../wal/wal-end.ts";
import { classifySegments, countWrittenPages, segmentsIn } from "../wal/wal-pages.ts";
import { hasTimestamp } from "../wal/wal-records.ts";
import { segmentName, type WalSizes } from "../wal/wal-segments.ts";

/** The first bytes of a WAL page, as far as they are final and will not be overwritten. */
interface WalPageSample {
  readonly lsn: Lsn;
  readonly bytes: number;
  readonly hash: string;
  /**
   * True if the bytes contain a commit or a checkpoint, and so a timestamp. No other history then has the
   * same bytes by chance.
   */
  readonly hasTimestamp: boolean;
}

const COMPARED_PAGE_COUNT = 2;

export interface StandbyWal {
  readonly data: StandbyData;
  /** The last pages of the standby's WAL, the newest first. */
  readonly samples: readonly WalPageSample[];
  readonly walSizes: WalSizes;
}

/**
 * Reads a standby's history and last WAL pages from its files. Returns null if there is no WAL, or a file
 * cannot be read.
 */
export async function readStandbyWal(
  binDirectory: string,
  dataDirectory: string,
): Promise<StandbyWal | null> {
  const trace = await readDataDirectoryState(binDirectory, dataDirectory);
  const control = await readControlData(binDirectory, dataDirectory);
  if (trace === null || !control.ok) return null;
  const { consistentAt, walSegmentBytes: segmentBytes, walPageBytes: pageBytes } = control.value;
  const form = { segmentBytes, pageBytes };
  const walDirectory = join(dataDirectory, "pg_wal");
  const samples = await newestPageSamples(walDirectory, form, control.value.checkpointLsn);
  if (samples.length === 0) return null;
  const end = await endOfWal(walDirectory);
  const continuesAfter = (lsn: Lsn): boolean =>
    end !== null && end.timeline >= trace.found.newestTimeline && end.lsn > lsn;
  return { data: { ...trace.found, consistentAt, continuesAfter }, samples, walSizes: form };
}

/**
 * Reads the history of a data directory as `readStandbyWal` does, for the plan of an adoption. The data may also
 * be a primary's.
 */
export async function readHistory(binDirectory: string, dataDirectory: string): Promise<HistoryFacts | null> {
  const standby = await readStandbyWal(binDirectory, dataDirectory);
  const newestLsn = standby?.samples[0]?.lsn;
  if (standby === null || newestLsn === undefined) return null;
  const { continuesAfter: _, ...data } = standby.data;
  const segmentStartLsns = segmentsIn(join(dataDirectory, "pg_wal"), standby.walSizes).map(
    ({ startLsn }) => startLsn,
  );
  return { data, fromLsn: segmentStartLsns.sort((one, other) => one - other)[0] ?? newestLsn, newestLsn };
}

/**
 * The configuration files that a clone would copy from the primary, and that an adopted standby therefore
 * gets too.
 */
export const COPIED_CONFIG_FILES = ["postgresql.conf", "postgresql.auto.conf"] as const;

export interface PrimaryAnswer {
  /** True if the primary's WAL contains the last pages of the standby's WAL, byte for byte. */
  readonly hasWal: boolean;
  /**
   * The texts of the files, in the order of `COPIED_CONFIG_FILES`. An element is null if the primary does not have
   * that file.
   */
  readonly files: readonly (string | null)[];
}

/**
 * Asks the primary whether it has the standby's last WAL pages, and fetches its configuration files. If the
 * primary refuses the login or does not answer, the error has PostgreSQL's message.
 */
export async function askPrimaryForWalAndConfig(
  binDirectory: string,
  source: ReplicationConnection,
  { samples, walSizes: form }: Pick<StandbyWal, "samples" | "walSizes">,
  signal: AbortSignal,
): Promise<Result<PrimaryAnswer, string>> {
  const script = [
    ...samples.map((sample) => pageComparisonQuery(sample, form)),
    ...COPIED_CONFIG_FILES.map(
      (file) =>
        `SELECT coalesce(translate(encode(pg_read_binary_file('${file}', 0, 1000000, true), 'base64'), E'\\n', ''), '-')`,
    ),
  ];
  const result = await psql({ binDirectory, session: { kind: "guest", server: source }, script, signal });
  if (!result.ok) return err(result.error.message);
  const [newest, older = SEGMENT_MISSING] = result.value.lines.slice(0, samples.length);
  const files = result.value.lines.slice(samples.length);
  return ok({
    // The primary may remove a segment as soon as the next one starts. If the older page is gone, the newest
    // page is enough, provided that it has a timestamp.
    hasWal:
      newest === PAGE_MATCHES &&
      (older === PAGE_MATCHES || (older === SEGMENT_MISSING && samples[0]?.hasTimestamp === true)),
    files: files.map((text) => (text === "-" ? null : Buffer.from(text, "base64").toString("utf8"))),
  });
}

const PAGE_MATCHES = "true";
const SEGMENT_MISSING = "gone";

/**
 * Returns the query that compares a page with the primary's WAL. It tries the segment's files of all
 * timelines, because any of them may have the page.
 */
function pageComparisonQuery({ lsn, bytes, hash }: WalPageSample, { segmentBytes }: WalSizes): string {
  const segment = segmentName(FIRST_TIMELINE, lsn, segmentBytes).slice(8);
  const readBytesSql = `pg_read_binary_file('pg_wal/' || name, ${lsn % segmentBytes}, ${bytes}, true)`;
  return `SELECT coalesce(bool_or(encode(sha256(${readBytesSql}), 'hex') = '${hash}')::text, '${SEGMENT_MISSING}')
    FROM pg_ls_dir('pg_wal', true, false) AS name WHERE name ~ '^[0-9A-F]{8}${segment}(\\.partial)?$'`;
}

/**
 * Returns the last two WAL pages that have been written to, the newest first. Every server with the same
 * history has the same bytes. A standby that was just created may have only one page.
 */
async function newestPageSamples(
  walDirectory: string,
  form: WalSizes,
  checkpointLsn: Lsn,
): Promise<readonly WalPageSample[]> {
  const samples: WalPageSample[] = [];
  for (const segment of classifySegments(walDirectory, form, checkpointLsn).begun) {
    const { name, startLsn } = segment;
    if (samples.length === COMPARED_PAGE_COUNT) break;
    // This skips a segment that was already read on a later timeline.
    if (samples.some(({ lsn }) => lsn < startLsn + form.segmentBytes)) continue;
    const path = join(walDirectory, name);
    const writtenPageCount =
      withFileIfExists(path, (file) => countWrittenPages(walDirectory, file, segment, form)) ?? 0;
    for (let page = writtenPageCount - 1; page >= 0 && samples.length < COMPARED_PAGE_COUNT; page -= 1) {
      const lsn = (startLsn + page * form.pageBytes) as Lsn;
      const isFull = samples.at(-1)?.lsn === lsn + form.pageBytes;
      const sample = await pageSampleAt({ ...segment, path }, lsn, isFull, form);
      if (sample !== null) samples.push(sample);
    }
  }
  return samples;
}

/**
 * Returns null if the file has been removed or cut short.
 * @param isFull true if the next page is written, so that all of this page is WAL, even a torn record.
 */
async function pageSampleAt(
  segment: SegmentFile,
  lsn: Lsn,
  isFull: boolean,
  form: WalSizes,
): Promise<WalPageSample | null> {
  const { bytes, records } = await readPageContents(segment, lsn, form);
  if (bytes === 0) return null;
  const contents = Buffer.alloc(isFull ? form.pageBytes : bytes);
  return withFileIfExists(segment.path, (file) => {
    readSync(file, contents, 0, contents.length, lsn - segment.startLsn);
    return {
      lsn,
      bytes: contents.length,
      hash: createHash("sha256").update(contents).digest("hex"),
      hasTimestamp: records.some(({ header, end }) => end <= lsn + bytes && hasTimestamp(header)),
    };
  });
}
