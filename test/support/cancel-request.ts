/** A query timeout as pgJDBC and lib/pq have it: the client sends a cancel request, and believes the answer that follows. */
import { connect } from "node:net";

const CANCEL_REQUEST_CODE = 80_877_102;
const DELIVERY_MS_MAX = 3_000;

interface Server {
  readonly host: string;
  readonly port: number;
}

interface SessionKey {
  readonly pid: number;
  readonly secret: number;
}

export function sendCancelRequest({ host, port }: Server, { pid, secret }: SessionKey): void {
  const request = Buffer.alloc(16);
  for (const [index, word] of [16, CANCEL_REQUEST_CODE, pid, secret].entries())
    request.writeUInt32BE(word >>> 0, 4 * index);
  const socket = connect({ host, port, signal: AbortSignal.timeout(DELIVERY_MS_MAX) });
  // A request that does not arrive leaves the query waiting, as it does with any driver.
  socket.on("error", () => socket.destroy());
  socket.end(request);
}

/**
 * Cancels a query of postgres.js that has no answer after `timeoutMs`. The driver's own `cancel()` is not used, because it
 * ends this process with an unhandled rejection if the host is down.
 */
export async function cancelAfter<T>(query: Promise<T>, server: Server, timeoutMs: number): Promise<T> {
  const timer = setTimeout(() => {
    // The driver keeps the session's key in a query once it has sent that query.
    const { state } = query as { readonly state?: SessionKey | null };
    if (state) sendCancelRequest(server, state);
  }, timeoutMs);
  try {
    return await query;
  } finally {
    clearTimeout(timer);
  }
}
