/**
 * Settings of the runtime for processes that run as long as their host, and mostly wait. The runtime reads them from the environment, and
 * only at its start. So the process replaces itself once, and keeps its id.
 */
import { accessSync, constants } from "node:fs";
import { IO_THREADS } from "../../disk/io-threads.ts";

/** Code is compiled after 3,000 calls, not 30: a start and a host at rest gain nothing by compiling. */
const JIT_RELUCTANCE = 100;

const SETTINGS: Readonly<Record<string, string>> = {
  // By default the allocator searches a waiting thread's pages for holes ten times a second, which takes a third of the processor time.
  MIMALLOC_PURGE_HOLES_MIN_INTERVAL: "10000",
  // It would keep 4 MB of free buffers for 256 of those searches.
  MIMALLOC_PURGE_HOLES_LARGE_FLOOR: "0",
  BUN_JSC_startupJITDeferralScale: String(JIT_RELUCTANCE),
  // The last of the three compilers makes no request quicker.
  BUN_JSC_useFTLJIT: "0",
  // The runtime collects each heap every second, however little there is to collect. A heap that grows is collected without this timer.
  BUN_GC_TIMER_INTERVAL: "10000",
  // No heap would be collected before it has 8 MB, and three of our four hold less than half of that.
  BUN_JSC_largeHeapSize: String(2 * 1024 * 1024),
  // Its own full collections would follow each scrape of the metrics. `give-back.ts` takes their place.
  BUN_IDLE_GC_SECONDS: "0",
  // Helper threads that mark, and that prepare empty blocks, cost more than they save in heaps this small.
  BUN_JSC_numberOfGCMarkers: "1",
  BUN_JSC_useWarmUpMarkedBlocks: "0",
  // A name would keep its address for 30 s, also one that refuses. A pod comes back with another within seconds.
  BUN_CONFIG_DNS_TIME_TO_LIVE_SECONDS: "1",
  ...IO_THREADS,
};

/** Call it before anything is opened. A variable that is set already keeps its value. No program that is started later inherits ours. */
export function applyRuntimeSettings(): void {
  const { env, execPath, argv0, argv } = process;
  if (!Bun.isStandaloneExecutable) return;
  if (Object.keys(SETTINGS).some((name) => env[name] === undefined) && mayRun(execPath))
    process.execve?.(execPath, [argv0, ...argv.slice(2)], { ...SETTINGS, ...env });
  hideRuntimeSettings();
}

/** Keeps them from the programs that this thread starts. Each thread has its own copy of the environment that the process began with. */
export function hideRuntimeSettings(): void {
  for (const [name, value] of Object.entries(SETTINGS))
    if (process.env[name] === value) delete process.env[name];
}

/** Whether this thread compiles as soon as the runtime would by default. */
export function compileEagerly(isEager: boolean): void {
  Bun.unsafe.setJITPolicy(isEager ? 1 : JIT_RELUCTANCE);
}

function mayRun(program: string): boolean {
  try {
    accessSync(program, constants.X_OK);
    return true;
  } catch {
    // It was started from within a directory that this user cannot reach, and works without the settings.
    return false;
  }
}
