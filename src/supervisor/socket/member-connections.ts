/**
 * Tracks which connection to the supervisor belongs to the current member process, so that late requests of
 * an earlier process can be refused.
 *
 * 1. A member process sends a request, which waits in a socket buffer while a process is frozen or killed.
 * 2. A new member process connects, and reads the supervisor's state.
 * 3. The supervisor reads the old request. If it carried out that request, it would undo something that the
 *    new process relies on.
 */
export class MemberConnections {
  #acceptedCount = 0;
  #memberConnection = 0;
  #isMemberConnected = false;

  /** Registers a new connection. @returns the connection's sequence number. */
  open(): number {
    this.#acceptedCount += 1;
    return this.#acceptedCount;
  }

  /**
   * Records that a connection belongs to a member. This implies that the member process of every earlier
   * connection has exited.
   */
  claim(connection: number): void {
    this.#isMemberConnected ||= connection >= this.#memberConnection;
    this.#memberConnection = Math.max(this.#memberConnection, connection);
  }

  close(connection: number): void {
    if (connection === this.#memberConnection) this.#isMemberConnected = false;
  }

  /** Whether a member is connected. That member may still be unresponsive. */
  get hasMember(): boolean {
    return this.#isMemberConnected;
  }

  /**
   * Returns false if a member process has claimed a newer connection. A connection that is newer than the
   * current member's is accepted, and may belong to any client.
   */
  isCurrentMember(connection: number): boolean {
    return connection >= this.#memberConnection;
  }
}
