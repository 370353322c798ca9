/**
 * Limits on the memory and the disk reads of each host. Every cgroup here is a new child of this process's own, so no process leaves the limits
 * that the benchmark runs under, and no other cgroup is changed.
 */
import { randomBytes } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, realpathSync, rmdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Clock } from "../../../src/base/clock.ts";
import type { CleanUps } from "../clean-ups.ts";
import { until } from "../failover/arena.ts";
import { output } from "../program.ts";

const MOUNT = "/sys/fs/cgroup";

/** The directories of one cgroup. They are the same in version 2. */
export interface Cgroup {
  readonly version: 1 | 2;
  readonly memory: string;
  readonly io: string;
}

const FILES = {
  1: {
    memory: "memory.limit_in_bytes",
    events: "memory.oom_control",
    readLimit: "blkio.throttle.read_iops_device",
    counts: "blkio.throttle.io_serviced",
  },
  2: { memory: "memory.max", events: "memory.events", readLimit: "io.max", counts: "io.stat" },
} as const;

/** @param listed the text of `/proc/self/cgroup`. */
export function ownCgroup(listed: string): Cgroup {
  const pathOf = (controller: string): string | undefined =>
    new RegExp(`^\\d+:${controller}:(.*)$`, "m").exec(listed)?.[1];
  const [memory, io] = [pathOf("memory"), pathOf("blkio")];
  if (memory !== undefined && io !== undefined)
    return { version: 1, memory: join(MOUNT, "memory", memory), io: join(MOUNT, "blkio", io) };
  const unified = pathOf("");
  if (unified === undefined) throw new Error("this process has no cgroup for memory and for disks");
  return { version: 2, memory: join(MOUNT, unified), io: join(MOUNT, unified) };
}

/** @param counts the text of either version's file. It has no line for a device that was not used yet. */
export function readsIn(counts: string, device: string): number {
  return Number(new RegExp(`^${device} (?:Read |.*\\brios=)(\\d+)`, "m").exec(counts)?.[1] ?? 0);
}

export class HostLimits {
  readonly #cgroups: readonly Cgroup[];
  readonly #device: string;

  /** @throws where the machine refuses. `cleanUps` removes what was made, once the hosts' processes have ended. */
  constructor(memoryMb: number, directory: string, cleanUps: CleanUps, clock: Clock) {
    this.#device = diskOf(directory);
    const own = ownCgroup(readFileSync("/proc/self/cgroup", "utf8"));
    const prefix = `guacamole-bench-${randomBytes(4).toString("hex")}`;
    this.#cgroups = [1, 2, 3].map((host) => {
      const name = `${prefix}-h${host}`;
      const cgroup = { ...own, memory: join(own.memory, name), io: join(own.io, name) };
      for (const place of placesOf(cgroup)) {
        mkdirSync(place);
        cleanUps.add(() => until(clock, `${place} is removed`, async () => tryToRemove(place)));
      }
      const limit = join(cgroup.memory, FILES[own.version].memory);
      if (!existsSync(limit)) throw new Error(`${own.memory} gives its children no memory controller`);
      writeFileSync(limit, String(memoryMb * 2 ** 20));
      return cgroup;
    });
    this.limitReads(null);
  }

  /** For each host, the words before a command that start it in the host's cgroup. Memory is charged where it is first used. */
  get enter(): readonly (readonly string[])[] {
    const script = 'echo 0 >"$1/cgroup.procs" && echo 0 >"$2/cgroup.procs" && shift 2 && exec "$@"';
    return this.#cgroups.map(({ memory, io }) => ["sh", "-c", script, "sh", memory, io]);
  }

  /** Null lifts the limit. */
  limitReads(perSecond: number | null): void {
    for (const { version, io } of this.#cgroups) {
      const limit = version === 1 ? (perSecond ?? 0) : `riops=${perSecond ?? "max"}`;
      writeFileSync(join(io, FILES[version].readLimit), `${this.#device} ${limit}`);
    }
  }

  /** Each host's requests to the disk so far. */
  reads(): readonly number[] {
    return this.#cgroups.map(({ version, io }) =>
      readsIn(readFileSync(join(io, FILES[version].counts), "utf8"), this.#device),
    );
  }

  /** Whether the kernel has killed a process because its host had no memory left. */
  hasKilled(): boolean {
    return this.#cgroups.some(({ version, memory }) =>
      /^oom_kill [1-9]/m.test(readFileSync(join(memory, FILES[version].events), "utf8")),
    );
  }
}

function placesOf({ memory, io }: Cgroup): ReadonlySet<string> {
  return new Set([memory, io]);
}

/** As `major:minor`. The kernel limits only whole disks, so a partition stands for its disk. */
function diskOf(directory: string): string {
  const device = output(["stat", "--format=%Hd:%Ld", directory]).trim();
  const link = `/sys/dev/block/${device}`;
  if (!existsSync(link)) throw new Error(`${directory} is not directly on a block device`);
  if (!existsSync(join(link, "partition"))) return device;
  return readFileSync(join(dirname(realpathSync(link)), "dev"), "utf8").trim();
}

function tryToRemove(place: string): boolean {
  try {
    rmdirSync(place);
    return true;
  } catch (error) {
    // A killed process stays in its cgroup for a moment.
    if (error instanceof Error && "code" in error && error.code === "EBUSY") return false;
    throw error;
  }
}
