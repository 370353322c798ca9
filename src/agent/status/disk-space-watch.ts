/**
 * Detects the disks of this host that are full, or nearly full. No other work waits for this loop, and the
 * loop waits for no disk.
 */

import { realpath, stat, statfs } from "node:fs/promises";
import { messageOf } from "../../base/message-of.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import {
  type DiskSpace,
  diskShortageOf,
  type LowDisk,
  type ObservedDisk,
  type SpaceUsage,
} from "../../cluster/status/disk-space.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import type { ThisMember } from "../this-member.ts";
import {
  localDirectories,
  type MemberDirectory,
  type MemberPaths,
  measureSpaceUsage,
  nullIfInaccessible,
} from "./disk-usage.ts";
import { RereadSchedule, walIndicatorOf } from "./reread.ts";

export interface DiskSpaceWatchOptions extends ThisMember {
  readonly paths: MemberPaths;
}

const CHECK_INTERVAL_MS = 5_000;
const LOW_DISK_INTERVAL_MS = 1_000;
/**
 * The space usage of a low disk is measured again after this time, or when its used space has changed by a
 * twentieth.
 */
const MEASUREMENT_AGE_MS_MAX = 300_000;
const REMEASURE_AT_CHANGED_SHARE = 1 / 20;
/** After a measurement, the next one waits for this factor times the duration of the last. */
const MEASUREMENT_PAUSE_FACTOR = 10;

interface ObservedDirectory {
  readonly place: MemberDirectory[0];
  readonly path: string;
  readonly device: number;
  readonly room: DiskSpace;
}

/**
 * A group of directories that are checked one after the other, so that a disk that hangs blocks at most one
 * thread.
 */
interface DirectoryGroup {
  readonly places: () => Promise<readonly MemberDirectory[]>;
  /**
   * Decides when to read again which directories exist, and on which devices. A new tablespace always comes
   * with WAL.
   */
  readonly layout: RereadSchedule;
  seen: readonly ObservedDirectory[];
  isBusy: boolean;
}

interface UsageMeasurement {
  readonly disk: LowDisk;
  /** The space usage by category. Absent if the measurement failed. */
  readonly takers?: readonly SpaceUsage[];
  readonly atMs: number;
}

export class DiskSpaceWatch extends LoopBase<DiskSpaceWatchOptions> implements SideLoop {
  readonly name = "disk-room";
  readonly reports = () => this.status;
  readonly #directoryGroups = directoryGroupsOf(this.options.paths);
  readonly #stop = new AbortController();
  /** The disks that are low on space. Like `#measurements`, the map is keyed by device. */
  #lowDisks: ReadonlyMap<number, LowDisk> = new Map();
  readonly #measurements = new Map<number, UsageMeasurement>();
  #nextMeasurementAtMs = Number.NEGATIVE_INFINITY;

  get status(): Pick<MemberStatus, "lowDisks"> {
    if (this.#lowDisks.size === 0) return {};
    const lowDisks = [...this.#lowDisks].map(([device, disk]) => {
      const measured = this.#measurements.get(device);
      const takers = measured?.disk.lacks === disk.lacks ? measured.takers : undefined;
      return takers === undefined ? disk : { ...disk, takers };
    });
    return { lowDisks };
  }

  /** All of the member's disks, as of their last check. */
  get disks(): readonly ObservedDisk[] {
    return [...this.#disksByDevice().values()];
  }

  #disksByDevice(): ReadonlyMap<number, ObservedDisk> {
    const all = this.#directoryGroups.flatMap(({ seen: observed }) => observed);
    return new Map(
      all.filter(isFirstOnDevice).map(({ device, path, room: space }) => {
        const places = [...new Set(all.filter((each) => each.device === device).map(({ place }) => place))];
        return [device, { path, places, ...space }];
      }),
    );
  }

  /**
   * The disks are checked at once when the Raft log hits a full disk, so that the other members learn of it
   * before this member may have to exit.
   */
  wakeKey(): string {
    return this.options.consensus.raft.isDiskFull === true ? "full" : "";
  }

