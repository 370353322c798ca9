/**
 * Notices that logins were read-only by default, by a fence or by a user's setting, and are not any more. PgBouncer greets a pool's clients
 * with the settings of its first server connection. From 1.26 on it also takes that default for each client's wish, and restores it for ever.
 */
import type { Login } from "../../cluster/pooler/renewal.ts";

/** A time in which some logins were read-only. It began after `sinceMs`, and still lasted at `seenAtMs`. */
export interface ReadOnlyWindow extends Login {
  readonly sinceMs: number;
  readonly seenAtMs: number;
}

export const ALL_LOGINS: Login = { role: "", database: "" };

export class ReadOnlyWatch {
  /** When the last check began. */
  #checkedAtMs = Number.NEGATIVE_INFINITY;
  readonly #windows = new Map<string, ReadOnlyWindow>();

  /** The windows whose traces in PgBouncer are still to be removed. */
  get ended(): readonly ReadOnlyWindow[] {
    return [...this.#windows.values()].filter(({ seenAtMs }) => seenAtMs < this.#checkedAtMs);
  }

  /** @param checkedAtMs when the check began. Absent: the primary's member says so, since a short fence fits between two checks. */
  note(readOnly: readonly Login[], nowMs: number, checkedAtMs = this.#checkedAtMs): void {
    for (const login of readOnly) {
      const key = `${login.role}\0${login.database}`;
      const sinceMs = this.#windows.get(key)?.sinceMs ?? this.#checkedAtMs;
      this.#windows.set(key, { ...login, sinceMs, seenAtMs: nowMs });
    }
    this.#checkedAtMs = checkedAtMs;
  }

  /** A window that has opened again meanwhile stays noted. */
  forget(undone: readonly ReadOnlyWindow[]): void {
    for (const [key, window] of this.#windows) if (undone.includes(window)) this.#windows.delete(key);
  }
}
