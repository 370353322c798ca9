/**
 * Finds the segments that PostgreSQL holds only because of `wal_keep_size`. A checkpoint removes the same files, but it may stall, it needs room
 * on the disk, and a standby can make one only after its primary has.
 *
 * @see `KeepLogSeg` and `RemoveOldXlogFiles` in PostgreSQL's source
 */
import { readdirSync, readFileSync } from "node:fs";
import { endianness } from "node:os";
import { join } from "node:path";
import { unlessMissingSync } from "../../disk/missing.ts";
import { type ControlData, formOf } from "../control-data.ts";
import { requireKnownFormat } from "./wal-format.ts";
import { backupStart } from "./wal-held.ts";
import { segmentsIn } from "./wal-pages.ts";
import type { WalSegment } from "./wal-segments.ts";

/** The offset of `restart_lsn` in `ReplicationSlotOnDisk`. */
const RESTART_LSN_AT = 96;
/** A WAL summary is named by its timeline, its first position and its last one. */
const SUMMARY = /^[0-9A-F]{24}([0-9A-F]{16})\.summary$/;

/**
 * The segments that end before `beforeLsn`, and that no recovery, replication slot or WAL summarizer needs, oldest first. The caller checks that
 * the archive has them.
 *
 * @throws if the state of a slot cannot be read, or if the WAL has an unknown format, so that this state may have one too.
 */
export function oldSegments(
  dataDirectory: string,
  control: ControlData,
  beforeLsn: number,
  isSummarizing: boolean,
): readonly WalSegment[] {
  const walDirectory = join(dataDirectory, "pg_wal");
  const neededLsn = Math.min(
    beforeLsn,
    control.redoLsn,
    backupStart(dataDirectory) ?? Infinity,
    isSummarizing ? summarizedUntil(walDirectory) : Infinity,
    ...slotPositions(dataDirectory),
  );
  const old = segmentsIn(walDirectory, formOf(control))
    .filter(({ startLsn }) => startLsn + control.walSegmentBytes <= neededLsn)
    .sort((one, other) => one.startLsn - other.startLsn);
  for (const { name } of old.slice(-1)) requireKnownFormat(join(walDirectory, name));
  return old;
}

/** A checkpoint saves every slot before it updates the control file, and a slot that is newer than that begins at or after the redo point. */
function slotPositions(dataDirectory: string): readonly number[] {
  const directory = join(dataDirectory, "pg_replslot");
  return readdirSync(directory).flatMap((name) => {
    const state = unlessMissingSync(() => readFileSync(join(directory, name, "state")));
    if (state === null || name.endsWith(".tmp")) return [];
    const lsn =
      endianness() === "LE" ? state.readBigUInt64LE(RESTART_LSN_AT) : state.readBigUInt64BE(RESTART_LSN_AT);
    // A slot that is invalidated, or was never used, has no position.
    return lsn === 0n ? [] : [Number(lsn)];
  });
}

/** With `summarize_wal` the summarizer goes on where its last summary ends. */
function summarizedUntil(walDirectory: string): number {
  const names = unlessMissingSync(() => readdirSync(join(walDirectory, "summaries"))) ?? [];
  const last = names
    .flatMap((name) => SUMMARY.exec(name)?.[1] ?? [])
    .sort()
    .at(-1);
  return last === undefined ? Infinity : Number.parseInt(last, 16);
}
