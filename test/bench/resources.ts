/** What a process takes from its host, as the kernel counts it. */
import { dlopen, FFIType, ptr } from "bun:ffi";
import { readFileSync } from "node:fs";
import { cpus } from "node:os";
import { sum } from "./measured.ts";

export interface Memory {
  readonly rssMb: number;
  /** Shared pages divided by the number of processes that share them. */
  readonly pssMb: number;
  /** Not backed by a file: what is this process's own, whatever else runs. */
  readonly anonymousMb: number;
}

/** Clock ticks of `/proc/PID/stat` in a second: 100 on every Linux that there is. */
const TICKS_PER_SECOND = 100;

const libc = dlopen("libc.so.6", {
  clock_getcpuclockid: { args: [FFIType.i32, FFIType.ptr], returns: FFIType.i32 },
  clock_gettime: { args: [FFIType.i32, FFIType.ptr], returns: FFIType.i32 },
}).symbols;

export function memoryOf(pid: number): Memory {
  const text = readFileSync(`/proc/${pid}/smaps_rollup`, "utf8");
  const megabytes = (key: string): number =>
    Number(new RegExp(`^${key}:\\s+(\\d+) kB`, "m").exec(text)?.[1] ?? Number.NaN) / 1024;
  return { rssMb: megabytes("Rss"), pssMb: megabytes("Pss"), anonymousMb: megabytes("Anonymous") };
}

/**
 * Seconds on a processor so far: of all its threads to the nanosecond, also of those that have ended; and of its children that have
 * ended, whose sum the kernel tells only in ticks.
 */
export function processorSeconds(
  pid: number,
  whose: "with children" | "without children" = "with children",
): number {
  const [clockId, time] = [new Int32Array(1), new BigInt64Array(2)];
  const isRead =
    libc.clock_getcpuclockid(pid, ptr(clockId)) === 0 && libc.clock_gettime(clockId[0] ?? 0, ptr(time)) === 0;
  // This throws where the process has ended.
  const text = readFileSync(`/proc/${pid}/stat`, "utf8");
  if (!isRead) throw new Error(`the processor time of process ${pid} cannot be read`);
  // The name in brackets may hold blanks; cutime and cstime are the 16th and 17th field.
  const fields = text.slice(text.lastIndexOf(")") + 2).split(" ");
  const childrenTicks = whose === "without children" ? 0 : Number(fields[13]) + Number(fields[14]);
  return Number(time[0]) + Number(time[1]) / 1e9 + childrenTicks / TICKS_PER_SECOND;
}

/** The ticks of all cores so far. */
export function processorTicks(): { readonly idle: number; readonly all: number } {
  const times = cpus().map((each) => each.times);
  return { idle: sum(times.map(({ idle }) => idle)), all: sum(times.flatMap(Object.values)) };
}

/** The share of all cores that was in use. */
export function busyShareSince(before: ReturnType<typeof processorTicks>): number {
  const now = processorTicks();
  return 1 - (now.idle - before.idle) / (now.all - before.all);
}

/** What `read` says of each that has not ended. */
export function ofLiving<T>(pids: readonly number[], read: (pid: number) => T): readonly T[] {
  return pids.flatMap((pid) => {
    try {
      return [read(pid)];
    } catch (error) {
      // It ended meanwhile, and its time is its parent's now.
      if (error instanceof Error && "code" in error && ["ENOENT", "ESRCH"].includes(String(error.code)))
        return [];
      throw error;
    }
  });
}
