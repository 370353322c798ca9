import { hasNoReader } from "../../supervisor/process/libc.ts";

const LOOK_EVERY_MS = 200;
const STANDARD_OUTPUT = 1;

/**
 * Aborted once nobody reads standard output. What prints only now and then would otherwise find out by its next line, which
 * may never come.
 */
export function readerGone(): AbortSignal {
  const gone = new AbortController();
  const looking = setInterval(() => {
    if (!hasNoReader(STANDARD_OUTPUT)) return;
    clearInterval(looking);
    gone.abort();
  }, LOOK_EVERY_MS);
  // It keeps nothing running.
  looking.unref();
  return gone.signal;
}
