/**
 * Reads the resources of this machine or container. They are used only for parameter suggestions and for
 * caches, so a value that cannot be read is omitted or replaced by a fallback.
 */
import { existsSync, readFileSync, realpathSync, statfsSync, statSync } from "node:fs";
import { availableParallelism, freemem, totalmem } from "node:os";
import { dirname, join } from "node:path";
import { nullOnError } from "../../base/on-error.ts";
import type { MachineFacts } from "../../cluster/parameters/machine-facts.ts";
import { hostTime } from "../process/host-time.ts";

export interface SystemPaths {
  /** The mount point of sysfs, normally `/sys`. */
  readonly sys: string;
  /** The file that lists this process's control groups, normally `/proc/self/cgroup`. */
  readonly cgroupFile: string;
}

const DEFAULT_SYSTEM_PATHS: SystemPaths = { sys: "/sys", cgroupFile: "/proc/self/cgroup" };

/**
 * Returns the memory, cores and disk that PostgreSQL can use. An unknown value never makes it throw. If
 * `dataDirectory` does not exist, the disk of its nearest existing parent is reported.
 */
export function machineFacts(
  dataDirectory: string,
  systemPaths: SystemPaths = DEFAULT_SYSTEM_PATHS,
): MachineFacts {
  const limit = memoryLimit(systemPaths);
  const existingPath = nearestExisting(dataDirectory);
  const { blocks, bsize } = statfsSync(existingPath);
  return {
    memoryBytes: limit?.bytes ?? totalmem(),
    isMemoryLimited: limit !== null,
    // The control group is identified by its inode, which is the same in every container, whereas its path
    // differs.
    memoryId: `${hostTime().bootId}/${limit === null ? "" : statSync(dirname(limit.file)).ino}`,
    cores: Math.max(
      1,
      Math.floor(Math.min(availableParallelism(), coreLimit(systemPaths) ?? Number.POSITIVE_INFINITY)),
    ),
    disk: diskKind(statSync(existingPath).dev, systemPaths.sys),
    diskBytes: blocks * bsize,
  };
}

/** Returns `path` if it exists, and otherwise its nearest existing parent. */
export function nearestExisting(path: string): string {
  return existsSync(path) || path === dirname(path) ? path : nearestExisting(dirname(path));
}

/**
 * Returns the bytes of memory that the kernel's page cache has or could get: the free and cached memory of
 * the host, or that within the smallest control group limit if it is less.
 */
export function pageCacheCapacityBytes(systemPaths: SystemPaths = DEFAULT_SYSTEM_PATHS): number {
  const availableKb = /^MemAvailable: +(\d+)/m.exec(readTextOrNull("/proc/meminfo") ?? "")?.[1];
  const hostBytes = availableKb === undefined ? freemem() : 1_024 * Number(availableKb);
  const limit = memoryLimit(systemPaths);
  if (limit === null) return hostBytes;
  const [directory, isCgroupV2] = [dirname(limit.file), limit.file.endsWith("memory.max")];
  const usedBytes = Number(
    readTextOrNull(join(directory, isCgroupV2 ? "memory.current" : "memory.usage_in_bytes")),
  );
  const cacheCounterPattern = isCgroupV2
    ? /^(?:in)?active_file (\d+)/gm
    : /^total_(?:in)?active_file (\d+)/gm;
  const cacheCounters = [
    ...(readTextOrNull(join(directory, "memory.stat")) ?? "").matchAll(cacheCounterPattern),
  ];
  const cachedBytes = cacheCounters.reduce((sum, [, bytes]) => sum + Number(bytes), 0);
  return Math.min(hostBytes, limit.bytes - usedBytes + cachedBytes);
}

/**
 * Returns the smallest memory limit of this process's control group and its parents, or null if no limit is
 * below the host's memory.
 */
function memoryLimit({ sys, cgroupFile }: SystemPaths): { file: string; bytes: number } | null {
  const { unified, memory } = cgroupsIn(cgroupFile);
  const files = [
    ...pathAndParents(unified).map((path) => join(sys, "fs/cgroup", path, "memory.max")),
    ...pathAndParents(memory).map((path) => join(sys, "fs/cgroup/memory", path, "memory.limit_in_bytes")),
  ];
  const limits = files
    .map((file) => ({ file, bytes: Number(readTextOrNull(file)) }))
    .filter(({ bytes }) => bytes > 0 && bytes < totalmem());
  return limits.sort((a, b) => a.bytes - b.bytes)[0] ?? null;
}

/**
 * Returns the CPU quota of this process's control groups (cgroup v2) in cores, or null if there is no quota.
 */
function coreLimit({ sys, cgroupFile }: SystemPaths): number | null {
  const { unified } = cgroupsIn(cgroupFile);
  const quotas = pathAndParents(unified)
    .map(
      (path) =>
        readTextOrNull(join(sys, "fs/cgroup", path, "cpu.max"))
          ?.split(" ")
          .map(Number) ?? [],
    )
    .flatMap(([quota = Number.NaN, period = Number.NaN]) =>
      quota > 0 && period > 0 ? [quota / period] : [],
    );
  return quotas.length === 0 ? null : Math.min(...quotas);
}

function cgroupsIn(file: string): { readonly unified: string | null; readonly memory: string | null } {
  const lines = (readTextOrNull(file) ?? "").split("\n").map((line) => line.split(":"));
  const pathOf = (matchesControllers: (controllers: string) => boolean) =>
    lines.find(([, controllers = "-"]) => matchesControllers(controllers))?.[2] ?? null;
  return {
    unified: pathOf((controllers) => controllers === ""),
    memory: pathOf((controllers) => controllers.split(",").includes("memory")),
  };
}

/**
 * Returns a control group's path and those of its parents. The list includes the root, where a container sees
 * its own control group.
 */
function pathAndParents(path: string | null): readonly string[] {
  if (path === null) return [];
  return path === "/" || path === "." ? ["/"] : [path, ...pathAndParents(dirname(path))];
}

/**
 * Returns whether a block device is an SSD or a rotating disk. For a partition, sysfs has that information in
 * the directory of the parent disk.
 */
function diskKind(device: number, sys: string): MachineFacts["disk"] {
  const major = ((device >> 8) & 0xfff) | 0;
  const minor = (device & 0xff) | ((device >> 12) & 0xfff00);
  const link = join(sys, "dev/block", `${major}:${minor}`);
  if (!existsSync(link)) return "unknown";
  const deviceDirectory = realpathSync(link);
  const rotational =
    readTextOrNull(join(deviceDirectory, "queue/rotational")) ??
    readTextOrNull(join(dirname(deviceDirectory), "queue/rotational"));
  if (rotational === null) return "unknown";
  return rotational === "0" ? "ssd" : "rotating";
}

function readTextOrNull(file: string): string | null {
  return nullOnError(() => readFileSync(file, "utf8").trim());
}
