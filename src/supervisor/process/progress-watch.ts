/**
 * The single measure of whether PostgreSQL makes progress in a checkpoint, a recovery or a shutdown. It reads
 * the kernel's counters of the process that does the work. So it needs no SQL session, which a server that is
 * starting or shutting down would refuse.
 *
 * PostgreSQL's processes wait by polling, so a counter that merely changes is no evidence of progress.
 */
import type { DiskStatus } from "../../cluster/observation.ts";
import type { WatchedWork } from "../../cluster/status/progress-report.ts";
import { type OwnProcess, postgresChildrenOf, readProcess } from "../../system/own-processes.ts";
import { isSameProcess, processTitle } from "./process-table.ts";

/**
 * The title of the process that does each kind of work. The patterns also match with `update_process_title =
 * off`. They match no session, whose title has its role, database and client at that position.
 */
export const WORKER_TITLES: Readonly<Record<WatchedWork, RegExp>> = {
  checkpoint: /^postgres: (?:\S+: )?checkpointer(?: performing .*)?$/,
  recovery: /^postgres: (?:\S+: )?startup(?: (?:recovering|waiting)\b.*)?$/,
};

/** The kernel's state and counters of a process at one moment. */
export interface ProcessSample {
  readonly atMs: number;
  /**
   * The kernel's letter for the process's state: `R` if it runs or is ready to run, `S` if it sleeps, and `D`
   * if it waits for a disk.
   */
  readonly state: string;
  /** The total number of bytes that the process has read and written. */
  readonly bytes: number;
  /** How often the process has started to wait for anything (its voluntary context switches). */
  readonly waits: number;
}

/**
 * The rate of reading and writing that is progress by itself, 1 MB a second. A process that polls for WAL
 * reads a few pages each time, which must not be taken for progress.
 */
const PROGRESS_BYTES_PER_MS_MIN = 1_000;
/**
 * The longest time for which a process is believed to work although none of its counters changes. One call
 * may sync a file of 1 GB, or sort all buffers. The limit catches a process that spins, and a hanging disk
 * that the supervisor does not test, such as a tablespace's.
 */
const UNCHANGED_COUNTERS_MS_MAX = 60_000;
/**
 * A disk is treated as stalled once the supervisor's test of it has been pending for this long. A process's
 * unchanged wait for a disk is then no progress.
 */
const DISK_STALLED_MS = 1_000;
/**
 * The least time between two samples. With closer samples, a process that polls would seem never to sleep.
 */
const SAMPLE_INTERVAL_MS_MIN = 100;

/**
 * Checks whether a process has made progress between two samples.
 * @param unchangedMs how long no counter of the process has changed.
 * @param areDisksResponding whether the disks respond, so that a wait for a disk that has lasted since
 * `before` may be work.
 */
export function hasAdvanced(
  before: ProcessSample,
  now: ProcessSample,
  unchangedMs: number,
  areDisksResponding: boolean,
): boolean {
  if (unchangedMs >= UNCHANGED_COUNTERS_MS_MAX) return false;
  if (now.bytes - before.bytes >= PROGRESS_BYTES_PER_MS_MIN * (now.atMs - before.atMs)) return true;
  const hasWaitedAnew = now.waits !== before.waits;
  if (now.state === "S") return false;
  if (now.state === "R") return before.state === "R" ? !hasWaitedAnew : before.state === "D";
  // A process that syncs many files shows that only by a growing number of waits.
  return hasWaitedAnew || (now.state === "D" && areDisksResponding);
}

