import type { Log } from "../../base/log.ts";
import type { HostHazard } from "../../cluster/adopt/former-starts.ts";
import {
  clearPostmasterOpts,
  guardFingerprintOf,
  isDataGuarded,
  isGuarded,
  writeGuard,
} from "../../postgres/adopt/start-guard.ts";
import { hasRecoverySignal, managedDirectoryId } from "../../postgres/data-directory.ts";
import type { StatePaths } from "../state-directory.ts";
import { debianFilesFingerprint, debianPurgeRisks, protectFromDebianPurge } from "./debian-purge.ts";

/**
 * Debian's files are checked once for this number of checks of the start guard, which keeps PostgreSQL from
 * being started without guacamole. While the host is idle, checks are rare, so each one includes Debian's
 * files.
 */
const CHECKS_PER_DEBIAN_CHECK = 20;

/**
 * Maintains the start guard in the data directory, which keeps PostgreSQL from being started without
 * guacamole. A clone, a rewind and a restore replace the guard's files, and a tool such as Ansible may do so,
 * too.
 */
export class StartGuardManager {
  readonly #paths: StatePaths;
  readonly #log: Log;
  readonly #onEdit: () => void;
  /** False until this host has had the cluster's data. No checks run before that. */
  #isActive = false;
  #isAdopted = false;
  #isChecking = false;
  #isCleaningPostmasterOpts = false;
  #previousFingerprint = "";
  #verifiedFingerprint = "";
  #lastLoggedError = "";
  #checkCount = 0;
  #debianFilesFingerprint = "";
  #debianPurgeRisk: HostHazard | undefined;

  /**
   * @param onEdit is called when `postgresql.conf` is seen for the first time, and whenever it has been
   * written.
   */
  constructor(paths: StatePaths, log: Log, onEdit: () => void = () => undefined) {
    this.#onEdit = onEdit;
    this.#paths = paths;
    this.#log = log;
  }

  /**
   * The first risk that a purge of Debian's package deletes the data, with its remedy. It is published in
   * `MemberStatus`. Undefined if no risk is known.
   */
  get debiansReach(): HostHazard | undefined {
    return this.#debianPurgeRisk;
  }

  /** Writes the missing parts of the guard, if the data is the cluster's. An error is only logged. */
  ensure(): void {
    try {
      if (managedDirectoryId(this.#paths.dataDirectory) === null) return;
      this.#isActive = true;
      this.#writeGuard();
    } catch (error) {
      this.#logError(error);
    }
  }

  /**
   * Rewrites the guard if somebody has removed it. PostgreSQL is not reloaded, because that would apply the
   * rest of the edited `postgresql.conf`. The promise never rejects, and a hanging disk blocks only this
   * check.
   *
   * @param isSupervisorIdle returns false while the supervisor works on the data, and may be replacing it.
   */
  async check(isSupervisorIdle: () => boolean, isHostIdle = false): Promise<void> {
    if (!this.#isActive || this.#isChecking || !isSupervisorIdle()) return;
    this.#isChecking = true;
    try {
      // This covers a server that an earlier supervisor has started, or that was slow to listen.
      await this.cleanPostmasterOpts();
      if (this.#checkCount++ % CHECKS_PER_DEBIAN_CHECK === 0 || isHostIdle) await this.#checkDebianFiles();
      const { dataDirectory } = this.#paths;
      const stamp = await guardFingerprintOf(this.#paths);
      // The files must be unchanged since the previous check. A program that is still writing
      // `postgresql.conf` would lose the rest of its output if the file were replaced now.
      const isStable = stamp === this.#previousFingerprint;
      this.#previousFingerprint = stamp;
      if (!isStable || stamp === this.#verifiedFingerprint) return;
      if (!(await isDataGuarded(this.#paths))) {
        if (!isSupervisorIdle()) return;
        // Data that is not the cluster's, or that awaits recovery from an archive, gets the guard only when
        // it is configured as the cluster's.
        if (managedDirectoryId(dataDirectory) !== null && !hasRecoverySignal(dataDirectory)) {
          this.#writeGuard();
          const why = "somebody has replaced postgresql.conf, or removed the file that it includes";
          this.#log.warn("supervisor.guard.rewritten", { dataDirectory, why });
        }
      }
      this.#verifiedFingerprint = stamp;
      this.#onEdit();
      this.#lastLoggedError = "";
    } catch (error) {
      this.#logError(error);
    } finally {
      this.#isChecking = false;
    }
  }

  /**
   * Removes guacamole's options from `postmaster.opts`, so that `pg_ctl restart` cannot use them to override
   * the guard. The promise never rejects, so callers need not await it.
   */
  async cleanPostmasterOpts(): Promise<void> {
    if (this.#isCleaningPostmasterOpts) return;
    this.#isCleaningPostmasterOpts = true;
    try {
      await clearPostmasterOpts(this.#paths);
    } catch (error) {
      this.#logError(error);
    } finally {
      this.#isCleaningPostmasterOpts = false;
    }
  }

  async #checkDebianFiles(): Promise<void> {
    const stamp = await debianFilesFingerprint(this.#paths);
    const hasChanged = stamp !== this.#debianFilesFingerprint;
    // A known risk is checked again even if Debian's files are unchanged, because it may have been fixed in
    // the other cluster's data directory.
    if (
      (!hasChanged && this.#debianPurgeRisk === undefined) ||
      managedDirectoryId(this.#paths.dataDirectory) === null
    )
      return;
    try {
      if (hasChanged) protectFromDebianPurge(this.#paths);
      this.#debianFilesFingerprint = stamp;
    } finally {
      [this.#debianPurgeRisk] = debianPurgeRisks(this.#paths);
    }
  }

  #writeGuard(): void {
    this.#isAdopted ||= isGuarded(this.#paths);
    writeGuard(this.#paths, this.#isAdopted);
  }

  /**
   * Logs an error, unless it repeats the last one. The error is not thrown, so that a full disk does not hold
   * up a promotion because of the guard. The next check tries again.
   */
  #logError(error: unknown): void {
    if (String(error) === this.#lastLoggedError) return;
    this.#lastLoggedError = String(error);
    this.#log.warn("supervisor.guard.not-written", { error: this.#lastLoggedError });
  }
}
