/**
 * Gives back what a start or a burst of work has left in a thread's heap: garbage, and the code that ran. The runtime reads that code from the
 * executable again when it is needed.
 *
 * This stops the member's main thread for some tens of milliseconds and a worker for about ten, so it waits until the whole process is quiet.
 * The supervisor's front, which keeps the time of a lease, is small and does without it.
 */
import type { Clock } from "../../base/clock.ts";
import { compileEagerly } from "./runtime-settings.ts";

const LOOK_EVERY_MS = 7_000;
/** A second, short look, for work that has only just begun: a failover, perhaps. */
const LAST_LOOK_MS = 300;
/** Shares of a core. */
const LOAD_SHARE = 0.15;
const BURST_SHARE = 0.07;
const QUIET_SHARE = 0.03;
/** At rest, too, code is compiled once it has run often enough. */
const AT_LEAST_EVERY_MS = 3_600_000;

/** What a thread knows of its process, and how it gives back. */
export interface Runtime {
  /** The processor time of all threads so far. */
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

/** Runs as long as its thread. From the first sign of load until it has given back, the thread compiles eagerly. */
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
