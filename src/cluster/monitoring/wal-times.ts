/**
 * Records when the primary was seen at which LSN, so that a standby's lag can be given in seconds, measured
 * on one host's clock.
 *
 * This also works for a standby that is cascaded or disconnected. Unlike the time of the last replayed
 * commit, it shows no lag on an idle cluster.
 */
import type { Lsn } from "../../base/lsn.ts";

interface Seen {
  readonly atMs: number;
  readonly lsn: Lsn;
}

const STEP_MS = 1_000;
const SEEN_MAX = 2_048;
/** Older samples are kept further apart. A computed age is therefore too small by at most this fraction. */
const ERROR_SHARE = 1 / 50;

export class WalTimes {
  /** The samples, in ascending order of both time and LSN. */
  #seen: Seen[] = [];

  note(lsn: Lsn, nowMs: number): void {
    // After a restore or a failover with data loss, the LSNs beyond this one are written again, so their
    // samples are discarded.
    while ((this.#seen.at(-1)?.lsn ?? 0) > lsn) this.#seen.pop();
    const last = this.#seen.at(-1);
    if (last?.lsn === lsn) return;
    if (last !== undefined && nowMs - last.atMs < STEP_MS) this.#seen.splice(-1, 1, { atMs: last.atMs, lsn });
    else this.#seen.push({ atMs: nowMs, lsn });
    if (this.#seen.length > SEEN_MAX) this.#thin(nowMs);
  }

  /** Returns how long ago the primary was first seen beyond `lsn`, or 0 if it was not. */
  ageBeyondMs(lsn: Lsn, nowMs: number): number {
    return nowMs - (this.#seen.find((each) => each.lsn > lsn)?.atMs ?? nowMs);
  }

  #thin(nowMs: number): void {
    const kept: Seen[] = [];
    for (const each of this.#seen.toReversed()) {
      const later = kept.at(-1);
      if (later === undefined || later.atMs - each.atMs >= ERROR_SHARE * (nowMs - each.atMs)) kept.push(each);
    }
    this.#seen = kept.reverse();
  }
}
