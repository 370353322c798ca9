import type { Clock } from "../../base/clock.ts";
import type { Member } from "../../cluster/member.ts";

export interface PortWatchOptions {
  readonly clock: Clock;
  /**
   * Returns true if the host refuses a connection to this address, which shows that nothing listens there. It
   * never rejects.
   */
  readonly isRefusing: (address: string) => Promise<boolean>;
}

const PROBE_INTERVAL_MS = 100;

/**
 * Probes a member's ports to confirm that the member is down. The failure is confirmed if the member's own
 * port refuses connections, and so does the port of its PostgreSQL unless it is a witness.
 */
export class PortWatch {
  readonly #options: PortWatchOptions;
  #probedAtMs = Number.NEGATIVE_INFINITY;
  #isProbing = false;
  #lastRefusal: { readonly of: Member["id"]; readonly atMs: number } | null = null;

  constructor(options: PortWatchOptions) {
    this.#options = options;
  }

  /**
   * Returns the time of the last probe, if it was for this member and all its ports refused the connection.
   * Returns null otherwise.
   */
  refusedAtMs(id: Member["id"] | undefined): number | null {
    return this.#lastRefusal !== null && this.#lastRefusal.of === id ? this.#lastRefusal.atMs : null;
  }

  /** Starts another probe of the member's ports in the background, if one is due. */
  probe({ id, kind, peerAddress, postgresAddress }: Member, onRefused: () => void): void {
    const { clock, isRefusing } = this.#options;
    const atMs = clock.nowMs();
    const isPortUnknown = kind === "data" && postgresAddress === null;
    if (this.#isProbing || isPortUnknown || atMs - this.#probedAtMs < PROBE_INTERVAL_MS) return;
    [this.#isProbing, this.#probedAtMs] = [true, atMs];
    const addresses = postgresAddress === null ? [peerAddress] : [peerAddress, postgresAddress];
    void Promise.all(addresses.map(isRefusing)).then((refusals) => {
      this.#isProbing = false;
      this.#lastRefusal = refusals.every(Boolean) ? { of: id, atMs } : null;
      if (this.#lastRefusal !== null) onRefused();
    });
  }
}