  iterate(): number {
    for (const lane of this.#directoryGroups)
      if (!lane.isBusy) void this.driver.trackBackgroundWork(this.#checkDirectoryGroup(lane));
    return this.#lowDisks.size === 0 ? CHECK_INTERVAL_MS : LOW_DISK_INTERVAL_MS;
  }

  close(): void {
    this.#stop.abort();
  }

  async #checkDirectoryGroup(lane: DirectoryGroup): Promise<void> {
    lane.isBusy = true;
    const logFailure = (error: unknown) => {
      this.options.log.debug("disk.not-looked", { problem: messageOf(error) });
      return null;
    };
    const [walIndicator, nowMs] = [walIndicatorOf(this.options.status()), this.options.clock.nowMs()];
    const isLayoutKnown = lane.seen.length > 0 && !lane.layout.isDue(walIndicator, nowMs);
    const refreshed = isLayoutKnown
      ? await nullIfInaccessible(withCurrentSpace(lane.seen)).catch(logFailure)
      : null;
    const observed = refreshed ?? [];
    if (refreshed === null) {
      for (const place of (await lane.places().catch(logFailure)) ?? []) {
        const directory = await nullIfInaccessible(readDirectorySpace(place, observed)).catch(logFailure);
        if (directory !== null) observed.push(directory);
      }
      lane.layout.recordRead(walIndicator, nowMs);
    }
    lane.seen = observed;
    lane.isBusy = false;
    if (!this.#stop.signal.aborted) this.#updateLowDisks();
  }

  #updateLowDisks(): void {
    const low = new Map<number, LowDisk>();
    for (const [device, { path, places, ...space }] of this.#disksByDevice()) {
      const wasLow = this.#lowDisks.has(device);
      const lacks = diskShortageOf(space, wasLow);
      if (lacks === null) {
        if (wasLow) this.options.log.info("disk.no-longer-low", { path });
        this.#measurements.delete(device);
        continue;
      }
      if (!wasLow) this.options.log.warn("disk.low", { path, lacks, ...space });
      low.set(device, { path, places, lacks, ...space });
    }
    this.#lowDisks = low;
    const nowMs = this.options.clock.nowMs();
    if (nowMs < this.#nextMeasurementAtMs) return;
    const due = [...low].filter(([device, disk]) =>
      isMeasurementDue(this.#measurements.get(device), disk, nowMs),
    );
    if (due.length > 0) void this.#measureSpaceUsage(due);
  }

  /** Measures what uses the space of the given disks. Never rejects. */
  async #measureSpaceUsage(due: readonly (readonly [device: number, disk: LowDisk])[]): Promise<void> {
    const beganMs = this.options.clock.nowMs();
    this.#nextMeasurementAtMs = Number.POSITIVE_INFINITY;
    for (const [device, disk] of due) {
      try {
        const takers = await measureSpaceUsage(this.options.paths, device, disk, this.#stop.signal);
        this.#measurements.set(device, { disk, takers, atMs: this.options.clock.nowMs() });
      } catch (error) {
        this.options.log.warn("disk.not-measured", { path: disk.path, problem: messageOf(error) });
        this.#measurements.set(device, { disk, atMs: this.options.clock.nowMs() });
      }
    }
    const endedMs = this.options.clock.nowMs();
    this.#nextMeasurementAtMs = endedMs + MEASUREMENT_PAUSE_FACTOR * (endedMs - beganMs);
  }
}

function directoryGroupsOf(paths: MemberPaths): readonly DirectoryGroup[] {
  const { backups } = paths;
  // Backups get a separate lane. They are often on a network file system, whose outage must not hide the
  // other disks.
  const places: DirectoryGroup["places"][] = [() => localDirectories(paths)];
  if (backups !== null) places.push(async () => [["backups", backups]]);
  return places.map((each) => ({ places: each, layout: new RereadSchedule(), seen: [], isBusy: false }));
}

async function readDirectorySpace(
  [place, givenPath]: MemberDirectory,
  known: readonly ObservedDirectory[],
): Promise<ObservedDirectory> {
  const { dev: device } = await stat(givenPath);
  const onSameDevice = known.find((each) => each.device === device);
  if (onSameDevice !== undefined) return { ...onSameDevice, place };
  return { place, path: await realpath(givenPath), device, room: await diskSpaceOf(givenPath) };
}

/** Reads the free space of known directories again, with one `statfs` call for each device. */
async function withCurrentSpace(known: readonly ObservedDirectory[]): Promise<ObservedDirectory[]> {
  const observed: ObservedDirectory[] = [];
  for (const each of known) {
    const space =
      observed.find(({ device }) => device === each.device)?.room ?? (await diskSpaceOf(each.path));
    observed.push({ ...each, room: space });
  }
  return observed;
}

/** Reads the free and used space of a directory's file system. */
export async function diskSpaceOf(directory: string): Promise<DiskSpace> {
  const { bsize, blocks, bfree, bavail, files, ffree } = await statfs(directory, { bigint: true });
  return {
    freeBytes: Number(bavail * bsize),
    usedBytes: Number((blocks - bfree) * bsize),
    freeInodes: Number(ffree),
    totalInodes: Number(files),
  };
}

function isFirstOnDevice(
  { device }: ObservedDirectory,
  index: number,
  all: readonly ObservedDirectory[],
): boolean {
  return all.findIndex((each) => each.device === device) === index;
}

function isMeasurementDue(measured: UsageMeasurement | undefined, disk: LowDisk, nowMs: number): boolean {
  if (measured?.disk.lacks !== disk.lacks || nowMs - measured.atMs >= MEASUREMENT_AGE_MS_MAX) return true;
  if (measured.disk.places.length !== disk.places.length) return true;
  return Math.abs(disk.usedBytes - measured.disk.usedBytes) > REMEASURE_AT_CHANGED_SHARE * disk.usedBytes;
}
