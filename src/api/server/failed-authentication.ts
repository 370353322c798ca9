/** Failed attempts from one address within a time window. */
export interface Failures {
  readonly count: number;
  readonly sinceMs: number;
}

export interface Limited {
  readonly retryAfterMs: number;
  /** The first attempt over the limit in this window. */
  readonly isFirst: boolean;
}

/** The number of wrong tokens in a window before the answer is 429. */
const FAILURES_MAX = 10;
const WINDOW_MS = 60_000;
/** The number of addresses in memory. The oldest is dropped first. */
const ADDRESSES_MAX = 4096;

/** Counts one more failure, and says whether the address is over the limit. */
export function countFailure(
  before: Failures | undefined,
  nowMs: number,
): { readonly failures: Failures; readonly limited: Limited | null } {
  const isOver = before === undefined || nowMs - before.sinceMs >= WINDOW_MS;
  const failures = isOver ? { count: 1, sinceMs: nowMs } : { ...before, count: before.count + 1 };
  if (failures.count <= FAILURES_MAX) return { failures, limited: null };
  const retryAfterMs = failures.sinceMs + WINDOW_MS - nowMs;
  return { failures, limited: { retryAfterMs, isFirst: failures.count === FAILURES_MAX + 1 } };
}

/**
 * Counts failures by address, in bounded memory. An IPv6 network of 64 bits counts as one address, because one host
 * usually has all of it.
 */
export class FailedAuthentication {
  readonly #failures = new Map<string, Failures>();

  /** Counts one more failure. Null: the address is not over the limit. */
  note(address: string, nowMs: number): Limited | null {
    const network = networkOf(address);
    const { failures, limited } = countFailure(this.#failures.get(network), nowMs);
    // Reinserted, because the map's order is the age of the windows.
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

/** An IPv4 address without the prefix `::ffff:`, which a socket for both protocols adds. */
export function plainAddress(address: string): string {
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
