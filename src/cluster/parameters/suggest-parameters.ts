/**
 * Suggests values for PostgreSQL's parameters from the hardware and the workload. The suggestions are
 * conservative rules of thumb, meant as a starting point for measurements, and each comes with its reason.
 * All functions are pure.
 *
 * @see https://www.postgresql.org/docs/current/runtime-config-resource.html
 */
import type { MachineFacts, MachineResources } from "./machine-facts.ts";
import type { Parameters } from "./parameters.ts";
import { megabytesOf } from "./wal-sizes.ts";

/**
 * The kinds of workload. `web` has many short queries, `oltp` has many short writes, and `analytics` has few
 * long queries over much data.
 */
export const WORKLOADS = ["web", "oltp", "analytics", "mixed"] as const;
export type Workload = (typeof WORKLOADS)[number];

export interface Suggestion {
  readonly name: string;
  /** The suggested value, written as in `postgresql.conf`. */
  readonly value: string;
  /** One sentence that explains the value to the user. */
  readonly reason: string;
}

const KB = 1024;
const MB = 1024 * KB;
const GB = 1024 * MB;

export const SLOT_WAL_LIMIT_PARAMETER = "max_slot_wal_keep_size";

/** The number of connections that is assumed for each workload if the user gives none. */
export const DEFAULT_CONNECTIONS: Readonly<Record<Workload, number>> = {
  web: 200,
  oltp: 300,
  analytics: 40,
  mixed: 100,
};

/** The `max_wal_size` for each workload, if the disk is large enough. */
const MAX_WAL_SIZE_BYTES: Readonly<Record<Workload, number>> = {
  web: 4 * GB,
  oltp: 8 * GB,
  analytics: 16 * GB,
  mixed: 4 * GB,
};

/**
 * Returns one member's share of its host. Members on the same host each get an equal part of the memory and
 * of the disk.
 * @param allMachines the hardware of all members, including `facts`.
 */
export function hostShareOf(facts: MachineFacts, allMachines: readonly MachineFacts[]): MachineResources {
  const { memoryId, memoryBytes, diskBytes } = facts;
  const sharedBy = allMachines.filter((each) => each.memoryId === memoryId).length;
  return { ...facts, memoryBytes: memoryBytes / sharedBy, diskBytes: diskBytes / sharedBy };
}

/**
 * Returns the smaller of each resource of two machines. Parameters must suit the weakest machine, because any
 * member may become primary.
 */
export function weakestOf(a: MachineResources, b: MachineResources): MachineResources {
  const slowestDisksFirst = ["rotating", "unknown", "ssd"] as const;
  return {
    memoryBytes: Math.min(a.memoryBytes, b.memoryBytes),
    isMemoryLimited: a.memoryBytes <= b.memoryBytes ? a.isMemoryLimited : b.isMemoryLimited,
    cores: Math.min(a.cores, b.cores),
    disk: slowestDisksFirst.indexOf(a.disk) <= slowestDisksFirst.indexOf(b.disk) ? a.disk : b.disk,
    diskBytes: Math.min(a.diskBytes, b.diskBytes),
  };
}

/** Returns the suggestions in an order that is useful for reading: memory, cores, WAL and disk. */
export function suggestParameters(
  facts: MachineResources,
  workload: Workload,
  connections: number = DEFAULT_CONNECTIONS[workload],
): readonly Suggestion[] {
  return [
    ...memorySuggestions(facts, workload, connections),
    ...parallelismSuggestions(facts, workload),
    ...walSuggestions(facts, workload),
    ...diskSuggestions(facts),
  ];
}

/**
 * Returns the suggested parameters for a cluster that has no data yet.
 * @param configured the cluster-wide parameters of the spec, which take precedence over the suggestions.
 * Their `max_connections` is used for the calculation.
 */
export function initialParameters(
  facts: MachineResources,
  workload: Workload,
  segmentMb: number,
  configured: Parameters = {},
): Parameters {
  const suggested = suggestParameters(facts, workload, Number(configured["max_connections"]) || undefined);
  // PostgreSQL does not start if `min_wal_size` or `max_wal_size` is below two WAL segments. A smaller
  // suggestion is dropped, so that the value from `initdb` stays.
  const usableSuggestions = suggested.filter(
    ({ name, value }) => !name.endsWith("_wal_size") || (megabytesOf(value) ?? 0) >= 2 * segmentMb,
  );
  return Object.fromEntries(usableSuggestions.map(({ name, value }) => [name, value]));
}

/**
 * Suggests the current `max_slot_wal_keep_size` instead of a lower one, because a running server invalidates
 * the slots that exceed a lowered limit.
 * @param currentValue the current value, where -1 means no limit.
 */
export function withoutLoweringSlotLimit(suggestion: Suggestion, currentValue: string | null): Suggestion {
  if (suggestion.name !== SLOT_WAL_LIMIT_PARAMETER || currentValue === null) return suggestion;
  const isLower =
    currentValue === "-1" || (megabytesOf(suggestion.value) ?? 0) < (megabytesOf(currentValue) ?? 0);
  const reason = `the disk has room for ${suggestion.value}, but a lower limit can invalidate a slot: see 'guacamole slot list' first`;
  return isLower ? { name: SLOT_WAL_LIMIT_PARAMETER, value: currentValue, reason } : suggestion;
}

