/**
 * Settings of the Bun runtime. The runtime reads these settings from the environment, and only when it starts.
 * So the process executes itself again once with the variables set (`execve`), which keeps its process id.
 */
import { constants, readFileSync } from "node:fs";
import { IO_THREAD_POOL_ENV } from "../../disk/io-threads.ts";
import { mayAccess } from "../../disk/may-access.ts";
import { MEMBER_RUNTIME_SIZES_ENV, RUNTIME_SIZES_ENV } from "../../system/runtime-sizes.ts";

/**
 * The factor by which JIT compilation is deferred: code is compiled after 3,000 calls instead of 30. A
 * starting process and an idle host gain nothing by compiling.
 */
const JIT_DEFERRAL_FACTOR = 100;

/** The settings for processes that run as long as their host, and are mostly idle. */
const SETTINGS: Readonly<Record<string, string>> = {
  // By default the allocator searches an idle thread's pages for holes ten times a second, which takes a
  // third of the processor time.
  MIMALLOC_PURGE_HOLES_MIN_INTERVAL: "10000",
  // By default the allocator would retain 4 MB of free buffers for 256 of its searches for holes.
  MIMALLOC_PURGE_HOLES_LARGE_FLOOR: "0",
  BUN_JSC_startupJITDeferralScale: String(JIT_DEFERRAL_FACTOR),
  // FTL, the last of the runtime's three compilers, makes no request faster.
  BUN_JSC_useFTLJIT: "0",
  // By default the runtime collects each heap every second, however little garbage there is. A growing heap
  // is also collected without this timer.
  BUN_GC_TIMER_INTERVAL: "10000",
  // By default no heap would be collected before it reaches 8 MB, and three of our four heaps hold less than
  // half of that.
  BUN_JSC_largeHeapSize: String(2 * 1024 * 1024),
  // By default the runtime would run a full collection after each scrape of the metrics. `release-memory.ts`
  // releases memory instead.
  BUN_IDLE_GC_SECONDS: "0",
  // In heaps this small, the collector's extra threads for marking and for preparing empty blocks cost more
  // than they save.
  BUN_JSC_numberOfGCMarkers: "1",
  BUN_JSC_useWarmUpMarkedBlocks: "0",
  // By default a host name's address would be cached for 30 s, even an address that refuses connections. A
  // pod comes back with a new address within seconds.
  BUN_CONFIG_DNS_TIME_TO_LIVE_SECONDS: "1",
  ...IO_THREAD_POOL_ENV,
};

/** Matches the path of an inherited file descriptor, as a shell passes it for `<(command)`. */
const DESCRIPTOR_PATH = /\/(dev|proc\/self)\/fd\//;

/**
 * Applies the settings of a member or a supervisor. It must be called before anything is opened. Programs that
 * are started later do not inherit the variables that this function adds.
 */
export function applyRuntimeSettings(isMember: boolean): void {
  const sizes = isMember ? MEMBER_RUNTIME_SIZES_ENV : RUNTIME_SIZES_ENV;
  const isLimited = isMappedMemoryLimited();
  // The runtime aborts without room for shapes. So where room is free, the sizes of a unit or an image are dropped.
  if (!isLimited)
    for (const [name, value] of [RUNTIME_SIZES_ENV, MEMBER_RUNTIME_SIZES_ENV].flatMap(Object.entries))
      if (process.env[name] === value) delete process.env[name];
  executeAgainWith({ ...SETTINGS, ...(isLimited && sizes) });
  hideRuntimeSettings();
}

/**
 * Limits the runtime's sizes for a command, but only where they count, because a second start takes time. A
 * command that is given a file descriptor keeps the default sizes, because the runtime's `execve` closes it.
 */
export function limitRuntimeSizes(): void {
  const words = [...process.argv, ...Object.values(process.env)];
  if (isMappedMemoryLimited() && !words.some((word = "") => DESCRIPTOR_PATH.test(word)))
    executeAgainWith(MEMBER_RUNTIME_SIZES_ENV);
}

/** Checks whether memory that is mapped but unused counts against a limit: the host's, or one of `ulimit`. */
function isMappedMemoryLimited(): boolean {
  try {
    return (
      readFileSync("/proc/sys/vm/overcommit_memory", "utf8").trim() === "2" ||
      /^Max (data size|address space) +\d/m.test(readFileSync("/proc/self/limits", "utf8"))
    );
  } catch {
    // A sandbox can hide these files (`ProcSubset=pid`). The smaller sizes work on every host.
    return true;
  }
}

/** Executes this process again, unless all variables are set. A variable that is set keeps its value. */
function executeAgainWith(settings: Readonly<Record<string, string>>): void {
  const { env, execPath, argv0, argv } = process;
  const isComplete = Object.keys(settings).every((name) => env[name] !== undefined);
  // If the executable was started from within a directory that this user cannot reach, the process runs
  // without the settings.
  if (Bun.isStandaloneExecutable && !isComplete && mayAccess(execPath, constants.X_OK))
    process.execve?.(execPath, [argv0, ...argv.slice(2)], { ...settings, ...env });
}

/**
 * Removes the settings from the environment, so that programs started by this thread do not inherit them.
 * Each thread has its own copy of the environment with which the process started.
 */
export function hideRuntimeSettings(): void {
  for (const [name, value] of Object.entries(SETTINGS))
    if (process.env[name] === value) delete process.env[name];
  // The programs that need the sizes get their own, which are smaller than a member's.
  for (const name of Object.keys(RUNTIME_SIZES_ENV)) delete process.env[name];
}

/**
 * Sets whether this thread compiles code as early as the runtime would by default, or only after the deferral
 * of `JIT_DEFERRAL_FACTOR`.
 */
export function compileEagerly(isEager: boolean): void {
  Bun.unsafe.setJITPolicy(isEager ? 1 : JIT_DEFERRAL_FACTOR);
}
