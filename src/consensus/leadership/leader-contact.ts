/** A follower's contact with its leader: since when it is quiet, and whether its process has ended. */
import type { MemberId } from "../../base/ids.ts";

export interface ContactPorts {
  nowMs(): number;
  leaderId(): MemberId | null;
  /** Whether a host says that nothing listens at this address. Never rejects. */
  isRefusing(address: string): Promise<boolean>;
  /** The leader's connection has closed, its port refuses, and it was not heard in between. */
  onGone(id: MemberId): void;
}

export class LeaderContact {
  readonly #ports: ContactPorts;
  /** Null: not since its connection broke. */
  #heardAtMs: number | null;

  constructor(ports: ContactPorts) {
    this.#ports = ports;
    this.#heardAtMs = ports.nowMs();
  }

  /** Infinite if the connection broke since. */
  get quietMs(): number {
    return this.#ports.nowMs() - (this.#heardAtMs ?? Number.NEGATIVE_INFINITY);
  }

  heard(): void {
    this.#heardAtMs = this.#ports.nowMs();
  }

  /** The connection to the leader broke. */
  broke(): void {
    this.#heardAtMs = null;
  }

  /** A connection to a member has closed, or a new one has failed. */
  async missed(id: MemberId, address: string): Promise<void> {
    const isMissed = () => this.#heardAtMs === null && id === this.#ports.leaderId();
    if (isMissed() && (await this.#ports.isRefusing(address)) && isMissed()) this.#ports.onGone(id);
  }
}
