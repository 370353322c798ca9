import type { Clock } from "../../base/clock.ts";
import type { Member } from "../../cluster/member.ts";

export interface PortWatchOptions {
  readonly clock: Clock;
  /** Whether a host says that nothing listens at this address. Never rejects. */
  readonly isRefusing: (address: string) => Promise<boolean>;
}

const AGAIN_MS = 100;

/** The leader's search for proof that a primary is gone: the ports of its member and of its PostgreSQL both refuse connections. */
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

  /** Asks again if that is due, beside the leader's loop. */
  ask({ id, peerAddress, postgresAddress }: Member, onRefused: () => void): void {
    const { clock, isRefusing } = this.#options;
    const atMs = clock.nowMs();
    if (this.#isAsking || postgresAddress === null || atMs - this.#askedAtMs < AGAIN_MS) return;
    [this.#isAsking, this.#askedAtMs] = [true, atMs];
    void Promise.all([peerAddress, postgresAddress].map(isRefusing)).then((refusals) => {
      this.#isAsking = false;
      this.#refused = refusals.every(Boolean) ? { of: id, atMs } : null;
      if (this.#refused !== null) onRefused();
    });
  }
}
