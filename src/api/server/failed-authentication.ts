/** Limits the rate of failed authentication attempts for each client address. */

/** Failed attempts from one address within a time window. */
export interface Failures {
  readonly count: number;
  readonly sinceMs: number;
}

export interface RateLimited {
  readonly retryAfterMs: number;
  /** Whether this is the first attempt over the limit in the current window. */
  readonly isFirst: boolean;
}

/** The number of failures that are allowed in one window. Further failures are answered with 429. */
const FAILURES_MAX = 10;
const WINDOW_MS = 60_000;
/** The maximum number of addresses that are tracked. The address with the oldest window is dropped first. */
const ADDRESSES_MAX = 4096;

/** Counts one more failure. In the result, `limited` is null unless the address is over the limit. */
export function countFailure(
  before: Failures | undefined,
  nowMs: number,
): { readonly failures: Failures; readonly limited: RateLimited | null } {
  const isWindowExpired = before === undefined || nowMs - before.sinceMs >= WINDOW_MS;
  const failures = isWindowExpired ? { count: 1, sinceMs: nowMs } : { ...before, count: before.count + 1 };
  if (failures.count <= FAILURES_MAX) return { failures, limited: null };
  const retryAfterMs = failures.sinceMs + WINDOW_MS - nowMs;
  return { failures, limited: { retryAfterMs, isFirst: failures.count === FAILURES_MAX + 1 } };
}

/**
 * Counts failures by address, in bounded memory. An IPv6 /64 network is treated as one address, because one
 * host usually owns the whole network.
 */
export class AuthFailureLimiter {
  readonly #failures = new Map<string, Failures>();

  /** Counts one more failure. Returns null if the address is not over the limit. */
  record(address: string, nowMs: number): RateLimited | null {
    const network = networkOf(address);
    const { failures, limited } = countFailure(this.#failures.get(network), nowMs);
    // An address that starts a new window is reinserted, so that the map stays ordered by the age of the
    // windows.
    if (failures.count === 1) this.#failures.delete(network);
    this.#failures.set(network, failures);
    if (this.#failures.size > ADDRESSES_MAX) {
      const [oldest] = this.#failures.keys();
      if (oldest !== undefined) this.#failures.delete(oldest);
    }
    return limited;
  }

  get size(): number {
    return this.#failures.size;
  }
}

/** Removes the prefix `::ffff:`, which a dual-stack socket adds to an IPv4 address. */
export function withoutIpv4MappedPrefix(address: string): string {
  return /^::ffff:(\d+\.\d+\.\d+\.\d+)$/i.exec(address)?.[1] ?? address;
}

function networkOf(address: string): string {
  if (!address.includes(":")) return address;
  const [head = "", tail] = address.split("%")[0]?.split("::") ?? [];
  const first = head === "" ? [] : head.split(":");
  const last = tail === undefined || tail === "" ? [] : tail.split(":");
  const zeros =
    tail === undefined ? [] : Array<string>(Math.max(0, 8 - first.length - last.length)).fill("0");
  return [...first, ...zeros, ...last].slice(0, 4).join(":").toLowerCase();
}
