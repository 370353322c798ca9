/**
 * Tracks a follower's contact with the Raft leader: how long the leader has been silent, and whether its
 * process has exited. Evidence of an exit starts an election without waiting for the election timeout.
 */
import type { MemberId } from "../../base/ids.ts";

export interface LeaderContactPorts {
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
  onLeaderExited(id: MemberId): void;
}

export class LeaderContact {
  readonly #ports: LeaderContactPorts;
  /**
   * When the leader's last message arrived. Null if none has arrived since the connection to the leader
   * broke.
   */
  #lastContactAtMs: number | null;

  constructor(ports: LeaderContactPorts) {
    this.#ports = ports;
    this.#lastContactAtMs = ports.nowMs();
  }

  /**
   * The time since the leader's last message. Infinite if the connection to the leader has broken since that
   * message.
   */
  get silenceMs(): number {
    return this.#ports.nowMs() - (this.#lastContactAtMs ?? Number.NEGATIVE_INFINITY);
  }

  recordContact(): void {
    this.#lastContactAtMs = this.#ports.nowMs();
  }

  /** Records that the connection to the leader has broken. */
  recordDisconnect(): void {
    this.#lastContactAtMs = null;
  }

  /**
   * Handles a closed connection or a failed connection attempt. If the member is the leader and its port
   * refuses connections, calls `onLeaderExited`.
   */
  async onConnectionFailed(id: MemberId, address: string): Promise<void> {
    const isLeaderDisconnected = () => this.#lastContactAtMs === null && id === this.#ports.leaderId();
    if (isLeaderDisconnected() && (await this.#ports.isRefusing(address)) && isLeaderDisconnected())
      this.#ports.onLeaderExited(id);
  }
}
