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
import { WatchdogShell } from "./watchdog-shell.ts";

const PAUSES_REMEMBERED_MAX = 16;

/** How long the supervisor's own pause lasts if the member is in contact and requests no pause. */
const OWN_PAUSE_MS = 1_000;
const HEARTBEAT_INTERVAL_MS = 1_000;

export class PauseDeadlines {
  readonly #clock: Clock;
  /** The deadline of each recent pause, by the pause's id, oldest first. */
  readonly #deadlinesMs = new Map<string, number>();
  #requested: PoolerPause | null = null;
  /** Whether the supervisor has paused by itself, and the member has not requested a pause since. */
  #isOwnPause = false;
  #ownPauseSinceMs = 0;
  #watchdog: { readonly shell: WatchdogShell; readonly timer: Timer } | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The requested pause, or null if there is none or its deadline has passed. */
  get activePause(): PoolerPause | null {
    return this.remainingMs > 0 ? this.#requested : null;
  }

  /** Whether the member still requests a pause whose deadline has passed. */
  get isExpired(): boolean {
    return this.#requested !== null && !this.#isOwnPause && this.remainingMs === 0;
  }

  get remainingMs(): number {
    const endsAtMs = this.#requested === null ? 0 : (this.#deadlinesMs.get(this.#requested.id) ?? 0);
    return this.#requested === null ? 0 : Math.max(0, endsAtMs - this.#clock.nowMs());
  }

  /** Records which pause the member requests, or with null that it requests none. */
  request(pause: PoolerPause | null): void {
    if (pause === null && this.#isOwnPause && this.#requested !== null) {
      const { id } = this.#requested;
      this.#deadlinesMs.set(
        id,
        Math.min(this.#deadlinesMs.get(id) ?? 0, this.#ownPauseSinceMs + OWN_PAUSE_MS),
      );
      return;
    }
    this.#isOwnPause = false;
    this.#requested = pause;
    if (pause === null || this.#deadlinesMs.has(pause.id)) return;
    this.#deadlinesMs.set(pause.id, this.#clock.nowMs() + pause.ms);
    const [oldestId] = this.#deadlinesMs.keys();
    if (this.#deadlinesMs.size > PAUSES_REMEMBERED_MAX && oldestId !== undefined)
      this.#deadlinesMs.delete(oldestId);
  }

  /**
   * Starts the supervisor's own pause. That pause ends early if the member is in contact and requests no
   * pause. Without the member it lasts until a primary is found, or for `PAUSE_MS_MAX`.
   */
  startOwnPause(): void {
    this.#ownPauseSinceMs = this.#clock.nowMs();
    this.request({ id: `own ${this.#ownPauseSinceMs}`, ms: PAUSE_MS_MAX });
    this.#isOwnPause = true;
  }

  endOwnPause(): void {
    if (this.#isOwnPause) this.expire();
  }

  /** Ends the current pause before its deadline. */
  expire(): void {
    if (this.#requested !== null) this.#deadlinesMs.set(this.#requested.id, this.#clock.nowMs());
  }

  /**
   * Starts the watchdog shell for a pause. The shell resumes PgBouncer unless this process keeps confirming
   * that the pause is still wanted.
   */
  armWatchdog(pooler: StartedProcess): void {
    if (this.#watchdog?.shell.isArmed === true) return;
    this.disarmWatchdog();
    const shell = new WatchdogShell("pause", pooler);
    // If the watchdog shell has exited, it has resumed PgBouncer, which the next iteration of the supervisor
    // notices.
    const timer = setInterval(() => {
      if (this.activePause !== null) shell.sendHeartbeat(5);
    }, HEARTBEAT_INTERVAL_MS);
    this.#watchdog = { shell, timer };
  }

  /** Whether a watchdog shell was started for a pause, so that PgBouncer may be paused. */
  get isGuarded(): boolean {
    return this.#watchdog !== null;
  }

  /** Stops the watchdog shell after a pause. */
  disarmWatchdog(): void {
    if (this.#watchdog === null) return;
    clearInterval(this.#watchdog.timer);
    this.#watchdog.shell.disarm();
    this.#watchdog = null;
  }
}
