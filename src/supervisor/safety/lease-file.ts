import { rename, rm, writeFile } from "node:fs/promises";
import type { Epoch } from "../../base/ids.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { readJson } from "../json-file.ts";
import type { Lease } from "./lease.ts";

/** A lease as it is stored for the next supervisor that runs during the same boot of the host. */
export interface StoredLease extends Lease {
  readonly bootId: string;
  /** True if PostgreSQL runs as primary under the lease, or was about to. */
  readonly isReigning: boolean;
}

/**
 * Stores the lease for the next supervisor. The write is always asynchronous, because a disk that hangs must
 * not delay the expiry of a lease. The file is not synced either, because no PostgreSQL runs after a reboot.
 *
 * Only the latest lease is written. An older lease on disk expires earlier, which is safe.
 */
export class LeaseFile {
  /**
   * The lease that the file had when this process started, which may be of an earlier boot. An error
   * describes why the file could not be read.
   */
  readonly initial: Result<StoredLease | null, string>;
  readonly #path: string;
  #latestLease: StoredLease | null = null;
  /** The lease that is in the file, or null if there is none. Undefined if the file could not be read. */
  #writtenLease: StoredLease | null | undefined;
  #writing: Promise<void> | null = null;

  constructor(path: string) {
    this.#path = path;
    this.initial = readStoredLease(path);
    this.#writtenLease = this.initial.ok ? this.initial.value : undefined;
  }

  /** Stores the lease, or removes the file for null. Resolves when this value, or a newer one, is written. */
  async save(lease: StoredLease | null): Promise<void> {
    this.#latestLease = lease;
    while (this.#writtenLease !== this.#latestLease) {
      this.#writing ??= this.#writeLease(this.#latestLease).finally(() => {
        this.#writing = null;
      });
      await this.#writing;
    }
  }

  async #writeLease(lease: StoredLease | null): Promise<void> {
    if (lease === null) {
      await rm(this.#path, { force: true });
    } else {
      await writeFile(`${this.#path}.new`, `${JSON.stringify(lease)}\n`, { mode: 0o600 });
      await rename(`${this.#path}.new`, this.#path);
    }
    this.#writtenLease = lease;
  }
}

function readStoredLease(path: string): Result<StoredLease | null, string> {
  const stored = readJson(path);
  if (!stored.ok || stored.value === null) return stored.ok ? ok(null) : stored;
  const { bootId, epoch, untilMs, durationMs, isReigning } = stored.value as Partial<StoredLease>;
  const isComplete =
    typeof bootId === "string" && typeof isReigning === "boolean" && Number.isSafeInteger(epoch);
  if (!isComplete || typeof untilMs !== "number" || typeof durationMs !== "number")
    return err(`${path} does not contain the expiry of the primary's lease`);
  return ok({ bootId, epoch: epoch as Epoch, untilMs, durationMs, isReigning });
}
