/** Ends each pause of the pooler in time, whoever has asked for it, and also if this process dies or hangs. */

import type { Clock } from "../../base/clock.ts";
import { PAUSE_MS_MAX, type PoolerPause } from "../../cluster/pooler/pooler.ts";
import type { StartedProcess } from "../../system/own-processes.ts";
import { DeadMan } from "./dead-man.ts";

const REMEMBERED_MAX = 16;

const OWN_MS = 1_000;
const BEAT_MS = 1_000;

export class PauseClock {
  readonly #clock: Clock;
  /** By id, oldest first. */
  readonly #ends = new Map<string, number>();
  #asked: PoolerPause | null = null;
  /** The supervisor has paused by itself, and the member has not heard of a reason yet. */
  #isOwn = false;
  #ownSinceMs = 0;
  #guard: { readonly shell: DeadMan; readonly timer: Timer } | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The pause that is asked for and not over. */
  get wanted(): PoolerPause | null {
    return this.remainingMs > 0 ? this.#asked : null;
  }

  /** One is still asked for, but its time is over. */
  get isExpired(): boolean {
    return this.#asked !== null && !this.#isOwn && this.remainingMs === 0;
  }

  get remainingMs(): number {
    const endsAtMs = this.#asked === null ? 0 : (this.#ends.get(this.#asked.id) ?? 0);
    return this.#asked === null ? 0 : Math.max(0, endsAtMs - this.#clock.nowMs());
  }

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

  /** It is short if the member speaks, and asks for none. Without the member it lasts until a primary is found. */
  askOwn(): void {
    this.#ownSinceMs = this.#clock.nowMs();
    this.ask({ id: `own ${this.#ownSinceMs}`, ms: PAUSE_MS_MAX });
    this.#isOwn = true;
  }

  endOwn(): void {
    if (this.#isOwn) this.expire();
  }

  /** The present pause is over before its time. */
  expire(): void {
    if (this.#asked !== null) this.#ends.set(this.#asked.id, this.#clock.nowMs());
  }

  /** Before a pause: a shell ends it unless this process says again and again that it is still wanted. */
  guard(pooler: StartedProcess): void {
    if (this.#guard?.shell.isWatching === true) return;
    this.dismiss();
    const shell = new DeadMan("pause", pooler);
    // A shell that has ended has ended the pause, which the next turn sees.
    const timer = setInterval(() => {
      if (this.wanted !== null) shell.beat(5);
    }, BEAT_MS);
    this.#guard = { shell, timer };
  }

  /** PgBouncer may be paused. */
  get isGuarded(): boolean {
    return this.#guard !== null;
  }

  /** After it. */
  dismiss(): void {
    if (this.#guard === null) return;
    clearInterval(this.#guard.timer);
    this.#guard.shell.dismiss();
    this.#guard = null;
  }
}
