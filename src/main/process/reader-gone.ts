const POLL_INTERVAL_MS = 200;
const STANDARD_OUTPUT = 1;

/**
 * Returns a signal that is aborted once nobody reads standard output. A command that prints only occasionally
 * would otherwise notice that at its next line, which may never come.
 */
export function stdoutClosedSignal(): AbortSignal {
  const controller = new AbortController();
  const pollTimer = setInterval(async () => {
    // The C library is loaded late, so that other commands also work where the runtime has no compiler.
    const { hasNoReader } = await import("../../supervisor/process/libc.ts");
    if (!hasNoReader(STANDARD_OUTPUT)) return;
    clearInterval(pollTimer);
    controller.abort();
  }, POLL_INTERVAL_MS);
  // The timer must not keep the process running.
  pollTimer.unref();
  return controller.signal;
}
