/**
 * Holds in memory the entries of the audit trail that are not in the Raft log, and that only this member
 * knows.
 */

/** A refused request, a read of a secret, or a write whose audit entry could not be committed. */
export interface LocalAuditEntry {
  readonly id: number;
  readonly atMs: number;
  /** The caller, as in `Caller.by`. Null if the caller is unknown. */
  readonly by: string | null;
  readonly byName: string | null;
  readonly address: string | null;
  readonly request: string;
  /** The keys in the body of a refused request, without their values. */
  readonly named: readonly string[];
  /** The HTTP status of the answer. Null if the entry has no such status, as for a rejected TLS handshake. */
  readonly status: number | null;
  /** The code of the refusal. Null if the request was not refused. */
  readonly code: string | null;
  /** Details that the client did not receive. Null if there are none. */
  readonly why: string | null;
  /** Present for a write that was carried out. `reason` is the reason that its author gave. */
  readonly change?: { readonly reason: string | null };
}

const LOCAL_ENTRIES_MAX = 1000;

/**
 * The latest audit entries that only this member knows, such as refused requests, since this member started.
 * The member's log has all of them.
 */
export class LocalAuditEntries {
  readonly #entries: LocalAuditEntry[] = [];
  #lastId = 0;

  add(attempt: Omit<LocalAuditEntry, "id">): LocalAuditEntry {
    // The id is based on the time, so that ids still increase after a restart.
    this.#lastId = Math.max(this.#lastId + 1, Math.floor(attempt.atMs));
    const remembered = { ...attempt, id: this.#lastId };
    this.#entries.push(remembered);
    if (this.#entries.length > LOCAL_ENTRIES_MAX) this.#entries.shift();
    return remembered;
  }

  /** Returns the entries after `afterId`, oldest first. */
  after(afterId: number): readonly LocalAuditEntry[] {
    return this.#entries.filter(({ id }) => id > afterId);
  }
}
