/**
 * Tracks which connection to the supervisor belongs to the current member process, so that late requests of
 * an earlier process can be refused.
 *
 * 1. A member process sends a request, which waits in a socket buffer while a process is frozen or killed.
 * 2. A new member process connects, and reads the supervisor's state.
 * 3. The supervisor reads the old request. If it carried out that request, it would undo something that the
 *    new process relies on.
 */
export class MemberLines {
  #accepted = 0;
  #newest = 0;
  #isNewestOpen = false;

  /** Registers a new connection. @returns the connection's sequence number. */
  open(): number {
    this.#accepted += 1;
    return this.#accepted;
  }

  /**
   * Records that a connection belongs to a member. This implies that the member process of every earlier
   * connection has exited.
   */
  claim(line: number): void {
    this.#isNewestOpen ||= line >= this.#newest;
    this.#newest = Math.max(this.#newest, line);
  }

  close(line: number): void {
    if (line === this.#newest) this.#isNewestOpen = false;
  }

  /** Whether a member is connected. That member may still be unresponsive. */
  get hasMember(): boolean {
    return this.#isNewestOpen;
  }

  /**
   * Returns false if a member process has claimed a newer connection. A connection that is newer than the
   * current member's is accepted, and may belong to any client.
   */
  isCurrentMember(line: number): boolean {
    return line >= this.#newest;
  }
}
