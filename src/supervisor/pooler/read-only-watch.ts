/**
 * Detects when logins that were read-only by default, through a fence or a user's setting, have stopped being
 * so. Such a default leaves traces in PgBouncer, which reports the settings of a pool's first server
 * connection to each new client. From 1.26 on, PgBouncer also treats that default as each client's own
 * setting, and restores it for as long as the client is connected.
 */
import type { Login } from "../../cluster/pooler/renewal.ts";

/**
 * A period in which some logins were read-only by default. It started after `sinceMs`, and still lasted at
 * `seenAtMs`.
 */
export interface ReadOnlyWindow extends Login {
  readonly sinceMs: number;
  readonly seenAtMs: number;
}

export const ALL_LOGINS: Login = { role: "", database: "" };

export class ReadOnlyWatch {
  /** When the last check started. */
  #checkedAtMs = Number.NEGATIVE_INFINITY;
  readonly #windows = new Map<string, ReadOnlyWindow>();

  /**
   * The read-only periods that have ended, but whose read-only default still has to be cleared from
   * PgBouncer's pools and clients.
   */
  get endedWindows(): readonly ReadOnlyWindow[] {
    return [...this.#windows.values()].filter(({ seenAtMs }) => seenAtMs < this.#checkedAtMs);
  }

  /**
   * Records the logins that are read-only by default now.
   * @param checkedAtMs when the check started. It is omitted when the primary's member reports a fence, which
   * the member does because a short fence can fall between two checks.
   */
  record(readOnly: readonly Login[], nowMs: number, checkedAtMs = this.#checkedAtMs): void {
    for (const login of readOnly) {
      const key = `${login.role}\0${login.database}`;
      const sinceMs = this.#windows.get(key)?.sinceMs ?? this.#checkedAtMs;
      this.#windows.set(key, { ...login, sinceMs, seenAtMs: nowMs });
    }
    this.#checkedAtMs = checkedAtMs;
  }

  /**
   * Forgets the read-only periods whose default was cleared from PgBouncer. A period that has resumed in the
   * meantime stays recorded.
   */
  forget(cleanedWindows: readonly ReadOnlyWindow[]): void {
    for (const [key, window] of this.#windows) if (cleanedWindows.includes(window)) this.#windows.delete(key);
  }
}
