/**
 * Detects a crash of the primary as early as PgBouncer does, and long before a member can report it, by
 * keeping an idle session open through the pooler. Speed matters: each server login that PgBouncer attempts
 * before its pause fails queries that could have waited.
 */
import type { Clock } from "../../base/clock.ts";
import { POOLER_ROLE } from "../../cluster/pooler/pooler-access.ts";
import { PoolerSession } from "../../postgres/pooler/pooler-session.ts";
import { INTERNAL_NAMES } from "../../postgres/pooler/render-pooler.ts";

const QUERY_DEADLINE_MS = 3_000;

export class CrashWatch {
  readonly #session: PoolerSession;
  #state: "closed" | "opening" | "open" = "closed";

  constructor(socketPath: string, clock: Clock, onLost: () => void) {
    const target = { socketPath, user: POOLER_ROLE, database: INTERNAL_NAMES.watch };
    this.#session = new PoolerSession(target, clock, () => {
      if (this.#state !== "open") return;
      this.close();
      onLost();
    });
  }

  /**
   * Opens the session if it is not open. A failure is ignored, because the pooler's check then fails too, and
   * reports the cause.
   */
  open(): void {
    if (this.#state !== "closed") return;
    this.#state = "opening";
    const settle = (state: "closed" | "open") => () => {
      if (this.#state === "opening") this.#state = state;
    };
    this.#session
      .query("SET idle_session_timeout = 0", QUERY_DEADLINE_MS)
      .then(settle("open"), settle("closed"));
  }

  close(): void {
    this.#state = "closed";
    this.#session.close();
  }
}
