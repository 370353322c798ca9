import { rmSync } from "node:fs";
import type { Log } from "../../base/log.ts";
import { writeAtomically } from "../../disk/durable-file.ts";
import { readJson } from "../json-file.ts";
import type { RunningPostmaster } from "../postmaster.ts";

/**
 * Records which postmaster was last asked to promote. The next supervisor must know that: if this server is
 * still in recovery, it will leave recovery soon, and it has neither crashed nor follows a primary.
 *
 * The file is not synced, because the promotion would have to wait for the sync. After a crash of the host no
 * postmaster runs, so the file does not matter then.
 */
export class PromotionRecord {
  readonly #file: string;
  #promotingPostmasterId: string | null;

  /**
   * Reads the record.
   * @param found the running postmaster, if any. If the file cannot be read, that postmaster counts as asked
   * to promote (F2).
   */
  constructor(file: string, found: RunningPostmaster | null, log: Log) {
    this.#file = file;
    const stored = readJson(file);
    this.#promotingPostmasterId = stored.ok && typeof stored.value === "string" ? stored.value : null;
    if (stored.ok) return;
    // The damaged file is replaced or removed, so that the next supervisor reaches the same conclusion,
    // whichever postmaster runs then.
    if (found === null) rmSync(file, { force: true });
    else this.#storePostmasterId(identityOf(found));
    const taken =
      found === null ? "no promotion was requested" : "the running PostgreSQL was already asked to promote";
    log.warn("supervisor.file.damaged", { message: stored.error, taken });
  }

  /** Records the postmaster. It must be called before the server is asked to promote. */
  recordAskedToPromote(postmaster: RunningPostmaster): void {
    const identity = identityOf(postmaster);
    if (identity !== this.#promotingPostmasterId) this.#storePostmasterId(identity);
  }

  isOn(postmaster: RunningPostmaster): boolean {
    return this.#promotingPostmasterId === identityOf(postmaster);
  }

  #storePostmasterId(identity: string): void {
    writeAtomically(this.#file, `${JSON.stringify(identity)}\n`, 0o600);
    this.#promotingPostmasterId = identity;
  }
}

/** Identifies a postmaster by its process id and its start time, because process ids are reused. */
function identityOf({ pid, startedAtMs, startTicks }: RunningPostmaster): string {
  return `${pid} ${startTicks ?? startedAtMs}`;
}
