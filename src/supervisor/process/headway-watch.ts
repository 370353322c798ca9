/**
 * The one measure of "PostgreSQL advances". It reads the kernel's counters of the process that does the work, so it needs no session, and a
 * server that starts or shuts down gives none. PostgreSQL's processes wait by polling, so a counter that moves is not enough.
 */
import type { DiskStatus } from "../../cluster/observation.ts";
import type { WatchedWork } from "../../cluster/status/headway.ts";
import { type OwnProcess, postgresChildrenOf, readProcess } from "../../system/own-processes.ts";
import { isSameProcess, processTitle } from "./process-table.ts";

/** Also with `update_process_title = off`. A session's title has its role, database and client in that place. */
export const WORKER_TITLES: Readonly<Record<WatchedWork, RegExp>> = {
  checkpoint: /^postgres: (?:\S+: )?checkpointer(?: performing .*)?$/,
  recovery: /^postgres: (?:\S+: )?startup(?: (?:recovering|waiting)\b.*)?$/,
};

export interface Sample {
  readonly atMs: number;
  /** The kernel's letter. `R`: it runs or wants to. `S`: it sleeps. `D`: it waits for a disk. */
  readonly state: string;
  /** Read and written. */
  readonly bytes: number;
  /** How often it has begun to wait for anything. */
  readonly waits: number;
}

/** A process that polls for WAL reads a few pages each time. This is 1 MB a second. */
const BYTES_PER_MS_MIN = 1_000;
/**
 * One call may sync a file of 1 GB, or sort all buffers, and no counter moves meanwhile. The limit is for a disk that is not tested, such as a
 * tablespace's, and for a process that spins.
 */
const ONE_STEP_MS_MAX = 60_000;
/** A disk whose test has waited for so long excuses no wait. */
const STALLED_MS = 1_000;
/** Samples that are closer say nothing: a process that polls would seem never to sleep. */
const SAMPLE_MS_MIN = 100;

/**
 * @param stepMs for how long no counter has moved.
 * @param doDisksWork a wait that has not ended since `before` may be work.
 */
export function hasAdvanced(before: Sample, now: Sample, stepMs: number, doDisksWork: boolean): boolean {
  if (stepMs >= ONE_STEP_MS_MAX) return false;
  if (now.bytes - before.bytes >= BYTES_PER_MS_MIN * (now.atMs - before.atMs)) return true;
  const hasWaitedAnew = now.waits !== before.waits;
  if (now.state === "S") return false;
  if (now.state === "R") return before.state === "R" ? !hasWaitedAnew : before.state === "D";
  // Syncs of many files show only as many waits.
  return hasWaitedAnew || (now.state === "D" && doDisksWork);
}

/** Of one server. It costs nothing between two looks. */
export class HeadwayWatch {
  readonly #postmaster: OwnProcess;
  readonly #disks: () => readonly DiskStatus[];
  #last: {
    readonly work: WatchedWork;
    readonly worker: OwnProcess;
    readonly sample: Sample;
    readonly stepSinceMs: number;
  } | null = null;
  #ending = new Map<number, Sample | null>();
  #advancedAtMs: number | null = null;

  constructor(postmaster: OwnProcess, disks: () => readonly DiskStatus[]) {
    this.#postmaster = postmaster;
    this.#disks = disks;
  }

  /** Null: it was never seen to. */
  get advancedAtMs(): number | null {
    return this.#advancedAtMs;
  }

  /** For an advance that no counter shows, such as a session that has ended. */
  note(nowMs: number): void {
    this.#advancedAtMs = nowMs;
  }

  look(work: WatchedWork, nowMs: number): void {
    const known = this.#last;
    const last =
      known?.work === work && isSameProcess(known.worker.pid, known.worker.startTicks) ? known : null;
    if (last !== null && nowMs - last.sample.atMs < SAMPLE_MS_MIN) return;
    const worker = last?.worker ?? this.#find(work);
    const sample = worker === undefined ? null : sampleOf(worker.pid, nowMs);
    if (worker === undefined || sample === null) return;
    const isSameStep = last?.sample.waits === sample.waits && last.sample.bytes === sample.bytes;
    const stepSinceMs = isSameStep ? last.stepSinceMs : nowMs;
    this.#last = { work, worker, sample, stepSinceMs };
    if (last !== null && hasAdvanced(last.sample, sample, nowMs - stepSinceMs, this.#doDisksWork))
      this.note(nowMs);
  }

  /** Processes that were told to end may first have to finish a computation, or remove their files. The caller limits the time for that. */
  lookAtEnding(processes: readonly OwnProcess[], nowMs: number): void {
    const earlier = this.#ending;
    this.#ending = new Map(processes.map(({ pid }) => [pid, sampleOf(pid, nowMs)]));
    for (const [pid, sample] of this.#ending) {
      const before = earlier.get(pid);
      if (before != null && sample !== null && hasAdvanced(before, sample, 0, this.#doDisksWork))
        this.note(nowMs);
    }
  }

  get #doDisksWork(): boolean {
    return !this.#disks().some(({ place, pendingMs }) => place !== "state" && (pendingMs ?? 0) >= STALLED_MS);
  }

  #find(work: WatchedWork): OwnProcess | undefined {
    return postgresChildrenOf(this.#postmaster).find(({ pid }) =>
      WORKER_TITLES[work].test(processTitle(pid) ?? ""),
    );
  }
}

/** Null: the process has ended. */
function sampleOf(pid: number, atMs: number): Sample | null {
  const status = readProcess(pid, "status");
  const state = /^State:\s*(\S)/m.exec(status ?? "")?.[1];
  if (status === null || state === undefined) return null;
  return { atMs, state, bytes: bytesMovedBy(pid), waits: counter(status, "voluntary_ctxt_switches") };
}

/**
 * What a process has read from files and written to them. 0 where the kernel does not count. Only its thread's counters leave out its
 * children, such as a `restore_command` that fetches the same file again and again.
 */
export function bytesMovedBy(pid: number): number {
  const io = readProcess(pid, `task/${pid}/io`) ?? "";
  return counter(io, "rchar") + counter(io, "wchar");
}

/** A number in a file of `/proc` that has lines like `name: 12`. 0 if it is missing. */
export function counter(text: string, name: string): number {
  return Number(new RegExp(`^${name}:\\s*(\\d+)`, "m").exec(text)?.[1] ?? 0);
}
