/**
 * Reads PostgreSQL's control file, `global/pg_control`: completely with `pg_controldata`, and single fields
 * directly from its bytes.
 */
import { readFileSync } from "node:fs";
import { endianness } from "node:os";
import { join } from "node:path";
import type { TimelineId } from "../base/ids.ts";
import { LSN_ZERO, type Lsn, type Position, parseLsn } from "../base/lsn.ts";
import { err, ok, type Result } from "../base/result.ts";
import { runShortProgram } from "../system/program.ts";
import type { StandbyLimits } from "./parameters/standby-limits.ts";
import type { WalSizes } from "./wal/wal-segments.ts";

/** The contents of a stopped server's control file, as `pg_controldata` prints them. */
export interface ControlData {
  readonly systemIdentifier: string;
  /**
   * The newest timeline in the control file: the timeline of the latest checkpoint, or that of the minimum
   * recovery point. The latter is newer between a promotion (or a standby's first flush) and the next
   * checkpoint.
   */
  readonly timeline: TimelineId;
  readonly checkpointTimeline: TimelineId;
  readonly checkpointLsn: Lsn;
  /** The LSN at which recovery starts, unless a `backup_label` names another. */
  readonly redoLsn: Lsn;
  /**
   * The database cluster state, such as `in production`, `shut down`, `shut down in recovery` or `in archive
   * recovery`.
   */
  readonly state: string;
  readonly walSegmentBytes: number;
  readonly walPageBytes: number;
  readonly hasChecksums: boolean;
  /**
   * Set if `wal_level` is `minimal`, which is how `pg_resetwal` leaves the control file. Absent if the level
   * is higher.
   */
  readonly isMinimal?: true;
  /**
   * The values that are fixed when PostgreSQL is compiled, by their labels in `pg_controldata`. A server does
   * not start on data with different values.
   */
  readonly build: Readonly<Record<string, string>>;
  /**
   * The position after which a standby's data files contain no changes. Null if the data is not a standby's,
   * or is a clone that has yet to reach the end of its backup, whose position is not known in advance.
   */
  readonly consistentAt: Position | null;
  /**
   * The lowest values of `max_connections` and the related limits with which a standby can run on this data.
   */
  readonly limits: StandbyLimits;
}

/** Returns the segment size and the page size, which are needed to read this data's WAL files. */
export function walSizesOf({ walSegmentBytes, walPageBytes }: ControlData): WalSizes {
  return { segmentBytes: walSegmentBytes, pageBytes: walPageBytes };
}

/**
 * Runs `pg_controldata` and parses its output. The error is a message for users.
 * @throws {Error} if the program times out (see `runShortProgram`). Nothing is known about the data then.
 */
export async function readControlData(
  binDirectory: string,
  dataDirectory: string,
): Promise<Result<ControlData, string>> {
  const text = await runPgControldata(binDirectory, dataDirectory);
  return text.ok ? parseControlData(text.value) : text;
}

/** Runs `pg_controldata` like `readControlData`, but returns the output unparsed. */
export async function runPgControldata(
  binDirectory: string,
  dataDirectory: string,
): Promise<Result<string, string>> {
  const run = await runShortProgram([join(binDirectory, "pg_controldata"), "-D", dataDirectory]);
  return run.ok ? ok(run.value.stdout) : err(`pg_controldata failed: ${run.error.message}`);
}

/**
 * Like `readControlData`, for data whose control file must be readable.
 * @throws {Error} with the message of `pg_controldata` if the file is not readable.
 */
export async function requireControlData(
  { binDirectory }: { readonly binDirectory: string },
  dataDirectory: string,
): Promise<ControlData> {
  const control = await readControlData(binDirectory, dataDirectory);
  if (!control.ok) throw new Error(control.error);
  return control.value;
}

/**
 * Returns when the latest checkpoint started, in milliseconds since 1970, rounded down to a second.
 * @throws {Error} with the message of `pg_controldata`.
 */
export async function readCheckpointTime(binDirectory: string, dataDirectory: string): Promise<number> {
  const command = [join(binDirectory, "pg_controldata"), "-D", dataDirectory];
  const run = await runShortProgram(command, { TZ: "UTC" });
  if (!run.ok) throw new Error(run.error.message);
  const atMs = Date.parse(`${/^Time of latest checkpoint: +(.*)$/m.exec(run.value.stdout)?.[1]} UTC`);
  if (Number.isNaN(atMs)) throw new Error("pg_controldata does not say when the latest checkpoint was");
  return atMs;
}

/**
 * The byte offset of the state in PostgreSQL's `ControlFileData`. The state follows the system identifier and
 * two version numbers.
 */
const STATE_OFFSET = 16;
/** The values of the states `DB_SHUTDOWNED` and `DB_SHUTDOWNED_IN_RECOVERY`. */
const SHUT_DOWN_STATES: ReadonlySet<number> = new Set([1, 2]);

/**
 * Checks whether a server that is being stopped has written its shutdown checkpoint. The check is polled, so
 * it reads the control file directly.
 */
export function hasShutDown(dataDirectory: string): boolean {
  const state = readFileSync(join(dataDirectory, "global", "pg_control")).subarray(
    STATE_OFFSET,
    STATE_OFFSET + 4,
  );
  return SHUT_DOWN_STATES.has(endianness() === "LE" ? state.readUInt32LE() : state.readUInt32BE());
}

