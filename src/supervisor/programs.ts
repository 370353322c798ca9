import { err, ok, type Result } from "../base/result.ts";
import { majorOfData } from "../postgres/data-directory.ts";
import { type Installation, installationOf } from "../postgres/versions.ts";

/** PostgreSQL's programs, of the major that the data is: where several are installed, another clone may need others. */
export class Programs implements Installation {
  #chosen: Installation;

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
    if (found.ok && found.value.major === major) return ok(found.value);
    return err(
      `the cluster's PostgreSQL is ${major}, and here are the programs of ${this.major} (${this.binDirectory}): ` +
        `install PostgreSQL ${major}, or set postgres.bin-dir to where it is`,
    );
  }

  /** A host without data may have chosen another major than that of a server which is to be taken over. */
  toTry(major: number | null = null): Installation {
    const found = major === null ? null : this.ofMajor(major);
    return found?.ok === true ? found.value : this;
  }

  /** Other data stands there than when they were chosen. */
  follow(dataDirectory: string): void {
    const major = majorOfData(dataDirectory);
    if (major === null || major === this.major) return;
    const found = this.ofMajor(major);
    if (found.ok) this.#chosen = found.value;
  }
}
