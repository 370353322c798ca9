/**
 * Tracks a follower's contact with the Raft leader: how long the leader has been silent, and whether its
 * process has exited. Evidence of an exit starts an election without waiting for the election timeout.
 */
import type { MemberId } from "../../base/ids.ts";

export interface ContactPorts {
  nowMs(): number;
  leaderId(): MemberId | null;
  /**
   * Checks whether the host at this address actively refuses connections, which shows that nothing listens
   * there. Never rejects.
   */
  isRefusing(address: string): Promise<boolean>;
  /**
   * Called when the leader's process has evidently exited: its connection has closed, its port refuses
   * connections, and no message from it has arrived in between.
   */
  onGone(id: MemberId): void;
}

export class LeaderContact {
  readonly #ports: ContactPorts;
  /**
   * When the leader's last message arrived. Null if none has arrived since the connection to the leader
   * broke.
   */
  #heardAtMs: number | null;

  constructor(ports: ContactPorts) {
    this.#ports = ports;
    this.#heardAtMs = ports.nowMs();
  }

  /**
   * The time since the leader's last message. Infinite if the connection to the leader has broken since that
   * message.
   */
  get quietMs(): number {
    return this.#ports.nowMs() - (this.#heardAtMs ?? Number.NEGATIVE_INFINITY);
  }

  heard(): void {
    this.#heardAtMs = this.#ports.nowMs();
  }

  /** Records that the connection to the leader has broken. */
  broke(): void {
    this.#heardAtMs = null;
  }

  /**
   * Handles a closed connection or a failed connection attempt. If the member is the leader and its port
   * refuses connections, calls `onGone`.
   */
  async missed(id: MemberId, address: string): Promise<void> {
    const isMissed = () => this.#heardAtMs === null && id === this.#ports.leaderId();
    if (isMissed() && (await this.#ports.isRefusing(address)) && isMissed()) this.#ports.onGone(id);
  }
}
