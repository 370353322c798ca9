import type { Log } from "../../base/log.ts";
import type { OpenWay } from "../../cluster/adopt/former-starts.ts";
import {
  dropStartOptions,
  guardStampOf,
  isDataGuarded,
  isGuarded,
  writeGuard,
} from "../../postgres/adopt/start-guard.ts";
import { isToRecover, ownDirectory } from "../../postgres/data-directory.ts";
import type { StatePaths } from "../state-directory.ts";
import { debiansReach, debiansStamp, keepFromDebian } from "./debians-reach.ts";

/** Debian's files are looked at in one of so many looks, and in each at rest, where looks are rare. */
const LOOKS_PER_DEBIAN = 20;

/** Keeps the guard in the data directory. A clone, a rewind and a restore replace its files, and so does a tool such as Ansible. */
export class GuardKeeper {
  readonly #places: StatePaths;
  readonly #log: Log;
  readonly #onEdit: () => void;
  /** False until this host has had the cluster's data. */
  #isWatched = false;
  #isTakenOver = false;
  #isLooking = false;
  #isDropping = false;
  #seen = "";
  #checked = "";
  #told = "";
  #looks = 0;
  #debiansStamp = "";
  #debiansReach: OpenWay | undefined;

  /** @param onEdit `postgresql.conf` is seen for the first time, or has been written. */
  constructor(places: StatePaths, log: Log, onEdit: () => void = () => undefined) {
    this.#onEdit = onEdit;
    this.#places = places;
    this.#log = log;
  }

  /** As in `MemberStatus`. */
  get debiansReach(): OpenWay | undefined {
    return this.#debiansReach;
  }

  /** Writes what is missing. */
  keep(): void {
    try {
      if (ownDirectory(this.#places.dataDirectory) === null) return;
      this.#isWatched = true;
      this.#write();
    } catch (error) {
      this.#complain(error);
    }
  }

  /**
   * Writes it again if somebody has taken it away. PostgreSQL is not reloaded: that would put the rest of their file in force. It never
   * rejects, and a disk that hangs holds up only this look.
   *
   * @param isIdle false while the supervisor replaces the data.
   */
  async look(isIdle: () => boolean, isAtRest = false): Promise<void> {
    if (!this.#isWatched || this.#isLooking || !isIdle()) return;
    this.#isLooking = true;
    try {
      // For a server that an earlier supervisor has started, or that was slow to listen.
      await this.dropOptions();
      if (this.#looks++ % LOOKS_PER_DEBIAN === 0 || isAtRest) await this.#lookAtDebian();
      const { dataDirectory } = this.#places;
      const stamp = await guardStampOf(this.#places);
      // Whoever still writes the file would lose the rest if it were replaced now.
      const isWritten = stamp === this.#seen;
      this.#seen = stamp;
      if (!isWritten || stamp === this.#checked) return;
      if (!(await isDataGuarded(this.#places))) {
        if (!isIdle()) return;
        // Other data gets the guard when it is configured as the cluster's.
        if (ownDirectory(dataDirectory) !== null && !isToRecover(dataDirectory)) {
          this.#write();
          const why = "somebody has replaced postgresql.conf, or removed the file that it includes";
          this.#log.warn("supervisor.guard.rewritten", { dataDirectory, why });
        }
      }
      this.#checked = stamp;
      this.#onEdit();
      this.#told = "";
    } catch (error) {
      this.#complain(error);
    } finally {
      this.#isLooking = false;
    }
  }

  /** Keeps `pg_ctl restart` from repeating guacamole's start. Nothing waits for it, and it never rejects. */
  async dropOptions(): Promise<void> {
    if (this.#isDropping) return;
    this.#isDropping = true;
    try {
      await dropStartOptions(this.#places);
    } catch (error) {
      this.#complain(error);
    } finally {
      this.#isDropping = false;
    }
  }

  async #lookAtDebian(): Promise<void> {
    const stamp = await debiansStamp(this.#places);
    const isNew = stamp !== this.#debiansStamp;
    // A warning may also be mended in the other cluster's data.
    if ((!isNew && this.#debiansReach === undefined) || ownDirectory(this.#places.dataDirectory) === null)
      return;
    try {
      if (isNew) keepFromDebian(this.#places);
      this.#debiansStamp = stamp;
    } finally {
      [this.#debiansReach] = debiansReach(this.#places);
    }
  }

  #write(): void {
    this.#isTakenOver ||= isGuarded(this.#places);
    writeGuard(this.#places, this.#isTakenOver);
  }

  /** A full disk holds up no promotion for the guard. The next look tries again. */
  #complain(error: unknown): void {
    if (String(error) === this.#told) return;
    this.#told = String(error);
    this.#log.warn("supervisor.guard.not-written", { error: this.#told });
  }
}
