import { join } from "node:path";
import type { TimelineId } from "../../base/ids.ts";
import type { Lsn, Position } from "../../base/lsn.ts";
import type { DiskStatus, Reach } from "../../cluster/observation.ts";
import { type ControlData, formOf, latestCheckpoint } from "../../postgres/control-data.ts";
import { isStandby } from "../../postgres/data-directory.ts";
import { RecoveryPages } from "../../postgres/wal/recovery-pages.ts";
import { readChain } from "../../postgres/wal/replay-end.ts";
import { ancestorsIn, newestHistory } from "../../postgres/wal/timeline-history.ts";
import { backupStart, completeWalUntil, oldestWal } from "../../postgres/wal/wal-held.ts";
import { endOfWalPages } from "../../postgres/wal/wal-pages.ts";
import { endOfWholeRecords } from "../../postgres/wal/whole-records.ts";
import type { LocalData } from "../local-data.ts";
import type { SupervisorReport, SupervisorRequest } from "../socket/protocol.ts";

export interface WalReachOptions {
  readonly dataDirectory: string;
  readonly data: LocalData;
  readonly nowMs: () => number;
}

export type Look = Omit<SupervisorRequest<"look">, "kind">;

/** A directory of many segments is not listed at every look. */
const LIST_EVERY_MS = 1_000;

/** From where to where the data directory has WAL: whether a standby can still be served, and what it needs. */
export class WalReach {
  readonly #options: WalReachOptions;
  #from: { readonly atMs: number; readonly lsn: Lsn | null } | null = null;

  constructor(options: WalReachOptions) {
    this.#options = options;
  }

  /** What a look tells of the WAL. */
  async look(
    { wantsWal, wantsReach, wholeUpTo }: Look,
    isRunning: boolean,
  ): Promise<Pick<SupervisorReport, "walFromLsn" | "walUntilLsn" | "reach" | "wholeLsn">> {
    const isPrimary = !isStandby(this.#options.dataDirectory);
    const walFromLsn = isRunning ? await this.#oldest() : null;
    const walUntilLsn = isRunning && !isPrimary && wantsWal === true ? await this.#until() : null;
    const reach = !isRunning || wantsReach === true ? await this.#end() : null;
    const wholeLsn = wholeUpTo === undefined ? null : await this.#whole(wholeUpTo);
    return {
      ...(walFromLsn === null ? {} : { walFromLsn }),
      ...(walUntilLsn === null ? {} : { walUntilLsn }),
      ...(reach === null ? {} : { reach }),
      ...(wholeLsn === null ? {} : { wholeLsn }),
    };
  }

  /** As `reach` in `MemberStatus`. Null: the data is damaged, or has no WAL at all. */
  async #end(): Promise<Reach | null> {
    const { data, dataDirectory } = this.#options;
    const control = data.needsClone === null ? await data.readControl() : null;
    if (control === null) return null;
    const lsn = endOfWalPages(
      join(dataDirectory, "pg_wal"),
      formOf(control),
      latestCheckpoint(dataDirectory),
    );
    const timeline = Math.max(control.timeline, newestHistory(dataDirectory) ?? 0) as TimelineId;
    if (lsn === null) return null;
    const isFinal = control.state === "shut down" && timeline === control.timeline;
    const wholeLsn =
      (isFinal ? await this.#afterCheckpoint(control) : null) ??
      (await this.#whole({ timeline, lsn: (lsn - control.walPageBytes) as Lsn }));
    const reset = control.isMinimal === true ? { isReset: control.isMinimal } : {};
    return { timeline, lsn, ...(wholeLsn === null ? {} : { wholeLsn }), ...reset };
  }

  /** A primary that has ended cleanly ends exactly there: a standby with more shows that this data is a snapshot. */
  async #afterCheckpoint(control: ControlData): Promise<Lsn | null> {
    const directory = join(this.#options.dataDirectory, "pg_wal");
    const { timeline, checkpointLsn } = control;
    const history = { timeline, ancestors: ancestorsIn(directory, timeline) };
    await using pages = new RecoveryPages(directory, history, formOf(control));
    return await readChain(pages, checkpointLsn, () => false);
  }

  async #whole(upTo: Position): Promise<Lsn | null> {
    const { data, dataDirectory } = this.#options;
    const control = await data.readControl();
    return control === null ? null : endOfWholeRecords(join(dataDirectory, "pg_wal"), upTo, formOf(control));
  }

  /** Where the oldest WAL begins, as of a moment ago; null: there is none, or that is not known. */
  async #oldest(): Promise<Lsn | null> {
    const { data, dataDirectory, nowMs } = this.#options;
    if (this.#from !== null && nowMs() - this.#from.atMs < LIST_EVERY_MS) return this.#from.lsn;
    const control = await data.readControl();
    const lsn = control === null ? null : oldestWal(join(dataDirectory, "pg_wal"), control.walSegmentBytes);
    this.#from = { atMs: nowMs(), lsn };
    return lsn;
  }

  /** Whether the disk with the WAL has no room for another segment. There may still be old ones to use again. */
  async lacksRoom(disks: readonly DiskStatus[]): Promise<boolean> {
    const disk = disks.find(({ place }) => place === "wal") ?? disks.find(({ place }) => place === "data");
    const control = await this.#options.data.readControl();
    return disk !== undefined && control !== null && disk.freeBytes < control.walSegmentBytes;
  }

  /**
   * Where the first segment begins that recovery cannot have from here. Null: not known, as where a restartpoint came between
   * two looks and removed what lay before it.
   */
  async #until(): Promise<Lsn | null> {
    const { data, dataDirectory } = this.#options;
    const label = backupStart(dataDirectory);
    data.forgetControl();
    const before = await data.readControl();
    if (before === null) return null;
    const lsn = completeWalUntil(join(dataDirectory, "pg_wal"), label ?? before.redoLsn, formOf(before));
    data.forgetControl();
    const after = await data.readControl();
    return after?.redoLsn === before.redoLsn ? lsn : null;
  }
}
