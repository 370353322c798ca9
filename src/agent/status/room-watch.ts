/**
 * Detects the disks of this host that are full, or nearly full. No other work waits for this loop, and the
 * loop waits for no disk.
 */

import { realpath, stat, statfs } from "node:fs/promises";
import { messageOf } from "../../base/message-of.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import {
  type LowDisk,
  lackOf,
  type Room,
  type SeenDisk,
  type Taken,
} from "../../cluster/status/disk-room.ts";
import type { OwnMember } from "../own-member.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import { ifVisible, localPlaces, type MemberPaths, measureTakers, type Place } from "./disk-places.ts";
import { Reread, walSignOf } from "./reread.ts";

export interface RoomWatchOptions extends OwnMember {
  readonly paths: MemberPaths;
}

const CALM_MS = 5_000;
const LOW_MS = 1_000;
/**
 * The space usage of a low disk is measured again after this time, or when its used space has changed by a
 * twentieth.
 */
const MEASURED_MS_MAX = 300_000;
const CHANGED_SHARE = 1 / 20;
/** After a measurement, the next one waits for this factor times the duration of the last. */
const REST_FACTOR = 10;

interface Seen {
  readonly place: Place[0];
  readonly path: string;
  readonly device: number;
  readonly room: Room;
}

/**
 * A group of directories that are checked one after the other, so that a disk that hangs blocks at most one
 * thread.
 */
interface Lane {
  readonly places: () => Promise<readonly Place[]>;
  /**
   * Decides when to read again which directories exist, and on which devices. A new tablespace always comes
   * with WAL.
   */
  readonly layout: Reread;
  seen: readonly Seen[];
  isBusy: boolean;
}

interface Measured {
  readonly disk: LowDisk;
  /** The space usage by category. Absent if the measurement failed. */
  readonly takers?: readonly Taken[];
  readonly atMs: number;
}

export class RoomWatch extends LoopBase<RoomWatchOptions> implements SideLoop {
  readonly name = "disk-room";
  readonly reports = () => this.status;
  readonly #lanes = lanesOf(this.options.paths);
  readonly #stop = new AbortController();
  /** The disks that are low on space. Like `#measured`, the map is keyed by device. */
  #low: ReadonlyMap<number, LowDisk> = new Map();
  readonly #measured = new Map<number, Measured>();
  #measuresFromMs = Number.NEGATIVE_INFINITY;

  get status(): Pick<MemberStatus, "lowDisks"> {
    if (this.#low.size === 0) return {};
    const lowDisks = [...this.#low].map(([device, disk]) => {
      const measured = this.#measured.get(device);
      const takers = measured?.disk.lacks === disk.lacks ? measured.takers : undefined;
      return takers === undefined ? disk : { ...disk, takers };
    });
    return { lowDisks };
  }

  /** All of the member's disks, as of their last check. */
  get disks(): readonly SeenDisk[] {
    return [...this.#byDevice().values()];
  }

  #byDevice(): ReadonlyMap<number, SeenDisk> {
    const all = this.#lanes.flatMap(({ seen }) => seen);
    return new Map(
      all.filter(isFirstOnDevice).map(({ device, path, room }) => {
        const places = [...new Set(all.filter((each) => each.device === device).map(({ place }) => place))];
        return [device, { path, places, ...room }];
      }),
    );
  }

  /**
   * The disks are checked at once when the Raft log hits a full disk, so that the other members learn of it
   * before this member may have to exit.
   */
  wakesOn(): string {
    return this.options.consensus.raft.isDiskFull === true ? "full" : "";
  }