function memorySuggestions(
  { memoryBytes, isMemoryLimited }: MachineResources,
  workload: Workload,
  connections: number,
): readonly Suggestion[] {
  const memoryLabel = isMemoryLimited ? "the memory limit per member" : "the memory per member";
  const sharedBytes = Math.max(32 * MB, memoryBytes / 4);
  const maintenanceBytes = Math.min(2 * GB, memoryBytes / (workload === "analytics" ? 8 : 16));
  // A query can run several sorts and hashes at once, in several processes, and each may use `work_mem`.
  const sortsPerConnection = workload === "analytics" ? 4 : 3;
  const workBytes = Math.max(4 * MB, (memoryBytes - sharedBytes) / (connections * sortsPerConnection));
  return [
    {
      name: "max_connections",
      value: `${connections}`,
      reason:
        "the number that you named, or the usual one for this workload; a connection pool keeps it small",
    },
    {
      name: "shared_buffers",
      value: formatSize(sharedBytes),
      reason: `a quarter of ${memoryLabel} (${formatSize(memoryBytes)}): the kernel caches files as well`,
    },
    {
      name: "effective_cache_size",
      value: formatSize((memoryBytes * 3) / 4),
      reason: `three quarters of ${memoryLabel}: the size of shared_buffers and the kernel's cache together; it allocates nothing`,
    },
    {
      name: "work_mem",
      value: formatSize(workBytes),
      reason: `the memory besides shared_buffers, divided by ${connections} connections with ${sortsPerConnection} sorts or hashes each`,
    },
    {
      name: "maintenance_work_mem",
      value: formatSize(Math.max(32 * MB, maintenanceBytes)),
      reason: "for VACUUM and indexes, of which few run at a time; more than 2 GB hardly helps",
    },
    ...hugePageSuggestions(sharedBytes),
  ];
}

function hugePageSuggestions(sharedBytes: number): readonly Suggestion[] {
  if (sharedBytes < 8 * GB) return [];
  return [
    {
      name: "huge_pages",
      value: "try",
      reason: `huge pages save memory for page tables with ${formatSize(sharedBytes)} of shared_buffers: reserve them with vm.nr_hugepages`,
    },
  ];
}

function parallelismSuggestions({ cores }: MachineResources, workload: Workload): readonly Suggestion[] {
  const halfOfCores = Math.max(1, Math.ceil(cores / 2));
  const perGather = workload === "analytics" ? halfOfCores : Math.min(4, halfOfCores);
  return [
    {
      name: "max_worker_processes",
      value: `${Math.max(8, cores)}`,
      reason: `one for each of ${cores} cores, and at least PostgreSQL's default`,
    },
    {
      name: "max_parallel_workers",
      value: `${Math.max(2, cores)}`,
      reason: "the number of cores: more would only wait for each other",
    },
    {
      name: "max_parallel_workers_per_gather",
      value: `${workload === "oltp" ? Math.min(2, perGather) : perGather}`,
      reason:
        workload === "analytics"
          ? "half of the cores for one query, because few run at a time"
          : "few for one query, so that others can run at the same time",
    },
    {
      name: "max_parallel_maintenance_workers",
      value: `${Math.min(4, halfOfCores)}`,
      reason: "up to four build an index together; more hardly helps",
    },
  ];
}

function walSuggestions({ diskBytes }: MachineResources, workload: Workload): readonly Suggestion[] {
  const maxBytes = Math.max(256 * MB, Math.min(MAX_WAL_SIZE_BYTES[workload], diskBytes / 10));
  const isLimited = maxBytes < MAX_WAL_SIZE_BYTES[workload];
  return [
    {
      name: "max_wal_size",
      value: formatSize(maxBytes),
      reason: isLimited
        ? "a tenth of the disk: WAL must not fill it"
        : "large enough that checkpoints are started by time and not by size",
    },
    {
      name: "min_wal_size",
      value: formatSize(Math.max(80 * MB, maxBytes / 4)),
      reason: "a quarter of max_wal_size: reusing WAL files is cheaper than creating new ones",
    },
    {
      name: SLOT_WAL_LIMIT_PARAMETER,
      value: formatSize(Math.max(256 * MB, diskBytes / 5)),
      reason:
        "a fifth of the disk: a slot outlasts a long outage of its consumer, and does not fill the disk",
    },
    {
      name: "checkpoint_timeout",
      value: "15min",
      reason:
        "fewer full pages are written; the longer replay after a crash matters little, because another member takes over",
    },
    {
      name: "checkpoint_completion_target",
      value: "0.9",
      reason: "a checkpoint is spread over nearly all the time until the next",
    },
  ];
}

function diskSuggestions({ disk }: MachineResources): readonly Suggestion[] {
  if (disk === "unknown") return [];
  const isSsd = disk === "ssd";
  return [
    {
      name: "random_page_cost",
      value: isSsd ? "1.1" : "4",
      reason: isSsd
        ? "on an SSD a random read costs little more than a sequential one"
        : "on a rotating disk a random read is expensive",
    },
    {
      name: "effective_io_concurrency",
      value: isSsd ? "200" : "2",
      reason: isSsd ? "an SSD serves many requests at once" : "a rotating disk serves one request at a time",
    },
  ];
}

/** Formats a size in whole megabytes, or in gigabytes if it is a multiple of 1024 MB. */
function formatSize(bytes: number): string {
  const megabytes = Math.max(1, Math.floor(bytes / MB));
  return megabytes % 1024 === 0 ? `${megabytes / 1024}GB` : `${megabytes}MB`;
}
