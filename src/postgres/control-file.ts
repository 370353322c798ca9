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
import type { Result } from "../base/result.ts";
import { askControlData, type ControlData, parseControlData } from "./control-data.ts";

const IS_LITTLE = endianness() === "LE";
/**
 * The byte range of `ControlFileData` (`pg_control.h`) that a running server changes: from the state to the
 * parameters that standbys need. The offsets assume a checkpoint record of 88 bytes.
 */
const CHANGING = { from: 16, to: 204 } as const;
/**
 * The known layouts of the control file: up to PostgreSQL 17, in 18, and in 19. The key is the offset of the
 * checksum, and the value is by how many bytes the copy of the checkpoint record is longer than 88.
 */
const SHIFTS: Readonly<Record<number, number>> = { 288: 0, 292: 0, 308: 8 };
/** The values of PostgreSQL's `DBState`, as `pg_controldata` prints them. */
const STATES = [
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
let judged: { readonly of: string; readonly bytes: Buffer; readonly text: string } | null = null;

/**
 * Like `readControlData`, but runs `pg_controldata` only when necessary. The read is synchronous, so it
 * blocks while the data's disk hangs.
 */
export async function readOwnControl(
  binDirectory: string,
  dataDirectory: string,
): Promise<Result<ControlData, string>> {
  const of = `${binDirectory}\n${dataDirectory}`;
  const bytes = checkedBytes(dataDirectory);
  if (bytes !== null && judged?.of === of && isOfSameData(bytes, judged.bytes))
    return withChanges(judged.text, bytes);
  const text = await askControlData(binDirectory, dataDirectory);
  if (!text.ok) return text;
  const control = parseControlData(text.value);
  if (bytes !== null && control.ok && Bun.deepEquals(control, withChanges(text.value, bytes)))
    judged = { of, bytes, text: text.value };
  return control;
}

/**
 * Returns the bytes of the control file before its checksum, if the checksum is valid. Returns null if the
 * file is missing, torn, damaged or of an unknown layout; `pg_controldata` then reports the problem.
 */
function checkedBytes(dataDirectory: string): Buffer | null {
  let file: Buffer;
  try {
    file = readFileSync(join(dataDirectory, "global", "pg_control"));
  } catch {
    return null;
  }
  const view = new DataView(file.buffer, file.byteOffset, file.length);
  const end = Object.keys(SHIFTS)
    .map(Number)
    .find((at) => at + 4 <= file.length && crc32c(view, 0, at) === view.getUint32(at, IS_LITTLE));
  return end === undefined ? null : file.subarray(0, end);
}

/** Checks whether two control files differ only in the bytes that a running server changes. */
function isOfSameData(one: Buffer, other: Buffer): boolean {
  const isSame = (from: number, to?: number) => one.subarray(from, to).equals(other.subarray(from, to));
  return isSame(0, CHANGING.from) && isSame(CHANGING.to + (SHIFTS[one.length] ?? 0));
}

/**
 * Parses an earlier output of `pg_controldata`, updated with the changing fields from `bytes`. These fields
 * are appended as lines, because the parser lets a later line override an earlier one.
 */
function withChanges(text: string, bytes: Buffer): Result<ControlData, string> {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const shift = SHIFTS[bytes.length] ?? 0;
  const whole = (at: number) => view.getUint32(at, IS_LITTLE);
  const lsn = (at: number) => formatLsn(Number(view.getBigUint64(at, IS_LITTLE)) as Lsn);
  return parseControlData(`${text}
Database cluster state: ${STATES[whole(16)] ?? ""}
Latest checkpoint location: ${lsn(32)}
Latest checkpoint's REDO location: ${lsn(40)}
Latest checkpoint's TimeLineID: ${whole(48)}
Minimum recovery ending location: ${lsn(136 + shift)}
Min recovery ending loc's timeline: ${whole(144 + shift)}
Backup start location: ${lsn(152 + shift)}
Backup end location: ${lsn(160 + shift)}
wal_level setting: ${["minimal", "replica", "logical"][whole(172 + shift)]}
max_connections setting: ${whole(180 + shift)}
max_worker_processes setting: ${whole(184 + shift)}
max_wal_senders setting: ${whole(188 + shift)}
max_prepared_xacts setting: ${whole(192 + shift)}
max_locks_per_xact setting: ${whole(196 + shift)}`);
}
