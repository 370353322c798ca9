import { existsSync } from "node:fs";
import { join } from "node:path";
import { err, ok, type Result } from "../base/result.ts";
import { statFingerprintOf } from "../disk/file-stamp.ts";
import { majorOfData } from "../postgres/data-directory.ts";
import { containerInstallAdvice } from "../postgres/stock-image.ts";
import { type Installation, inspectInstallation, installationOf } from "../postgres/versions.ts";

/** How long programs that could not be run, as in the middle of an update, are not tried again. */
const INSPECTION_RETRY_MS = 10_000;

/**
 * The installation of PostgreSQL whose major version matches the data. If several versions are installed, the
 * choice can change, as when a clone brings data of another version.
 */
export class SelectedInstallation implements Installation {
  #chosen: Installation;
  /**
   * The major version that the last search did not find. A search runs programs, so it is not repeated at
   * every check of the data.
   */
  #missingMajor: number | null = null;
  /** The last inspection of the chosen directory, and the state of its `postgres` program at that time. */
  #inspection: {
    readonly stamp: string;
    readonly atMs: number;
    readonly installed: Result<Installation, string>;
  } | null = null;

  constructor(chosen: Installation) {
    this.#chosen = chosen;
  }

  get binDirectory(): string {
    return this.#chosen.binDirectory;
  }

  get version(): string {
    return this.#chosen.version;
  }

  get major(): number {
    return this.#chosen.major;
  }

  /**
   * Notices programs that were replaced, as by a package update. They become the chosen ones once no server
   * runs. A program is run only if the file has changed.
   * @returns their version, or null if they could not start the data that the chosen ones can.
   */
  refresh(isServerRunning: boolean, nowMs: number): string | null {
    const stamp = statFingerprintOf([join(this.binDirectory, "postgres")].filter(existsSync));
    let last = this.#inspection;
    if (last?.stamp !== stamp || (!last.installed.ok && nowMs - last.atMs >= INSPECTION_RETRY_MS))
      last = { stamp, atMs: nowMs, installed: inspectInstallation(this.binDirectory) };
    this.#inspection = last;
    if (!last.installed.ok) return null;
    const installed = last.installed.value;
    if (!isServerRunning && installed.version !== this.version) {
      this.#chosen = installed;
      this.#missingMajor = null;
    }
    return installed.major === this.major ? installed.version : null;
  }

  /**
   * Returns the installation that can copy a server of `major`, and run the copy. The error says what to
   * install.
   */
  ofMajor(major: number): Result<Installation, string> {
    const found = installationOf(this.binDirectory, process.env["PATH"] ?? "", major);
    const isFound = found.ok && found.value.major === major;
    this.#missingMajor = isFound ? null : major;
    if (isFound) return ok(found.value);
    return err(
      `the cluster runs PostgreSQL ${major}, but this host uses the binaries of ${this.major} (${this.binDirectory}): ` +
        (containerInstallAdvice(major) ??
          `install PostgreSQL ${major}, or set postgres.bin-dir to where it is`),
    );
  }

  /**
   * Returns the installation that can read a backup or its copy. It may differ from this host's choice, which
   * is only a guess on a host without data. If the directory names no major version, the host's choice is
   * returned, and later checks report what is wrong with the directory.
   *
   * @throws {Error} if the backup's major version is not installed.
   */
  ofBackup(directory: string): Installation {
    const major = majorOfData(directory) ?? this.major;
    const found = major === this.major ? ok(this.#chosen) : this.ofMajor(major);
    if (found.ok) return found.value;
    const imageRemedy = containerInstallAdvice(major);
    if (imageRemedy !== null) throw new Error(`it was made with PostgreSQL ${major}: ${imageRemedy}`);
    throw new Error(
      `it was made with PostgreSQL ${major}, but this host has ${this.major}. Install PostgreSQL ${major} as well. If it is in a non-standard place, set [postgres] bin-dir, and restart guacamole`,
    );
  }

  /**
   * Returns the installation with which to test parameters: that of `major` if it is installed, and the
   * current one otherwise. A host without data may have chosen another major version than that of a server
   * that is to be adopted.
   */
  forParameterTest(major: number | null = null): Installation {
    const found = major === null ? null : this.ofMajor(major);
    return found?.ok === true ? found.value : this;
  }

  /**
   * Switches to the installation that matches the data, after other data was put into the directory.
   * @returns whether the installation has changed.
   */
  follow(dataDirectory: string): boolean {
    const major = majorOfData(dataDirectory);
    if (major === null || major === this.major || major === this.#missingMajor) return false;
    const found = this.ofMajor(major);
    if (found.ok) this.#chosen = found.value;
    return found.ok;
  }
}
