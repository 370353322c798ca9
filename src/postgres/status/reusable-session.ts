/**
 * Holds a session from one probe for the next. This matters most for a session whose login has outlasted a
 * deadline. On a busy server each new login would take just as long, so a member that always started a new
 * login would never connect, while applications do.
 */
import type { Clock } from "../../base/clock.ts";
import type { Login } from "../login-fallbacks.ts";
import { ignoreClosed, type Session } from "../probe-session.ts";

/** A session is not reused once this time has passed since it was opened. */
export const SESSION_REUSE_MS_MAX = 15_000;

export class ReusableSession<S extends Session> {
  readonly #clock: Clock;
  readonly #openedAtMs = new WeakMap<S, number>();
  #session: S | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Returns the retained session if it has the same login, is young enough, and passes the caller's test.
   * Otherwise it opens a new session. The caller must pass the session to `retainForReuse`, or close it.
   */
  async reuseOrOpen(login: Login, open: () => Promise<S>, isAcceptable = (_: S) => true): Promise<S> {
    const [retained, nowMs] = [this.#session, this.#clock.nowMs()];
    if (
      retained?.login === login &&
      isAcceptable(retained) &&
      nowMs - (this.#openedAtMs.get(retained) ?? nowMs) < SESSION_REUSE_MS_MAX
    ) {
      this.#session = null;
      return retained;
    }
    void this.drop();
    const session = await open();
    this.#openedAtMs.set(session, nowMs);
    return session;
  }

  retainForReuse(session: S): void {
    void this.drop();
    this.#session = session;
  }

  /** Closes the retained session. Never rejects. */
  async drop(): Promise<void> {
    const retained = this.#session;
    this.#session = null;
    await retained?.sql.end({ timeout: 0 }).catch(ignoreClosed);
  }
}
