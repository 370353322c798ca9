import { hasNoReader } from "../../supervisor/process/libc.ts";

const LOOK_EVERY_MS = 200;
const STANDARD_OUTPUT = 1;

/**
 * Returns a signal that is aborted once nobody reads standard output. A command that prints only occasionally
 * would otherwise notice that at its next line, which may never come.
 */
export function readerGone(): AbortSignal {
  const gone = new AbortController();
  const looking = setInterval(() => {
    if (!hasNoReader(STANDARD_OUTPUT)) return;
    clearInterval(looking);
    gone.abort();
  }, LOOK_EVERY_MS);
  // The timer must not keep the process running.
  looking.unref();
  return gone.signal;
}
