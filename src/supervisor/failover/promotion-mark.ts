import { rmSync } from "node:fs";
import type { Log } from "../../base/log.ts";
import { writeWhole } from "../../disk/durable-file.ts";
import { readJson } from "../json-file.ts";
import type { RunningPostmaster } from "../postmaster.ts";

/**
 * The postmaster that was last told to promote. The next supervisor must know it: a server that is still in recovery then will leave it
 * soon, and has neither crashed nor follows a primary.
 *
 * It is not synced, because the promotion would have to wait. After a crash of the host no postmaster runs, and the file does not
 * matter.
 */
export class PromotionMark {
  readonly #file: string;
  #told: string | null;

  /** @param found the running postmaster. If the file cannot be read, that one counts as told (F2). */
  constructor(file: string, found: RunningPostmaster | null, log: Log) {
    this.#file = file;
    const kept = readJson(file);
    this.#told = kept.ok && typeof kept.value === "string" ? kept.value : null;
    if (kept.ok) return;
    // The next supervisor must get the same answer, whatever runs then.
    if (found === null) rmSync(file, { force: true });
    else this.#write(identityOf(found));
    const taken =
      found === null ? "no promotion was requested" : "the running PostgreSQL was already asked to promote";
    log.warn("supervisor.file.damaged", { message: kept.error, taken });
  }

  /** Call it before the server is told. */
  set(postmaster: RunningPostmaster): void {
    const told = identityOf(postmaster);
    if (told !== this.#told) this.#write(told);
  }

  isOn(postmaster: RunningPostmaster): boolean {
    return this.#told === identityOf(postmaster);
  }

  #write(told: string): void {
    writeWhole(this.#file, `${JSON.stringify(told)}\n`, 0o600);
    this.#told = told;
  }
}

/** Process ids are reused. Together with the start time they are unique. */
function identityOf({ pid, startedAtMs, startTicks }: RunningPostmaster): string {
  return `${pid} ${startTicks ?? startedAtMs}`;
}
