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

const CPU_MEASUREMENT_MS = 7_000;
/**
 * The length of a second, short measurement just before memory is released. It catches work that has only
 * just started, which may be a failover.
 */
const FINAL_IDLE_CHECK_MS = 300;
/**
 * These three thresholds are fractions of one core. From `LOAD_CPU_FRACTION` on, the thread compiles eagerly.
 * From `BURST_CPU_FRACTION` on, a release of memory becomes due. Below `IDLE_CPU_FRACTION`, the process is
 * idle.
 */
const LOAD_CPU_FRACTION = 0.15;
const BURST_CPU_FRACTION = 0.07;
const IDLE_CPU_FRACTION = 0.03;
/**
 * The time after which a release of memory is due even without a burst. An idle process also compiles code
 * once that code has run often enough.
 */
const RELEASE_INTERVAL_MS = 3_600_000;

/** The runtime's functions with which a thread measures the load of its process, and releases memory. */
export interface Runtime {
  /** Returns the processor time that all threads have used so far. */
  cpuTimeMs(): number;
  compileEagerly(isEager: boolean): void;
  releaseMemory(): void;
}

const RUNTIME: Runtime = {
  cpuTimeMs() {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1_000;
  },
  compileEagerly,
  releaseMemory: () => Bun.shrink(),
};

/**
 * Releases memory whenever that is due and the process is idle, for as long as the thread runs. From the
 * first measurement of load until the next release, the thread compiles eagerly.
 */
export async function releaseMemoryWhenIdle(clock: Clock, runtime = RUNTIME): Promise<never> {
  const measureCpuFraction = async (durationMs: number) => {
    const before = runtime.cpuTimeMs();
    await clock.sleep(durationMs);
    return (runtime.cpuTimeMs() - before) / durationMs;
  };
  let dueAtMs = clock.nowMs();
  for (;;) {
    const cpuFraction = await measureCpuFraction(CPU_MEASUREMENT_MS);
    if (cpuFraction >= LOAD_CPU_FRACTION) runtime.compileEagerly(true);
    if (cpuFraction >= BURST_CPU_FRACTION) dueAtMs = clock.nowMs();
    if (cpuFraction >= IDLE_CPU_FRACTION || clock.nowMs() < dueAtMs) continue;
    if ((await measureCpuFraction(FINAL_IDLE_CHECK_MS)) >= IDLE_CPU_FRACTION) continue;
    runtime.compileEagerly(false);
    runtime.releaseMemory();
    dueAtMs = clock.nowMs() + RELEASE_INTERVAL_MS;
  }
}
