import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import type { MachineResources } from "../../../../src/cluster/parameters/machine-facts.ts";
import {
  hostShareOf,
  initialParameters,
  suggestParameters,
  WORKLOADS,
  type Workload,
  weakestOf,
  withoutLoweringSlotLimit,
} from "../../../../src/cluster/parameters/suggest-parameters.ts";

const GB = 1024 ** 3;
const MACHINE: MachineResources = {
  memoryBytes: 16 * GB,
  isMemoryLimited: false,
  cores: 8,
  disk: "ssd",
  diskBytes: 500 * GB,
};

function values(facts: Partial<MachineResources> = {}, workload: Workload = "mixed", connections?: number) {
  const suggested = suggestParameters({ ...MACHINE, ...facts }, workload, connections);
  return Object.fromEntries(suggested.map(({ name, value }) => [name, value]));
}

function bytes(value: string | undefined): number {
  const match = /^(\d+)(MB|GB)$/.exec(value ?? "");
  if (match === null) throw new Error(`${value} is no size`);
  return Number(match[1]) * (match[2] === "GB" ? GB : 1024 ** 2);
}

describe("suggestParameters()", () => {
  test("uses a quarter and three quarters of the memory, and all cores", () => {
    expect(values()).toMatchObject({
      max_connections: "100",
      shared_buffers: "4GB",
      effective_cache_size: "12GB",
      maintenance_work_mem: "1GB",
      work_mem: "40MB",
      max_worker_processes: "8",
      max_parallel_workers: "8",
      max_parallel_workers_per_gather: "4",
      max_wal_size: "4GB",
      min_wal_size: "1GB",
      random_page_cost: "1.1",
      effective_io_concurrency: "200",
    });
  });

  test("sizes the limit of slots by the disk, and does not lower that of a running server", () => {
    const name = "max_slot_wal_keep_size";
    expect([values()[name], values({ diskBytes: 10 * GB })[name]]).toEqual(["100GB", "2GB"]);
    const beside = (present: string) =>
      withoutLoweringSlotLimit({ name, value: "100GB", reason: "" }, present).value;
    expect(["4GB", "1TB", "-1"].map(beside)).toEqual(["100GB", "1TB", "-1"]);
  });

  test("divides a host among its members", () => {
    const [one, other] = [
      { ...MACHINE, memoryId: "a" },
      { ...MACHINE, memoryId: "b" },
    ];
    const all = [one, one, other];
    expect(hostShareOf(one, all)).toMatchObject({ memoryBytes: 8 * GB, diskBytes: 250 * GB });
    expect(all.map((each) => hostShareOf(each, all).memoryBytes / GB)).toEqual([8, 8, 16]);
  });

  test("fits a new cluster's segments and its own number of connections", () => {
    const small = initialParameters({ ...MACHINE, diskBytes: 4 * GB }, "mixed", 64);
    expect([small["max_wal_size"], small["min_wal_size"]]).toEqual(["409MB", undefined]);
    expect(initialParameters(MACHINE, "mixed", 4, { max_connections: "1000" })["work_mem"]).toBe("4MB");
  });

  test("depends on the workload and the number of connections", () => {
    expect(values({}, "analytics")).toMatchObject({
      max_connections: "40",
      max_wal_size: "16GB",
      maintenance_work_mem: "2GB",
    });
    expect(values({ cores: 32 }, "analytics")["max_parallel_workers_per_gather"]).toBe("16");
    expect(values({ cores: 32 }, "oltp")).toMatchObject({
      max_parallel_workers_per_gather: "2",
      max_worker_processes: "32",
    });
    expect(bytes(values({}, "web", 1_000)["work_mem"])).toBeLessThan(
      bytes(values({}, "web", 50)["work_mem"]),
    );
  });

  test("does not fill a small disk with WAL, and suggests nothing for an unknown disk", () => {
    expect(values({ diskBytes: 20 * GB })["max_wal_size"]).toBe("2GB");
    expect(values({ disk: "rotating" })).toMatchObject({
      random_page_cost: "4",
      effective_io_concurrency: "2",
    });
    expect(values({ disk: "unknown" })).not.toHaveProperty("random_page_cost");
  });

  test("mentions huge pages if they matter", () => {
    expect(values()).not.toHaveProperty("huge_pages");
    expect(values({ memoryBytes: 64 * GB })["huge_pages"]).toBe("try");
  });

  test("never uses more than the machine has", async () => {
    const machine = fc.record({
      memoryBytes: fc.integer({ min: 256, max: 4 * 1024 * 1024 }).map((mb) => mb * 1024 ** 2),
      cores: fc.integer({ min: 1, max: 256 }),
      diskBytes: fc.integer({ min: 1, max: 100_000 }).map((gb) => gb * GB),
    });
    await fc.assert(
      fc.property(
        machine,
        fc.constantFrom(...WORKLOADS),
        fc.integer({ min: 10, max: 10_000 }),
        (facts, workload, connections) => {
          const suggested = suggestParameters({ ...MACHINE, ...facts }, workload, connections);
          expect(suggested.every(({ reason }) => reason.length > 20)).toBe(true);
          const of = values(facts, workload, connections);
          expect(bytes(of["shared_buffers"])).toBeLessThanOrEqual(facts.memoryBytes / 4);
          expect(bytes(of["effective_cache_size"])).toBeLessThanOrEqual(facts.memoryBytes);
          // As long as there is more than the least that PostgreSQL can use.
          if (bytes(of["work_mem"]) > 4 * 1024 ** 2)
            expect(connections * bytes(of["work_mem"]) + bytes(of["shared_buffers"])).toBeLessThanOrEqual(
              facts.memoryBytes,
            );
          expect(bytes(of["min_wal_size"])).toBeLessThanOrEqual(bytes(of["max_wal_size"]));
          expect(Number(of["max_parallel_workers_per_gather"])).toBeLessThanOrEqual(
            Number(of["max_worker_processes"]),
          );
        },
      ),
    );
  });

  test("uses the smallest value of several machines", () => {
    const other: MachineResources = {
      memoryBytes: 8 * GB,
      isMemoryLimited: true,
      cores: 16,
      disk: "unknown",
      diskBytes: GB,
    };
    const weakest = {
      memoryBytes: 8 * GB,
      isMemoryLimited: true,
      cores: 8,
      disk: "unknown",
      diskBytes: GB,
    } as const;
    expect(weakestOf(MACHINE, other)).toEqual(weakest);
    expect(weakestOf(other, MACHINE)).toEqual(weakest);
  });
});
