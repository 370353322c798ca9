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

/**
 * Debian's files are checked once in this many checks of the guard. While the host is idle, checks are rare,
 * so each one includes Debian's files.
 */
const LOOKS_PER_DEBIAN = 20;

/**
 * Maintains the start guard in the data directory, which keeps PostgreSQL from being started without
 * guacamole. A clone, a rewind and a restore replace the guard's files, and a tool such as Ansible may do so,
 * too.
 */
export class GuardKeeper {
  readonly #places: StatePaths;
  readonly #log: Log;
  readonly #onEdit: () => void;
  /** False until this host has had the cluster's data. No checks run before that. */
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

  /**
   * @param onEdit is called when `postgresql.conf` is seen for the first time, and whenever it has been
   * written.
   */
  constructor(places: StatePaths, log: Log, onEdit: () => void = () => undefined) {
    this.#onEdit = onEdit;
    this.#places = places;
    this.#log = log;
  }

  /**
   * The first risk that a purge of Debian's package deletes the data, with its remedy. It is published in
   * `MemberStatus`. Undefined if no risk is known.
   */
  get debiansReach(): OpenWay | undefined {
    return this.#debiansReach;
  }

  /** Writes the missing parts of the guard, if the data is the cluster's. An error is only logged. */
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
   * Rewrites the guard if somebody has removed it. PostgreSQL is not reloaded, because that would apply the
   * rest of the edited `postgresql.conf`. The promise never rejects, and a hanging disk blocks only this
   * check.
   *
   * @param isIdle returns false while the supervisor works on the data, and may be replacing it.
   */
  async look(isIdle: () => boolean, isAtRest = false): Promise<void> {
    if (!this.#isWatched || this.#isLooking || !isIdle()) return;
    this.#isLooking = true;
    try {
      // This covers a server that an earlier supervisor has started, or that was slow to listen.
      await this.dropOptions();
      if (this.#looks++ % LOOKS_PER_DEBIAN === 0 || isAtRest) await this.#lookAtDebian();
      const { dataDirectory } = this.#places;
      const stamp = await guardStampOf(this.#places);
      // The files must be unchanged since the previous check. A program that is still writing
      // `postgresql.conf` would lose the rest of its output if the file were replaced now.
      const isWritten = stamp === this.#seen;
      this.#seen = stamp;
      if (!isWritten || stamp === this.#checked) return;
      if (!(await isDataGuarded(this.#places))) {
        if (!isIdle()) return;
        // Data that is not the cluster's, or that awaits recovery from an archive, gets the guard only when
        // it is configured as the cluster's.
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

  /**
   * Removes guacamole's options from `postmaster.opts`, so that `pg_ctl restart` cannot use them to override
   * the guard. The promise never rejects, so callers need not await it.
   */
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
    // A known risk is checked again even if Debian's files are unchanged, because it may have been fixed in
    // the other cluster's data directory.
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

  /**
   * Logs an error, unless it repeats the last one. The error is not thrown, so that a full disk does not hold
   * up a promotion because of the guard. The next check tries again.
   */
  #complain(error: unknown): void {
    if (String(error) === this.#told) return;
    this.#told = String(error);
    this.#log.warn("supervisor.guard.not-written", { error: this.#told });
  }
}
