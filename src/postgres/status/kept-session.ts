/**
 * A session that one question leaves to the next. Above all one whose login has outlasted a deadline: on a busy server each new login would take
 * as long, so a member that always began anew would never get in, while applications do.
 */
import type { Clock } from "../../base/clock.ts";
import type { Login } from "../login-fallbacks.ts";
import { ignoreClosed, type Session } from "../probe-session.ts";

/** After this time from its login on, a session is not used again. */
export const KEPT_MS = 15_000;

export class KeptSession<S extends Session> {
  readonly #clock: Clock;
  readonly #sinceMs = new WeakMap<S, number>();
  #session: S | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The kept session if it is of this login, young enough and wanted, or else a new one. The caller keeps it again, or ends it. */
  async take(login: Login, open: () => Promise<S>, isWanted = (_: S) => true): Promise<S> {
    const [kept, nowMs] = [this.#session, this.#clock.nowMs()];
    if (kept?.login === login && isWanted(kept) && nowMs - (this.#sinceMs.get(kept) ?? nowMs) < KEPT_MS) {
      this.#session = null;
      return kept;
    }
    void this.drop();
    const session = await open();
    this.#sinceMs.set(session, nowMs);
    return session;
  }

  keep(session: S): void {
    void this.drop();
    this.#session = session;
  }

  /** Never rejects. */
  async drop(): Promise<void> {
    const kept = this.#session;
    this.#session = null;
    await kept?.sql.end({ timeout: 0 }).catch(ignoreClosed);
  }
}
