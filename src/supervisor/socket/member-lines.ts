/**
 * Which connection speaks for the member. A request of an earlier member process can wait in a buffer while a process is frozen or
 * killed. If it were carried out after the next process has read the state, it would undo what that one relies on.
 */
export class MemberLines {
  #accepted = 0;
  #newest = 0;
  #isNewestOpen = false;

  /** A new connection. @returns its number in order. */
  open(): number {
    this.#accepted += 1;
    return this.#accepted;
  }

  /** This connection belongs to a member, so the member process of an earlier one is gone. */
  claim(line: number): void {
    this.#isNewestOpen ||= line >= this.#newest;
    this.#newest = Math.max(this.#newest, line);
  }

  close(line: number): void {
    if (line === this.#newest) this.#isNewestOpen = false;
  }

  /** A member is connected. It may hang. */
  get hasMember(): boolean {
    return this.#isNewestOpen;
  }

  /** False: a newer member process has spoken since. A connection that is newer still may belong to anybody. */
  isCurrentMember(line: number): boolean {
    return line >= this.#newest;
  }
}
