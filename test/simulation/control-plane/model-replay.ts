/** How a model of PostgreSQL replays its WAL: counted in records, at a pace of its own. */

export class ModelReplay {
  /** So much is replayed, and can be read. */
  at = 0;
  /** So much WAL stood there when the server started: before all of that is replayed it receives nothing. */
  #ownEnd = 0;
  /** Its data files may hold anything before this: it takes no connections until it is replayed. */
  #opensAt = 0;
  /** How much it gets done at a turn. */
  #pace = 1;

  get isReplayingOwnWal(): boolean {
    return this.at < this.#ownEnd;
  }

  get opensAt(): number {
    return this.#opensAt;
  }

  get isOpen(): boolean {
    return this.at >= this.#opensAt;
  }

  /** A server starts with WAL up to `localWalEnd`, and replays again what came after its last restartpoint. */
  begin(ownEnd: number, again: number, pace: number): void {
    this.at = Math.max(0, Math.min(this.at, ownEnd) - again);
    this.#ownEnd = ownEnd;
    this.#opensAt = Math.min(this.#opensAt, ownEnd);
    this.#pace = pace;
  }

  /** Its data files hold everything up to there: as those of a primary, or a copy. */
  reach(end: number): void {
    this.at = end;
    this.#ownEnd = end;
    this.#opensAt = end;
  }

  /** Its data files were taken back to there. */
  retreat(end: number): void {
    this.reach(Math.min(this.at, end));
  }

  /** One turn: as far as there is WAL, `end`. */
  run(end: number): void {
    this.at = Math.max(this.at, Math.min(this.at + this.#pace, end));
  }
}
