/** A refused request, a read of a secret, or a write whose entry was not committed. */
export interface RememberedAttempt {
  readonly id: number;
  readonly atMs: number;
  /** See `Caller.by`. Null: unknown. */
  readonly by: string | null;
  readonly byName: string | null;
  readonly address: string | null;
  readonly request: string;
  /** The keys in the request's body. */
  readonly named: readonly string[];
  /** The status of the answer. Null: there was none. */
  readonly status: number | null;
  /** The reason for the refusal. Null: it was not refused. */
  readonly code: string | null;
  /** Details that the client did not get. Null: none. */
  readonly why: string | null;
  /** It is a write that was carried out, for this reason of its author. */
  readonly change?: { readonly reason: string | null };
}

const ATTEMPTS_MAX = 1000;

/** The latest refusals since this member started. Its log has all of them. */
export class RememberedAttempts {
  readonly #attempts: RememberedAttempt[] = [];
  #lastId = 0;

  add(attempt: Omit<RememberedAttempt, "id">): RememberedAttempt {
    // Based on the time, so that ids still increase after a restart.
    this.#lastId = Math.max(this.#lastId + 1, Math.floor(attempt.atMs));
    const remembered = { ...attempt, id: this.#lastId };
    this.#attempts.push(remembered);
    if (this.#attempts.length > ATTEMPTS_MAX) this.#attempts.shift();
    return remembered;
  }

  /** Entries after `afterId`, oldest first. */
  after(afterId: number): readonly RememberedAttempt[] {
    return this.#attempts.filter(({ id }) => id > afterId);
  }
}