  turn(): number {
    for (const lane of this.#lanes) if (!lane.isBusy) void this.driver.guard(this.#look(lane));
    return this.#low.size === 0 ? CALM_MS : LOW_MS;
  }

  close(): void {
    this.#stop.abort();
  }

  async #look(lane: Lane): Promise<void> {
    lane.isBusy = true;
    const unread = (error: unknown) => {
      this.options.log.debug("disk.not-looked", { problem: messageOf(error) });
      return null;
    };
    const [sign, nowMs] = [walSignOf(this.options.status()), this.options.clock.nowMs()];
    const isKnown = lane.seen.length > 0 && !lane.layout.isDue(sign, nowMs);
    const again = isKnown ? await ifVisible(withRoomNow(lane.seen)).catch(unread) : null;
    const seen = again ?? [];
    if (again === null) {
      for (const place of (await lane.places().catch(unread)) ?? []) {
        const one = await ifVisible(readPlace(place, seen)).catch(unread);
        if (one !== null) seen.push(one);
      }
      lane.layout.note(sign, nowMs);
    }
    lane.seen = seen;
    lane.isBusy = false;
    if (!this.#stop.signal.aborted) this.#judge();
  }

  #judge(): void {
    const low = new Map<number, LowDisk>();
    for (const [device, { path, places, ...room }] of this.#byDevice()) {
      const wasLow = this.#low.has(device);
      const lacks = lackOf(room, wasLow);
      if (lacks === null) {
        if (wasLow) this.options.log.info("disk.no-longer-low", { path });
        this.#measured.delete(device);
        continue;
      }
      if (!wasLow) this.options.log.warn("disk.low", { path, lacks, ...room });
      low.set(device, { path, places, lacks, ...room });
    }
    this.#low = low;
    const nowMs = this.options.clock.nowMs();
    if (nowMs < this.#measuresFromMs) return;
    const due = [...low].filter(([device, disk]) => isDue(this.#measured.get(device), disk, nowMs));
    if (due.length > 0) void this.#measure(due);
  }

  /** Measures what uses the space of the given disks. Never rejects. */
  async #measure(due: readonly (readonly [device: number, disk: LowDisk])[]): Promise<void> {
    const beganMs = this.options.clock.nowMs();
    this.#measuresFromMs = Number.POSITIVE_INFINITY;
    for (const [device, disk] of due) {
      try {
        const takers = await measureTakers(this.options.paths, device, disk, this.#stop.signal);
        this.#measured.set(device, { disk, takers, atMs: this.options.clock.nowMs() });
      } catch (error) {
        this.options.log.warn("disk.not-measured", { path: disk.path, problem: messageOf(error) });
        this.#measured.set(device, { disk, atMs: this.options.clock.nowMs() });
      }
    }
    const endedMs = this.options.clock.nowMs();
    this.#measuresFromMs = endedMs + REST_FACTOR * (endedMs - beganMs);
  }
}

function lanesOf(paths: MemberPaths): readonly Lane[] {
  const { backups } = paths;
  // Backups get a separate lane. They are often on a network file system, whose outage must not hide the
  // other disks.
  const places: Lane["places"][] = [() => localPlaces(paths)];
  if (backups !== null) places.push(async () => [["backups", backups]]);
  return places.map((each) => ({ places: each, layout: new Reread(), seen: [], isBusy: false }));
}

async function readPlace([place, named]: Place, before: readonly Seen[]): Promise<Seen> {
  const { dev: device } = await stat(named);
  const same = before.find((each) => each.device === device);
  if (same !== undefined) return { ...same, place };
  return { place, path: await realpath(named), device, room: await roomOf(named) };
}

/** Reads the free space of known directories again, with one `statfs` call for each device. */
async function withRoomNow(before: readonly Seen[]): Promise<Seen[]> {
  const seen: Seen[] = [];
  for (const each of before) {
    const room = seen.find(({ device }) => device === each.device)?.room ?? (await roomOf(each.path));
    seen.push({ ...each, room });
  }
  return seen;
}

/** Reads the free and used space of a directory's file system. */
export async function roomOf(directory: string): Promise<Room> {
  const { bsize, blocks, bfree, bavail, files, ffree } = await statfs(directory, { bigint: true });
  return {
    freeBytes: Number(bavail * bsize),
    usedBytes: Number((blocks - bfree) * bsize),
    freeInodes: Number(ffree),
    totalInodes: Number(files),
  };
}

function isFirstOnDevice({ device }: Seen, at: number, all: readonly Seen[]): boolean {
  return all.findIndex((each) => each.device === device) === at;
}

function isDue(measured: Measured | undefined, disk: LowDisk, nowMs: number): boolean {
  if (measured?.disk.lacks !== disk.lacks || nowMs - measured.atMs >= MEASURED_MS_MAX) return true;
  if (measured.disk.places.length !== disk.places.length) return true;
  return Math.abs(disk.usedBytes - measured.disk.usedBytes) > CHANGED_SHARE * disk.usedBytes;
}
