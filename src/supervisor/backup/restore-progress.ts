/** Measures the progress of a restore from its files, and only when somebody asks for it. */
import { existsSync } from "node:fs";
import type { Clock } from "../../base/clock.ts";
import type { RestoreReport } from "../../cluster/backup/restore.ts";
import { usedBytesIn } from "../../disk/disk-space.ts";
import { readTail } from "../../disk/read-part.ts";
import { recoveryLogOf } from "../../postgres/backup/recover-backup.ts";
import { describeRecoveryProgress } from "../../postgres/backup/recovery-log.ts";
import { originalLocationOf, tablespacesOf } from "../../postgres/tablespaces.ts";
import type { StatePaths } from "../state-directory.ts";

const MEGABYTE = 2 ** 20;
const LOG_TAIL_BYTES = 16_384;
/** The minimum time between two measurements, because measuring a large copy reads many directories. */
const MEASURE_INTERVAL_MS = 2_000;
const REPORT_STALL_AFTER_MS = 15_000;

/** The progress of one restore. */
export class RestoreProgress {
  readonly #paths: StatePaths;
  readonly #clock: Clock;
  /** The backup's directory, or null if a command fetches the backup. */
  readonly #source: string | null;
  #totalBytes: number | null = null;
  #isCopied = false;
  #copyProgress = "starting the copy";
  #measuredAtMs = Number.NEGATIVE_INFINITY;
  #lastChange = { text: "", sinceMs: 0 };

  constructor(paths: StatePaths, clock: Clock, source: string | null) {
    this.#paths = paths;
    this.#clock = clock;
    this.#source = source;
  }

  /** How long the restore has made no progress, according to the calls of `describe`. */
  get stillMs(): number {
    return this.#clock.nowMs() - this.#lastChange.sinceMs;
  }

  /** Records that copying is complete. The verification that follows has no measurable progress. */
  recordCopied(): void {
    this.#isCopied = true;
  }

  /** Describes the progress as a clause. Returns null unless the phase is `copying` or `recovering`. */
  async describe(phase: RestoreReport["phase"]): Promise<string | null> {
    if (phase !== "copying" && phase !== "recovering") return null;
    if (phase === "copying" && this.#isCopied) return "copy complete; verifying it";
    const text = phase === "copying" ? this.#describeCopy() : await this.#describeRecovery();
    const nowMs = this.#clock.nowMs();
    if (text !== this.#lastChange.text) this.#lastChange = { text, sinceMs: nowMs };
    const { stillMs: unchangedMs } = this;
    if (unchangedMs < REPORT_STALL_AFTER_MS) return text;
    const logHint = phase === "copying" ? "" : `; ${recoveryLogOf(this.#paths.stateDirectory)} may say why`;
    return `${text}, unchanged for ${Math.round(unchangedMs / 1_000)} s${logHint}`;
  }

  /**
   * Returns the last measurement, and starts a new one in the background if one is due. The storage may hang,
   * so no caller waits for a measurement.
   */
  #describeCopy(): string {
    if (this.#clock.nowMs() - this.#measuredAtMs >= MEASURE_INTERVAL_MS) {
      this.#measuredAtMs = Number.POSITIVE_INFINITY;
      void this.#measure()
        .catch(() => "copying: the files change too fast to be measured")
        .then((text) => {
          this.#copyProgress = text;
          this.#measuredAtMs = this.#clock.nowMs();
        });
    }
    return this.#copyProgress;
  }

  async #measure(): Promise<string> {
    const { restoreDirectory } = this.#paths;
    const megabytes = (bytes: number) => Math.floor(bytes / MEGABYTE);
    const tablespaces = this.#source === null ? [] : tablespacesOf(restoreDirectory);
    // Until the tablespaces are copied, the links point to the backup's original tablespaces, which must not
    // be counted.
    const directories = [
      restoreDirectory,
      `${restoreDirectory}.tablespaces`,
      ...tablespaces.filter((each) => originalLocationOf(each) !== each),
    ];
    const sizes = await Promise.all(directories.filter((each) => existsSync(each)).map(usedBytesIn));
    const copiedMegabytes = megabytes(sizes.reduce((sum, bytes) => sum + bytes, 0));
    if (this.#source === null) return `${copiedMegabytes} MB copied`;
    this.#totalBytes ??= await usedBytesIn(this.#source);
    return `${copiedMegabytes} of ${megabytes(this.#totalBytes)} MB copied`;
  }

  async #describeRecovery(): Promise<string> {
    const log = await readTail(recoveryLogOf(this.#paths.stateDirectory), LOG_TAIL_BYTES);
    return log === null ? "starting PostgreSQL" : describeRecoveryProgress(log.toString());
  }
}