/**
 * The byte offset of the latest checkpoint's LSN in `ControlFileData`. The LSN follows the state and a
 * timestamp.
 */
const CHECKPOINT_LSN_OFFSET = 32;

/** Reads the current `checkpointLsn` directly from the control file, without running `pg_controldata`. */
export function readCheckpointLsn(dataDirectory: string): Lsn {
  const file = readFileSync(join(dataDirectory, "global", "pg_control"));
  const lsn =
    endianness() === "LE"
      ? file.readBigUInt64LE(CHECKPOINT_LSN_OFFSET)
      : file.readBigUInt64BE(CHECKPOINT_LSN_OFFSET);
  return Number(lsn) as Lsn;
}

/**
 * The byte offset of the redo LSN in `ControlFileData`. A copy of the checkpoint record follows the
 * checkpoint's LSN, and starts with the redo LSN and the timeline.
 */
const REDO_LSN_OFFSET = 40;
const REDO_TIMELINE_OFFSET = 48;

/**
 * Returns the position at which a crash recovery would start at this moment. It reads the control file
 * directly, without running `pg_controldata`.
 */
export function readRedoPosition(dataDirectory: string): Position {
  const file = readFileSync(join(dataDirectory, "global", "pg_control"));
  const [view, isLittleEndian] = [
    new DataView(file.buffer, file.byteOffset, file.length),
    endianness() === "LE",
  ];
  return {
    timeline: view.getUint32(REDO_TIMELINE_OFFSET, isLittleEndian) as TimelineId,
    lsn: Number(view.getBigUint64(REDO_LSN_OFFSET, isLittleEndian)) as Lsn,
  };
}

/** Matches the labels of the values that are fixed when PostgreSQL is compiled. */
const COMPILE_TIME_LABELS = /version number$|block size$|^(?:Maximum|Blocks per|Size of|Float8) /;

/** Parses the output of `pg_controldata`, which must have run with `LC_ALL=C`. */
export function parseControlData(text: string): Result<ControlData, string> {
  const fields = new Map<string, string>();
  for (const line of text.split("\n")) {
    const colon = line.indexOf(":");
    if (colon > 0) fields.set(line.slice(0, colon).trim(), line.slice(colon + 1).trim());
  }
  const systemIdentifier = fields.get("Database system identifier") ?? "";
  const state = fields.get("Database cluster state") ?? "";
  const checkpointTimeline = Number(fields.get("Latest checkpoint's TimeLineID"));
  const recoveryTimeline = Number(fields.get("Min recovery ending loc's timeline"));
  const checkpointLsn = parseLsn(fields.get("Latest checkpoint location") ?? "");
  const redoLsn = parseLsn(fields.get("Latest checkpoint's REDO location") ?? "");
  const walSegmentBytes = Number(fields.get("Bytes per WAL segment"));
  const walPageBytes = Number(fields.get("WAL block size"));
  if (
    !/^\d+$/.test(systemIdentifier) ||
    state === "" ||
    !(checkpointTimeline >= 1) ||
    !(walSegmentBytes > 0) ||
    !(walPageBytes > 0)
  ) {
    return err(`pg_controldata printed unexpected output: ${text.slice(0, 300)}`);
  }
  if (!checkpointLsn.ok) return checkpointLsn;
  if (!redoLsn.ok) return redoLsn;
  return ok({
    systemIdentifier,
    timeline: Math.max(checkpointTimeline, recoveryTimeline || 0) as TimelineId,
    checkpointTimeline: checkpointTimeline as TimelineId,
    checkpointLsn: checkpointLsn.value,
    redoLsn: redoLsn.value,
    state,
    walSegmentBytes,
    walPageBytes,
    hasChecksums: Number(fields.get("Data page checksum version")) > 0,
    ...(fields.get("wal_level setting") === "minimal" ? { isMinimal: true } : {}),
    build: Object.fromEntries([...fields].filter(([name]) => COMPILE_TIME_LABELS.test(name))),
    consistentAt: consistentAt(fields),
    limits: {
      max_connections: Number(fields.get("max_connections setting") ?? 0),
      max_locks_per_transaction: Number(fields.get("max_locks_per_xact setting") ?? 0),
      max_prepared_transactions: Number(fields.get("max_prepared_xacts setting") ?? 0),
      max_wal_senders: Number(fields.get("max_wal_senders setting") ?? 0),
      max_worker_processes: Number(fields.get("max_worker_processes setting") ?? 0),
    },
  });
}

function consistentAt(fields: ReadonlyMap<string, string>): Position | null {
  const lsnOf = (name: string): Lsn => {
    const parsed = parseLsn(fields.get(name) ?? "");
    return parsed.ok ? parsed.value : LSN_ZERO;
  };
  const timeline = Number(fields.get("Min recovery ending loc's timeline")) as TimelineId;
  const minRecovery = lsnOf("Minimum recovery ending location");
  // The control file has the backup's end location after a rewind, and for a backup that was taken from a
  // standby. For a backup from a primary it does not.
  const backupEnd = lsnOf("Backup end location");
  const isBackup = lsnOf("Backup start location") > LSN_ZERO;
  if (!(timeline >= 1) || minRecovery === LSN_ZERO || (isBackup && backupEnd === LSN_ZERO)) return null;
  return { timeline, lsn: Math.max(backupEnd, minRecovery) as Lsn };
}
