import { err, ok, type Result } from "../base/result.ts";
import { majorOfData } from "../postgres/data-directory.ts";
import { wayOutInImage } from "../postgres/stock-image.ts";
import { type Installation, installationOf } from "../postgres/versions.ts";

/** PostgreSQL's programs, of the major that the data is: where several are installed, another clone may need others. */
export class Programs implements Installation {
  #chosen: Installation;
  /** The last search has not found this major. A search runs programs, so not every look at the data repeats it. */
  #missing: number | null = null;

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

  /** Those that can copy a server of `major`, and run the copy. The error says what to install. */
  ofMajor(major: number): Result<Installation, string> {
    const found = installationOf(this.binDirectory, process.env["PATH"] ?? "", major);
    const isFound = found.ok && found.value.major === major;
    this.#missing = isFound ? null : major;
    if (isFound) return ok(found.value);
    return err(
      `the cluster runs PostgreSQL ${major}, but this host uses the binaries of ${this.major} (${this.binDirectory}): ` +
        (wayOutInImage(major) ?? `install PostgreSQL ${major}, or set postgres.bin-dir to where it is`),
    );
  }

  /**
   * Those that read a backup or its copy, whichever this host runs: without data, its choice is a guess. If the directory names no major,
   * the checks that follow say what is wrong with it.
   *
   * @throws {Error} if they are not installed.
   */
  ofBackup(directory: string): Installation {
    const major = majorOfData(directory) ?? this.major;
    const found = major === this.major ? ok(this.#chosen) : this.ofMajor(major);
    if (found.ok) return found.value;
    const inImage = wayOutInImage(major);
    if (inImage !== null) throw new Error(`it was made with PostgreSQL ${major}: ${inImage}`);
    throw new Error(
      `it was made with PostgreSQL ${major}, but this host has ${this.major}. Install PostgreSQL ${major} as well. If it is in a non-standard place, set [postgres] bin-dir, and restart guacamole`,
    );
  }

  /** A host without data may have chosen another major than that of a server which is to be taken over. */
  toTry(major: number | null = null): Installation {
    const found = major === null ? null : this.ofMajor(major);
    return found?.ok === true ? found.value : this;
  }

  /** Other data stands there than when they were chosen. @returns whether they have changed. */
  follow(dataDirectory: string): boolean {
    const major = majorOfData(dataDirectory);
    if (major === null || major === this.major || major === this.#missing) return false;
    const found = this.ofMajor(major);
    if (found.ok) this.#chosen = found.value;
    return found.ok;
  }
}
