/**
 * Notices that the primary was read-only by default, as one that is cut off is, and is not any more. PgBouncer greets a pool's clients with
 * the settings of its first server connection. From 1.26 on it also takes that default for each client's wish, and restores it for ever.
 */

/** PgBouncer tells times in whole seconds. */
const MARGIN_MS = 1_000;

export class FenceWatch {
  /** When the last check began that found writes allowed, with no fence before it that is still to be undone. */
  #clearAtMs = Number.NEGATIVE_INFINITY;
  /** Null: there is nothing to undo. */
  #fencedAtMs: number | null = null;
  #isOver = false;

  /** A fence has ended, and is still to be undone. */
  get isOver(): boolean {
    return this.#isOver;
  }

  /** By a check, or by the word of the primary's member: a short fence fits between two checks. */
  noteFenced(nowMs: number): void {
    [this.#fencedAtMs, this.#isOver] = [nowMs, false];
  }

  noteClear(beganAtMs: number): void {
    if (this.#fencedAtMs === null) this.#clearAtMs = beganAtMs;
    else this.#isOver = beganAtMs > this.#fencedAtMs;
  }

  /** Clients that have sent nothing for longer have not met the fence. */
  metWithinMs(nowMs: number): number {
    return nowMs - this.#clearAtMs + MARGIN_MS;
  }

  /** A fence that has begun meanwhile stays noted. */
  noteUndone(): void {
    if (this.#isOver) [this.#fencedAtMs, this.#isOver] = [null, false];
  }
}
