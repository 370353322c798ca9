import type { Clock } from "../../base/clock.ts";
import type { Member } from "../../cluster/member.ts";

export interface PortWatchOptions {
  readonly clock: Clock;
  /** Whether a host says that nothing listens at this address. Never rejects. */
  readonly isRefusing: (address: string) => Promise<boolean>;
}

const AGAIN_MS = 100;

/** Searches for proof that a member is gone: its own port refuses connections, and so does its PostgreSQL's, unless it is a witness. */
export class PortWatch {
  readonly #options: PortWatchOptions;
  #askedAtMs = Number.NEGATIVE_INFINITY;
  #isAsking = false;
  #refused: { readonly of: Member["id"]; readonly atMs: number } | null = null;

  constructor(options: PortWatchOptions) {
    this.#options = options;
  }

  /** When both ports of this member were last asked, if they refused. Null: they did not, or were not asked. */
  refusedAtMs(id: Member["id"] | undefined): number | null {
    return this.#refused !== null && this.#refused.of === id ? this.#refused.atMs : null;
  }

  /** Asks again if that is due, beside the caller's loop. */
  ask({ id, kind, peerAddress, postgresAddress }: Member, onRefused: () => void): void {
    const { clock, isRefusing } = this.#options;
    const atMs = clock.nowMs();
    const isPortUnknown = kind === "data" && postgresAddress === null;
    if (this.#isAsking || isPortUnknown || atMs - this.#askedAtMs < AGAIN_MS) return;
    [this.#isAsking, this.#askedAtMs] = [true, atMs];
    const addresses = postgresAddress === null ? [peerAddress] : [peerAddress, postgresAddress];
    void Promise.all(addresses.map(isRefusing)).then((refusals) => {
      this.#isAsking = false;
      this.#refused = refusals.every(Boolean) ? { of: id, atMs } : null;
      if (this.#refused !== null) onRefused();
    });
  }
}
