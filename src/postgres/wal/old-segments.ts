/**
 * Finds the WAL segments that PostgreSQL retains only because of `wal_keep_size`. A checkpoint would remove
 * them too, but a checkpoint may stall and needs free disk space, and a standby can create a restartpoint only
 * after a checkpoint of its primary.
 *
 * @see `KeepLogSeg` and `RemoveOldXlogFiles` in PostgreSQL's source
 */
import { readdirSync, readFileSync } from "node:fs";
import { endianness } from "node:os";
import { join } from "node:path";
import { unlessMissingSync } from "../../disk/missing.ts";
import { type ControlData, walSizesOf } from "../control-data.ts";
import { requireKnownFormat } from "./wal-format.ts";
import { segmentsIn } from "./wal-pages.ts";
import { readBackupStartLsn } from "./wal-range.ts";
import type { WalSegment } from "./wal-segments.ts";

/** The offset of `restart_lsn` in `ReplicationSlotOnDisk`. */
const RESTART_LSN_OFFSET = 96;
/** The offset of `invalidated`, which is 0 for a valid slot. PostgreSQL 15 has another field there. */
const INVALIDATED_OFFSET = 104;
/**
 * The file name of a WAL summary consists of its timeline, its start LSN and its end LSN. The group captures
 * the end LSN.
 */
const SUMMARY_FILE_NAME = /^[0-9A-F]{24}([0-9A-F]{16})\.summary$/;

/** What the data directory's files do not show about its server. */
export interface WalReaders {
  readonly major: number;
  readonly isSummarizing: boolean;
  /** True if a server runs, and `beforeLsn` does not account for its `pg_replication_slots`. */
  readonly hasUnaskedSlots: boolean;
}

/**
 * Returns the segments that end before `beforeLsn`, and that no recovery, replication slot or WAL summarizer
 * needs, oldest first. The caller checks that the archive has them.
 *
 * @throws if a slot's state file cannot be read, or if the WAL has an unknown format, because the state files
 * may then have an unknown format too.
 */
export function oldSegments(
  dataDirectory: string,
  control: ControlData,
  beforeLsn: number,
  readers: WalReaders,
): readonly WalSegment[] {
  const walDirectory = join(dataDirectory, "pg_wal");
  const neededLsn = Math.min(
    beforeLsn,
    control.redoLsn,
    readBackupStartLsn(dataDirectory) ?? Infinity,
    readers.isSummarizing ? lastWalSummaryEndLsn(walDirectory) : Infinity,
    ...slotRestartLsns(dataDirectory, readers),
  );
  const removable = segmentsIn(walDirectory, walSizesOf(control))
    .filter(({ startLsn }) => startLsn + control.walSegmentBytes <= neededLsn)
    .sort((one, other) => one.startLsn - other.startLsn);
  for (const { name } of removable.slice(-1)) requireKnownFormat(join(walDirectory, name));
  return removable;
}

/**
 * Reads each valid replication slot's `restart_lsn` from its state file, which is the position that the slot
 * has after a crash. A running server saves a slot's position only at a checkpoint.
 */
function slotRestartLsns(dataDirectory: string, { major, hasUnaskedSlots }: WalReaders): readonly number[] {
  const directory = join(dataDirectory, "pg_replslot");
  return readdirSync(directory).flatMap((name) => {
    const state = unlessMissingSync(() => readFileSync(join(directory, name, "state")));
    if (state === null || name.endsWith(".tmp")) return [];
    const lsn =
      endianness() === "LE"
        ? state.readBigUInt64LE(RESTART_LSN_OFFSET)
        : state.readBigUInt64BE(RESTART_LSN_OFFSET);
    const isMarked = state.readUInt32LE(INVALIDATED_OFFSET) !== 0;
    // PostgreSQL 15 invalidates a slot by clearing its position, and leaves the mark when the slot is used again.
    if (isMarked && (major >= 16 || lsn === 0n)) return [];
    // A slot without a saved position may have got its first consumer since, at any position.
    return lsn === 0n && !hasUnaskedSlots ? [] : [Number(lsn)];
  });
}

/**
 * Returns the LSN at which the last WAL summary ends, or infinity if there is no summary. With
 * `summarize_wal`, the summarizer resumes at that LSN.
 */
function lastWalSummaryEndLsn(walDirectory: string): number {
  const names = unlessMissingSync(() => readdirSync(join(walDirectory, "summaries"))) ?? [];
  const lastEndHex = names
    .flatMap((name) => SUMMARY_FILE_NAME.exec(name)?.[1] ?? [])
    .sort()
    .at(-1);
  return lastEndHex === undefined ? Infinity : Number.parseInt(lastEndHex, 16);
}
