/**
 * When the primary was seen at which position. It gives a standby's lag in seconds by one host's clock: also for a standby that follows
 * another or is cut off, and without calling a quiet cluster late, as the time of the last replayed commit would.
 */
import type { Lsn } from "../../base/lsn.ts";

interface Seen {
  readonly atMs: number;
  readonly lsn: Lsn;
}

const STEP_MS = 1_000;
const SEEN_MAX = 2_048;
/** Older positions are kept further apart: an age is too small by this share at most. */
const ERROR_SHARE = 1 / 50;

export class WalTimes {
  /** Both fields rise. */
  #seen: Seen[] = [];

  note(lsn: Lsn, nowMs: number): void {
    // After a restore or a failover with a loss, later positions are written anew.
    while ((this.#seen.at(-1)?.lsn ?? 0) > lsn) this.#seen.pop();
    const last = this.#seen.at(-1);
    if (last?.lsn === lsn) return;
    if (last !== undefined && nowMs - last.atMs < STEP_MS) this.#seen.splice(-1, 1, { atMs: last.atMs, lsn });
    else this.#seen.push({ atMs: nowMs, lsn });
    if (this.#seen.length > SEEN_MAX) this.#thin(nowMs);
  }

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
