import { join } from "node:path";
import type { TimelineId } from "../../base/ids.ts";
import type { Lsn, Position } from "../../base/lsn.ts";
import type { DiskStatus, WalEndBounds } from "../../cluster/observation.ts";
import { unlessMissingSync } from "../../disk/missing.ts";
import {
  type ControlData,
  readCheckpointLsn,
  readRedoPosition,
  walSizesOf,
} from "../../postgres/control-data.ts";
import { isStandby } from "../../postgres/data-directory.ts";
import { endOfCompleteRecords } from "../../postgres/wal/complete-records.ts";
import { RecoveryPages } from "../../postgres/wal/recovery-pages.ts";
import { readRecordChain } from "../../postgres/wal/replay-end.ts";
import { ancestorsIn, newestTimelineWithHistory } from "../../postgres/wal/timeline-history.ts";
import { endOfWalPages } from "../../postgres/wal/wal-pages.ts";
import { completeWalUntil, readBackupStartLsn, unbrokenWalStartLsn } from "../../postgres/wal/wal-range.ts";
import type { LocalData } from "../local-data.ts";
import type { SupervisorReport, SupervisorRequest } from "../socket/protocol.ts";

export interface WalExtentOptions {
  readonly dataDirectory: string;
  readonly data: LocalData;
  readonly nowMs: () => number;
}

/** The options with which the member requests the supervisor's report. */
export type ObservationRequest = Omit<SupervisorRequest<"look">, "kind">;

/**
 * How long the LSN of the oldest WAL is cached, so that a directory of many segments is not listed for every
 * report.
 */
const OLDEST_WAL_CACHE_MS = 1_000;

/**
 * Finds the range of WAL in the data directory. The range shows whether this server can still serve a
 * standby, and which WAL this server needs as a standby.
 */
export class WalExtent {
  readonly #options: WalExtentOptions;
  #cachedOldest: { readonly atMs: number; readonly lsn: Lsn | null } | null = null;

  constructor(options: WalExtentOptions) {
    this.#options = options;
  }

  /** Returns the part of the supervisor's report that is about the range of the WAL. */
  async observe(
    { wantsWal, wantsReach, wholeUpTo }: ObservationRequest,
    isRunning: boolean,
  ): Promise<Pick<SupervisorReport, "walFromLsn" | "walUntilLsn" | "reach" | "wholeLsn">> {
    const isPrimary = !isStandby(this.#options.dataDirectory);
    const walFromLsn = isRunning ? await this.#oldestWalLsn() : null;
    const walUntilLsn =
      isRunning && !isPrimary && wantsWal === true ? await this.#firstMissingSegmentLsn() : null;
    const reach = !isRunning || wantsReach === true ? await this.#findWalEnd() : null;
    const wholeLsn = wholeUpTo === undefined ? null : await this.#endOfLastCompleteRecord(wholeUpTo);
    return {
      ...(walFromLsn === null ? {} : { walFromLsn }),
      ...(walUntilLsn === null ? {} : { walUntilLsn }),
      ...(reach === null ? {} : { reach }),
      ...(wholeLsn === null ? {} : { wholeLsn }),
    };
  }

  /**
   * Returns the end of the WAL according to its files, for `reach` in `MemberStatus`. Null if the data is
   * damaged, or has no WAL at all.
   */
  async #findWalEnd(): Promise<WalEndBounds | null> {
    const { data, dataDirectory } = this.#options;
    const control = data.needsClone === null ? await data.readControl() : null;
    if (control === null) return null;
    const lsn = endOfWalPages(
      join(dataDirectory, "pg_wal"),
      walSizesOf(control),
      readCheckpointLsn(dataDirectory),
    );
    const timeline = Math.max(control.timeline, newestTimelineWithHistory(dataDirectory) ?? 0) as TimelineId;
    if (lsn === null) return null;
    const isCleanShutdown = control.state === "shut down" && timeline === control.timeline;
    const wholeLsn =
      (isCleanShutdown ? await this.#endOfCheckpointRecord(control) : null) ??
      (await this.#endOfLastCompleteRecord({ timeline, lsn: (lsn - control.walPageBytes) as Lsn }));
    const reset = control.isMinimal === true ? { isReset: control.isMinimal } : {};
    return { timeline, lsn, ...(wholeLsn === null ? {} : { wholeLsn }), ...reset };
  }

  /**
   * Returns the end of the shutdown checkpoint record. The WAL of a primary that has shut down cleanly ends
   * exactly there. So a standby with more WAL proves that this data is an older snapshot.
   */
  async #endOfCheckpointRecord(control: ControlData): Promise<Lsn | null> {
    const directory = join(this.#options.dataDirectory, "pg_wal");
    const { timeline, checkpointLsn } = control;
    const history = { timeline, ancestors: ancestorsIn(directory, timeline) };
    await using pages = new RecoveryPages(directory, history, walSizesOf(control));
    return await readRecordChain(pages, checkpointLsn, () => false);
  }

  /**
   * Returns the end of the last complete WAL record up to `upTo`, which is the end of a page. Null if the
   * files do not show it.
   */
  async #endOfLastCompleteRecord(upTo: Position): Promise<Lsn | null> {
    const { data, dataDirectory } = this.#options;
    const control = await data.readControl();
    return control === null
      ? null
      : endOfCompleteRecords(join(dataDirectory, "pg_wal"), upTo, walSizesOf(control));
  }

  /**
   * Returns the LSN from which on no segment is missing. The value may be up to `OLDEST_WAL_CACHE_MS` old.
   * Null if there is no WAL, or the LSN is not known.
   */
  async #oldestWalLsn(): Promise<Lsn | null> {
    const { data, dataDirectory, nowMs } = this.#options;
    if (this.#cachedOldest !== null && nowMs() - this.#cachedOldest.atMs < OLDEST_WAL_CACHE_MS)
      return this.#cachedOldest.lsn;
    const control = await data.readControl();
    const redo = unlessMissingSync(() => readRedoPosition(dataDirectory));
    const lsn =
      control === null || redo === null
        ? null
        : unbrokenWalStartLsn(join(dataDirectory, "pg_wal"), redo.lsn, control.walSegmentBytes);
    this.#cachedOldest = { atMs: nowMs(), lsn };
    return lsn;
  }

  /**
   * Checks whether the disk with the WAL has too little free space for another segment. PostgreSQL may still
   * have old segments to recycle.
   */
  async lacksSpaceForSegment(disks: readonly DiskStatus[]): Promise<boolean> {
    const disk = disks.find(({ place }) => place === "wal") ?? disks.find(({ place }) => place === "data");
    const control = await this.#options.data.readControl();
    return disk !== undefined && control !== null && disk.freeBytes < control.walSegmentBytes;
  }

  /**
   * Returns the start of the first segment that recovery cannot read from the local `pg_wal`. Null if that is
   * not known, for example because a restartpoint came between the two readings of the control file, and
   * removed older segments.
   */
  async #firstMissingSegmentLsn(): Promise<Lsn | null> {
    const { data, dataDirectory } = this.#options;
    const backupStartLsn = readBackupStartLsn(dataDirectory);
    data.invalidateControl();
    const before = await data.readControl();
    if (before === null) return null;
    const lsn = await completeWalUntil(
      join(dataDirectory, "pg_wal"),
      backupStartLsn ?? before.redoLsn,
      walSizesOf(before),
    );
    data.invalidateControl();
    const after = await data.readControl();
    return after?.redoLsn === before.redoLsn ? lsn : null;
  }
}
