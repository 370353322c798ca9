/**
 * Reads the control file of a member's own data again without a program: a failover waits for it when the postmaster has ended.
 * `pg_controldata` stays the judge. It reads each data directory first, and any file in which more has changed than a running server changes.
 */
import { readFileSync } from "node:fs";
import { endianness } from "node:os";
import { join } from "node:path";
import { crc32c } from "../base/crc32c.ts";
import { formatLsn, type Lsn } from "../base/lsn.ts";
import type { Result } from "../base/result.ts";
import { askControlData, type ControlData, parseControlData } from "./control-data.ts";

const IS_LITTLE = endianness() === "LE";
/** The part of ControlFileData (`pg_control.h`) from the state to the parameters that standbys need, with a checkpoint of 88 bytes. */
const CHANGING = { from: 16, to: 204 } as const;
/** By the place of the checksum (up to PostgreSQL 17, in 18, in 19): by how many bytes the copy of the checkpoint is longer than that. */
const SHIFTS: Readonly<Record<number, number>> = { 288: 0, 292: 0, 308: 8 };
/** DBState, as `pg_controldata` words it. */
const STATES = [
  "starting up",
  "shut down",
  "shut down in recovery",
  "shutting down",
  "in crash recovery",
  "in archive recovery",
  "in production",
];

/** The program's last answer, if the file's bytes said the same. */
let judged: { readonly of: string; readonly bytes: Buffer; readonly text: string } | null = null;

/** As `readControlData`. It waits for the disk of the data. */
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

/** All before the checksum. Null: the file is missing, torn, damaged or of an unknown layout, and the program says which. */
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

function isOfSameData(one: Buffer, other: Buffer): boolean {
  const isSame = (from: number, to?: number) => one.subarray(from, to).equals(other.subarray(from, to));
  return isSame(0, CHANGING.from) && isSame(CHANGING.to + (SHIFTS[one.length] ?? 0));
}

/** Later lines take the place of earlier ones. */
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
