import type { Log } from "../../base/log.ts";
import { isToRecover, ownDirectory } from "../../postgres/data-directory.ts";
import {
  type GuardPlaces,
  guardStampOf,
  isDataGuarded,
  isGuarded,
  writeGuard,
} from "../../postgres/takeover/start-guard.ts";

/** Keeps the guard in the data directory. A clone, a rewind and a restore replace its files, and so does a tool such as Ansible. */
export class GuardKeeper {
  readonly #places: GuardPlaces;
  readonly #log: Log;
  /** False on a host without a guard, where a look costs nothing. */
  #isWatched = false;
  #seen = "";
  #checked = "";
  #told = "";

  constructor(places: GuardPlaces, log: Log) {
    this.#places = places;
    this.#log = log;
  }

  /** Writes what is missing. */
  keep(): void {
    this.#attempt(() => {
      if (ownDirectory(this.#places.dataDirectory) === null) return;
      this.#isWatched ||= isGuarded(this.#places);
      if (this.#isWatched) writeGuard(this.#places);
    });
  }

  /** Writes it again if somebody has taken it away. PostgreSQL is not reloaded: that would put the rest of their file in force. */
  look(): void {
    if (!this.#isWatched) return;
    this.#attempt(() => {
      const { dataDirectory } = this.#places;
      const stamp = guardStampOf(this.#places);
      // Whoever still writes the file would lose the rest if it were replaced now.
      const isAtRest = stamp === this.#seen;
      this.#seen = stamp;
      if (!isAtRest || stamp === this.#checked) return;
      if (ownDirectory(dataDirectory) === null || isToRecover(dataDirectory)) return;
      if (!isDataGuarded(this.#places)) {
        writeGuard(this.#places);
        const why = "somebody has replaced postgresql.conf, or removed the file that it includes";
        this.#log.warn("supervisor.guard.rewritten", { dataDirectory, why });
      }
      this.#checked = stamp;
      this.#told = "";
    });
  }

  /** A full disk holds up no promotion for the guard. The next look tries again. */
  #attempt(work: () => void): void {
    try {
      work();
    } catch (error) {
      if (String(error) === this.#told) return;
      this.#told = String(error);
      this.#log.warn("supervisor.guard.not-written", { error: this.#told });
    }
  }
}