/** Watches the progress of one PostgreSQL server. It has no timer, so it costs nothing between two calls. */
export class ProgressWatch {
  readonly #postmaster: OwnProcess;
  readonly #disks: () => readonly DiskStatus[];
  #lastWorkerSample: {
    readonly work: WatchedWork;
    readonly worker: OwnProcess;
    readonly sample: ProcessSample;
    readonly unchangedSinceMs: number;
  } | null = null;
  #exitingSamples = new Map<number, ProcessSample | null>();
  #advancedAtMs: number | null = null;

  constructor(postmaster: OwnProcess, disks: () => readonly DiskStatus[]) {
    this.#postmaster = postmaster;
    this.#disks = disks;
  }

  /** The time of the last observed progress. Null if none was observed yet. */
  get advancedAtMs(): number | null {
    return this.#advancedAtMs;
  }

  /** Records progress. Callers use this for progress that no counter shows, such as the exit of a session. */
  recordProgress(nowMs: number): void {
    this.#advancedAtMs = nowMs;
  }

  /**
   * Samples the process that does this kind of work, and records progress if it has made any since the
   * previous sample.
   */
  sampleWorker(work: WatchedWork, nowMs: number): void {
    const known = this.#lastWorkerSample;
    const last =
      known?.work === work && isSameProcess(known.worker.pid, known.worker.startTicks) ? known : null;
    if (last !== null && nowMs - last.sample.atMs < SAMPLE_INTERVAL_MS_MIN) return;
    const worker = last?.worker ?? this.#findWorker(work);
    const sample = worker === undefined ? null : sampleOf(worker.pid, nowMs);
    if (worker === undefined || sample === null) return;
    const areCountersUnchanged = last?.sample.waits === sample.waits && last.sample.bytes === sample.bytes;
    const unchangedSinceMs = areCountersUnchanged ? last.unchangedSinceMs : nowMs;
    this.#lastWorkerSample = { work, worker, sample, unchangedSinceMs };
    if (last !== null && hasAdvanced(last.sample, sample, nowMs - unchangedSinceMs, this.#areDisksResponding))
      this.recordProgress(nowMs);
  }

  /**
   * Samples processes that were signalled to exit, and records their progress. They may first have to finish
   * a computation, or remove their files. The caller limits the time for that.
   */
  sampleExiting(processes: readonly OwnProcess[], nowMs: number): void {
    const earlier = this.#exitingSamples;
    this.#exitingSamples = new Map(processes.map(({ pid }) => [pid, sampleOf(pid, nowMs)]));
    for (const [pid, sample] of this.#exitingSamples) {
      const before = earlier.get(pid);
      if (before != null && sample !== null && hasAdvanced(before, sample, 0, this.#areDisksResponding))
        this.recordProgress(nowMs);
    }
  }

  get #areDisksResponding(): boolean {
    return !this.#disks().some(
      ({ place, pendingMs }) => place !== "state" && (pendingMs ?? 0) >= DISK_STALLED_MS,
    );
  }

  #findWorker(work: WatchedWork): OwnProcess | undefined {
    return postgresChildrenOf(this.#postmaster).find(({ pid }) =>
      WORKER_TITLES[work].test(processTitle(pid) ?? ""),
    );
  }
}

/** Returns null if the process has exited. */
function sampleOf(pid: number, atMs: number): ProcessSample | null {
  const status = readProcess(pid, "status");
  const state = /^State:\s*(\S)/m.exec(status ?? "")?.[1];
  if (status === null || state === undefined) return null;
  return {
    atMs,
    state,
    bytes: bytesReadAndWrittenBy(pid),
    waits: procCounterOf(status, "voluntary_ctxt_switches"),
  };
}

/**
 * Returns the number of bytes that a process has read from files and written to them, or 0 if the kernel does
 * not count them. It reads the counters of the main thread, because those of the process include its
 * children, such as a `restore_command` that fetches the same file again and again.
 */
export function bytesReadAndWrittenBy(pid: number): number {
  const io = readProcess(pid, `task/${pid}/io`) ?? "";
  return procCounterOf(io, "rchar") + procCounterOf(io, "wchar");
}

/** Returns a number from a `/proc` file that has lines like `name: 12`, or 0 if the line is missing. */
export function procCounterOf(text: string, name: string): number {
  return Number(new RegExp(`^${name}:\\s*(\\d+)`, "m").exec(text)?.[1] ?? 0);
}
