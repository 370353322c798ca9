import { readFileSync } from "node:fs";
import { endianness } from "node:os";
import { join } from "node:path";
import type { TimelineId } from "../base/ids.ts";
import { LSN_ZERO, type Lsn, type Position, parseLsn } from "../base/lsn.ts";
import { err, ok, type Result } from "../base/result.ts";
import { askProgram } from "../system/program.ts";
import type { StandbyLimits } from "./parameters/standby-limits.ts";
import type { WalForm } from "./wal/wal-segments.ts";

/** The control file of a stopped server's data directory, read by `pg_controldata`. */
export interface ControlData {
  readonly systemIdentifier: string;
  /**
   * The newest timeline in the control file: that of the latest checkpoint, or that of the minimum recovery end point, which is newer
   * between a promotion (or a standby's first flush) and the next checkpoint.
   */
  readonly timeline: TimelineId;
  readonly checkpointTimeline: TimelineId;
  readonly checkpointLsn: Lsn;
  /** The start of recovery, unless a backup label says otherwise. */
  readonly redoLsn: Lsn;
  /** For example `in production`, `shut down`, `shut down in recovery`, `in archive recovery`. */
  readonly state: string;
  readonly walSegmentBytes: number;
  readonly walPageBytes: number;
  readonly hasChecksums: boolean;
  /** `wal_level` is `minimal`, as `pg_resetwal` leaves it. Absent: it is higher. */
  readonly isMinimal?: true;
  /** The lines that are fixed when PostgreSQL is compiled. A server does not start on data with others. */
  readonly build: Readonly<Record<string, string>>;
  /**
   * A standby's data files contain nothing after this position. Null: it is no standby, or a clone that waits for the end of its
   * backup, whose position is not known in advance.
   */
  readonly consistentAt: Position | null;
  /** The minimum parameters for a standby with this data. */
  readonly limits: StandbyLimits;
}

/** The sizes that are needed to read this data's WAL files. */
export function formOf({ walSegmentBytes, walPageBytes }: ControlData): WalForm {
  return { segmentBytes: walSegmentBytes, pageBytes: walPageBytes };
}

/** Runs `pg_controldata`. The error is its message, for people. @throws {Error} as `askProgram`: then nothing is known of the data. */
export async function readControlData(
  binDirectory: string,
  dataDirectory: string,
): Promise<Result<ControlData, string>> {
  const text = await askControlData(binDirectory, dataDirectory);
  return text.ok ? parseControlData(text.value) : text;
}

/** The same, with the program's output as it is. */
export async function askControlData(
  binDirectory: string,
  dataDirectory: string,
): Promise<Result<string, string>> {
  const run = await askProgram([join(binDirectory, "pg_controldata"), "-D", dataDirectory]);
  return run.ok ? ok(run.value.stdout) : err(`pg_controldata failed: ${run.error.message}`);
}

/** As `readControlData`, for data that must be readable. @throws {Error} with its message. */
export async function controlOf(
  { binDirectory }: { readonly binDirectory: string },
  dataDirectory: string,
): Promise<ControlData> {
  const control = await readControlData(binDirectory, dataDirectory);
  if (!control.ok) throw new Error(control.error);
  return control.value;
}

/** When the latest checkpoint began, rounded down to a second. @throws {Error} with the message of `pg_controldata`. */
export async function readCheckpointTime(binDirectory: string, dataDirectory: string): Promise<number> {
  const command = [join(binDirectory, "pg_controldata"), "-D", dataDirectory];
  const run = await askProgram(command, { TZ: "UTC" });
  if (!run.ok) throw new Error(run.error.message);
  const atMs = Date.parse(`${/^Time of latest checkpoint: +(.*)$/m.exec(run.value.stdout)?.[1]} UTC`);
  if (Number.isNaN(atMs)) throw new Error("pg_controldata does not say when the latest checkpoint was");
  return atMs;
}

/** Of ControlFileData: after the system identifier and two versions comes the state (DB_SHUTDOWNED, DB_SHUTDOWNED_IN_RECOVERY). */
const STATE_AT = 16;
const SHUT_DOWN: ReadonlySet<number> = new Set([1, 2]);

/** Whether a server that is being stopped has written its last checkpoint. Cheap: it is asked again and again. */
export function hasShutDown(dataDirectory: string): boolean {
  const state = readFileSync(join(dataDirectory, "global", "pg_control")).subarray(STATE_AT, STATE_AT + 4);
  return SHUT_DOWN.has(endianness() === "LE" ? state.readUInt32LE() : state.readUInt32BE());
}

/** After the state and a time. */
const CHECKPOINT_AT = 32;

/** `checkpointLsn` as of this moment, without a run of `pg_controldata`. */
export function latestCheckpoint(dataDirectory: string): Lsn {
  const file = readFileSync(join(dataDirectory, "global", "pg_control"));
  const lsn =
    endianness() === "LE" ? file.readBigUInt64LE(CHECKPOINT_AT) : file.readBigUInt64BE(CHECKPOINT_AT);
  return Number(lsn) as Lsn;
}

/** The copy of the checkpoint follows its position, and begins with the redo point and the timeline. */
const REDO_AT = 40;
const REDO_TIMELINE_AT = 48;

/** Where a crash recovery would begin at this moment, without a run of `pg_controldata`. */
export function latestRedo(dataDirectory: string): Position {
  const file = readFileSync(join(dataDirectory, "global", "pg_control"));
  const [view, isLittle] = [new DataView(file.buffer, file.byteOffset, file.length), endianness() === "LE"];
  return {
    timeline: view.getUint32(REDO_TIMELINE_AT, isLittle) as TimelineId,
    lsn: Number(view.getBigUint64(REDO_AT, isLittle)) as Lsn,
  };
}

const OF_BUILD = /version number$|block size$|^(?:Maximum|Blocks per|Size of|Float8) /;

/** Reads the output of `pg_controldata` (with `LC_ALL=C`). */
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
    build: Object.fromEntries([...fields].filter(([name]) => OF_BUILD.test(name))),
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
  // The end of a rewind and of a standby's backup is known. That of a primary's backup is not.
  const backupEnd = lsnOf("Backup end location");
  const isBackup = lsnOf("Backup start location") > LSN_ZERO;
  if (!(timeline >= 1) || minRecovery === LSN_ZERO || (isBackup && backupEnd === LSN_ZERO)) return null;
  return { timeline, lsn: Math.max(backupEnd, minRecovery) as Lsn };
}
