/**
 * Settings of the runtime for processes that run as long as their host, and mostly wait. The runtime reads them from the environment, and
 * only at its start. So the process replaces itself once, and keeps its id.
 */
import { accessSync, constants } from "node:fs";
import { IO_THREADS } from "../../disk/io-threads.ts";

const SETTINGS: Readonly<Record<string, string>> = {
  // By default the allocator searches a waiting thread's pages for holes ten times a second, which takes a third of the processor time.
  MIMALLOC_PURGE_HOLES_MIN_INTERVAL: "10000",
  ...IO_THREADS,
};

/** Call it before anything is opened. A variable that is set already keeps its value. No program that is started later inherits ours. */
export function applyRuntimeSettings(): void {
  const { env, execPath, argv0, argv } = process;
  if (!Bun.isStandaloneExecutable) return;
  if (Object.keys(SETTINGS).some((name) => env[name] === undefined) && mayRun(execPath))
    process.execve?.(execPath, [argv0, ...argv.slice(2)], { ...SETTINGS, ...env });
  for (const [name, value] of Object.entries(SETTINGS)) if (env[name] === value) delete env[name];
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
