/**
 * Records when the primary was seen at which LSN, so that a standby's lag can be given in seconds, measured
 * on one host's clock.
 *
 * This also works for a standby that is cascaded or disconnected. Unlike the time of the last replayed
 * commit, it shows no lag on an idle cluster.
 */
import type { Lsn } from "../../base/lsn.ts";

interface LsnSample {
  readonly atMs: number;
  readonly lsn: Lsn;
}

const SAMPLE_INTERVAL_MS_MIN = 1_000;
const SAMPLES_MAX = 2_048;
/** Older samples are kept further apart. A computed age is therefore too small by at most this fraction. */
const AGE_ERROR_FRACTION = 1 / 50;

export class PrimaryLsnHistory {
  /** The samples, in ascending order of both time and LSN. */
  #samples: LsnSample[] = [];

  record(lsn: Lsn, nowMs: number): void {
    // After a restore or a failover with data loss, the LSNs beyond this one are written again, so their
    // samples are discarded.
    while ((this.#samples.at(-1)?.lsn ?? 0) > lsn) this.#samples.pop();
    const last = this.#samples.at(-1);
    if (last?.lsn === lsn) return;
    if (last !== undefined && nowMs - last.atMs < SAMPLE_INTERVAL_MS_MIN)
      this.#samples.splice(-1, 1, { atMs: last.atMs, lsn });
    else this.#samples.push({ atMs: nowMs, lsn });
    if (this.#samples.length > SAMPLES_MAX) this.#thinOutSamples(nowMs);
  }

  /** Returns how long ago the primary was first seen beyond `lsn`, or 0 if it was not. */
  lagMsOf(lsn: Lsn, nowMs: number): number {
    return nowMs - (this.#samples.find((each) => each.lsn > lsn)?.atMs ?? nowMs);
  }

  #thinOutSamples(nowMs: number): void {
    const retainedSamples: LsnSample[] = [];
    for (const each of this.#samples.toReversed()) {
      const later = retainedSamples.at(-1);
      if (later === undefined || later.atMs - each.atMs >= AGE_ERROR_FRACTION * (nowMs - each.atMs))
        retainedSamples.push(each);
    }
    this.#samples = retainedSamples.reverse();
  }
}
