/**
 * Makes sure that every pause of the pooler ends in time, whoever has requested it, and even if this process
 * dies or hangs.
 *
 * A pause is requested by the member, or by the supervisor itself when it loses its session to the primary.
 * Its deadline is set when its id is first seen, so repeating the request does not extend it. While PgBouncer
 * is paused, a watchdog shell resumes it if the supervisor's heartbeats stop.
 */

import type { Clock } from "../../base/clock.ts";
import { PAUSE_MS_MAX, type PoolerPause } from "../../cluster/pooler/pooler.ts";
import type { StartedProcess } from "../../system/own-processes.ts";
import { DeadMan } from "./dead-man.ts";

const REMEMBERED_MAX = 16;

/** How long the supervisor's own pause lasts if the member is in contact and requests no pause. */
const OWN_MS = 1_000;
const BEAT_MS = 1_000;

export class PauseClock {
  readonly #clock: Clock;
  /** The deadline of each recent pause, by the pause's id, oldest first. */
  readonly #ends = new Map<string, number>();
  #asked: PoolerPause | null = null;
  /** Whether the supervisor has paused by itself, and the member has not requested a pause since. */
  #isOwn = false;
  #ownSinceMs = 0;
  #guard: { readonly shell: DeadMan; readonly timer: Timer } | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The requested pause, or null if there is none or its deadline has passed. */
  get wanted(): PoolerPause | null {
    return this.remainingMs > 0 ? this.#asked : null;
  }

  /** Whether the member still requests a pause whose deadline has passed. */
  get isExpired(): boolean {
    return this.#asked !== null && !this.#isOwn && this.remainingMs === 0;
  }

  get remainingMs(): number {
    const endsAtMs = this.#asked === null ? 0 : (this.#ends.get(this.#asked.id) ?? 0);
    return this.#asked === null ? 0 : Math.max(0, endsAtMs - this.#clock.nowMs());
  }

  /** Records which pause the member requests, or with null that it requests none. */
  ask(pause: PoolerPause | null): void {
    if (pause === null && this.#isOwn && this.#asked !== null) {
      const { id } = this.#asked;
      this.#ends.set(id, Math.min(this.#ends.get(id) ?? 0, this.#ownSinceMs + OWN_MS));
      return;
    }
    this.#isOwn = false;
    this.#asked = pause;
    if (pause === null || this.#ends.has(pause.id)) return;
    this.#ends.set(pause.id, this.#clock.nowMs() + pause.ms);
    const [oldest] = this.#ends.keys();
    if (this.#ends.size > REMEMBERED_MAX && oldest !== undefined) this.#ends.delete(oldest);
  }

  /**
   * Starts the supervisor's own pause. That pause ends early if the member is in contact and requests no
   * pause. Without the member it lasts until a primary is found, or for `PAUSE_MS_MAX`.
   */
  askOwn(): void {
    this.#ownSinceMs = this.#clock.nowMs();
    this.ask({ id: `own ${this.#ownSinceMs}`, ms: PAUSE_MS_MAX });
    this.#isOwn = true;
  }

  endOwn(): void {
    if (this.#isOwn) this.expire();
  }

  /** Ends the current pause before its deadline. */
  expire(): void {
    if (this.#asked !== null) this.#ends.set(this.#asked.id, this.#clock.nowMs());
  }

  /**
   * Starts the watchdog shell for a pause. The shell resumes PgBouncer unless this process keeps confirming
   * that the pause is still wanted.
   */
  guard(pooler: StartedProcess): void {
    if (this.#guard?.shell.isWatching === true) return;
    this.dismiss();
    const shell = new DeadMan("pause", pooler);
    // If the watchdog shell has exited, it has resumed PgBouncer, which the next iteration of the supervisor
    // notices.
    const timer = setInterval(() => {
      if (this.wanted !== null) shell.beat(5);
    }, BEAT_MS);
    this.#guard = { shell, timer };
  }

  /** Whether a watchdog shell was started for a pause, so that PgBouncer may be paused. */
  get isGuarded(): boolean {
    return this.#guard !== null;
  }

  /** Stops the watchdog shell after a pause. */
  dismiss(): void {
    if (this.#guard === null) return;
    clearInterval(this.#guard.timer);
    this.#guard.shell.dismiss();
    this.#guard = null;
  }
}
