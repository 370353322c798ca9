/**
 * Re-reads the control file of the member's data directory without running a program, because a failover
 * waits for this read after the postmaster has exited.
 *
 * `pg_controldata` remains the authority. It does the first read of each data directory, and every read of a
 * file in which more has changed than a running server changes. Otherwise its last output is reused, with the
 * changing fields decoded from the file's bytes.
 */
import { readFileSync } from "node:fs";
import { endianness } from "node:os";
import { join } from "node:path";
import { crc32c } from "../base/crc32c.ts";
import { formatLsn, type Lsn } from "../base/lsn.ts";
import { nullOnError } from "../base/on-error.ts";
import type { Result } from "../base/result.ts";
import { type ControlData, parseControlData, runPgControldata } from "./control-data.ts";

const IS_LITTLE_ENDIAN = endianness() === "LE";
/**
 * The byte range of `ControlFileData` (`pg_control.h`) that a running server changes: from the state to the
 * parameters that standbys need. The offsets assume a checkpoint record of 88 bytes.
 */
const CHANGING_BYTE_RANGE = { from: 16, to: 204 } as const;
/**
 * The known layouts of the control file: up to PostgreSQL 17, in 18, and in 19. The key is the offset of the
 * checksum, and the value is by how many bytes the copy of the checkpoint record is longer than 88.
 */
const EXTRA_BYTES_BY_CHECKSUM_OFFSET: Readonly<Record<number, number>> = { 288: 0, 292: 0, 308: 8 };
/** The values of PostgreSQL's `DBState`, as `pg_controldata` prints them. */
const DB_STATE_NAMES = [
  "starting up",
  "shut down",
  "shut down in recovery",
  "shutting down",
  "in crash recovery",
  "in archive recovery",
  "in production",
];

/**
 * The last output of `pg_controldata` that agreed with the fields decoded from the file, together with the
 * file's bytes.
 */
let verifiedOutput: { readonly of: string; readonly bytes: Buffer; readonly text: string } | null = null;

/**
 * Like `readControlData`, but runs `pg_controldata` only when necessary. The read is synchronous, so it
 * blocks while the data's disk hangs.
 */
export async function readControlDataCached(
  binDirectory: string,
  dataDirectory: string,
): Promise<Result<ControlData, string>> {
  const cacheKey = `${binDirectory}\n${dataDirectory}`;
  const bytes = readChecksummedBytes(dataDirectory);
  if (bytes !== null && verifiedOutput?.of === cacheKey && haveSameFixedBytes(bytes, verifiedOutput.bytes))
    return parseWithCurrentFields(verifiedOutput.text, bytes);
  const text = await runPgControldata(binDirectory, dataDirectory);
  if (!text.ok) return text;
  const control = parseControlData(text.value);
  if (bytes !== null && control.ok && Bun.deepEquals(control, parseWithCurrentFields(text.value, bytes)))
    verifiedOutput = { of: cacheKey, bytes, text: text.value };
  return control;
}

/** Checks whether the bytes of a control file are those that a clean shutdown leaves. */
export function isCleanShutdown(control: Buffer): boolean {
  const view = new DataView(control.buffer, control.byteOffset, control.length);
  const state = DB_STATE_NAMES[view.getUint32(CHANGING_BYTE_RANGE.from, IS_LITTLE_ENDIAN)];
  return state === "shut down" || state === "shut down in recovery";
}

/**
 * Returns the bytes of the control file before its checksum, if the checksum is valid. Returns null if the
 * file is missing, torn, damaged or of an unknown layout; `pg_controldata` then reports the problem.
 */
function readChecksummedBytes(dataDirectory: string): Buffer | null {
  const file = nullOnError(() => readFileSync(join(dataDirectory, "global", "pg_control")));
  if (file === null) return null;
  const view = new DataView(file.buffer, file.byteOffset, file.length);
  const checksumOffset = Object.keys(EXTRA_BYTES_BY_CHECKSUM_OFFSET)
    .map(Number)
    .find(
      (offset) =>
        offset + 4 <= file.length && crc32c(view, 0, offset) === view.getUint32(offset, IS_LITTLE_ENDIAN),
    );
  return checksumOffset === undefined ? null : file.subarray(0, checksumOffset);
}

/** Checks whether two control files differ only in the bytes that a running server changes. */
function haveSameFixedBytes(one: Buffer, other: Buffer): boolean {
  const isSame = (from: number, to?: number) => one.subarray(from, to).equals(other.subarray(from, to));
  return (
    isSame(0, CHANGING_BYTE_RANGE.from) &&
    isSame(CHANGING_BYTE_RANGE.to + (EXTRA_BYTES_BY_CHECKSUM_OFFSET[one.length] ?? 0))
  );
}

/**
 * Parses an earlier output of `pg_controldata`, updated with the changing fields from `bytes`. These fields
 * are appended as lines, because the parser lets a later line override an earlier one.
 */
function parseWithCurrentFields(text: string, bytes: Buffer): Result<ControlData, string> {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const extraBytes = EXTRA_BYTES_BY_CHECKSUM_OFFSET[bytes.length] ?? 0;
  const uint32At = (offset: number) => view.getUint32(offset, IS_LITTLE_ENDIAN);
  const lsnAt = (offset: number) => formatLsn(Number(view.getBigUint64(offset, IS_LITTLE_ENDIAN)) as Lsn);
  return parseControlData(`${text}
Database cluster state: ${DB_STATE_NAMES[uint32At(16)] ?? ""}
Latest checkpoint location: ${lsnAt(32)}
Latest checkpoint's REDO location: ${lsnAt(40)}
Latest checkpoint's TimeLineID: ${uint32At(48)}
Minimum recovery ending location: ${lsnAt(136 + extraBytes)}
Min recovery ending loc's timeline: ${uint32At(144 + extraBytes)}
Backup start location: ${lsnAt(152 + extraBytes)}
Backup end location: ${lsnAt(160 + extraBytes)}
wal_level setting: ${["minimal", "replica", "logical"][uint32At(172 + extraBytes)]}
max_connections setting: ${uint32At(180 + extraBytes)}
max_worker_processes setting: ${uint32At(184 + extraBytes)}
max_wal_senders setting: ${uint32At(188 + extraBytes)}
max_prepared_xacts setting: ${uint32At(192 + extraBytes)}
max_locks_per_xact setting: ${uint32At(196 + extraBytes)}`);
}
