/**
 * Releases the memory that a start or a burst of work has left in a thread's heap: garbage, and the code that
 * ran. The runtime reads that code from the executable again when it is needed.
 *
 * Releasing it stops the member's main thread for some tens of milliseconds, and a worker for about ten. So
 * it is done only when the whole process is idle. The supervisor's main thread, which keeps the time of a
 * lease, is small and does not release memory in this way.
 */
import type { Clock } from "../../base/clock.ts";
import { compileEagerly } from "./runtime-settings.ts";

const LOOK_EVERY_MS = 7_000;
/**
 * The length of a second, short measurement just before memory is released. It catches work that has only
 * just started, which may be a failover.
 */
const LAST_LOOK_MS = 300;
/**
 * These three thresholds are fractions of one core. From `LOAD_SHARE` on, the thread compiles eagerly. From
 * `BURST_SHARE` on, a release of memory becomes due. Below `QUIET_SHARE`, the process is idle.
 */
const LOAD_SHARE = 0.15;
const BURST_SHARE = 0.07;
const QUIET_SHARE = 0.03;
/**
 * The time after which a release of memory is due even without a burst. An idle process also compiles code
 * once that code has run often enough.
 */
const AT_LEAST_EVERY_MS = 3_600_000;

/** The runtime's functions with which a thread measures the load of its process, and releases memory. */
export interface Runtime {
  /** Returns the processor time that all threads have used so far. */
  usedMs(): number;
  compileEagerly(isEager: boolean): void;
  shrink(): void;
}

const RUNTIME: Runtime = {
  usedMs() {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1_000;
  },
  compileEagerly,
  shrink: () => Bun.shrink(),
};

/**
 * Releases memory whenever that is due and the process is idle, for as long as the thread runs. From the
 * first measurement of load until the next release, the thread compiles eagerly.
 */
export async function giveBackWhenQuiet(clock: Clock, runtime = RUNTIME): Promise<never> {
  const shareDuring = async (durationMs: number) => {
    const before = runtime.usedMs();
    await clock.sleep(durationMs);
    return (runtime.usedMs() - before) / durationMs;
  };
  let dueAtMs = clock.nowMs();
  for (;;) {
    const share = await shareDuring(LOOK_EVERY_MS);
    if (share >= LOAD_SHARE) runtime.compileEagerly(true);
    if (share >= BURST_SHARE) dueAtMs = clock.nowMs();
    if (share >= QUIET_SHARE || clock.nowMs() < dueAtMs) continue;
    if ((await shareDuring(LAST_LOOK_MS)) >= QUIET_SHARE) continue;
    runtime.compileEagerly(false);
    runtime.shrink();
    dueAtMs = clock.nowMs() + AT_LEAST_EVERY_MS;
  }
}
