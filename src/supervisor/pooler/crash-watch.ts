/**
 * Notices a crash of the primary as early as PgBouncer does, long before a member can say so: by a session through the pooler that does
 * nothing. Each login that PgBouncer tries in between costs queries that could have waited.
 */
import type { Clock } from "../../base/clock.ts";
import { POOLER_ROLE } from "../../cluster/pooler/pooler-access.ts";
import { PoolerSession } from "../../postgres/pooler/pooler-session.ts";
import { OWN_NAMES } from "../../postgres/pooler/render-pooler.ts";

const ANSWER_MS = 3_000;

export class CrashWatch {
  readonly #session: PoolerSession;
  #state: "closed" | "opening" | "open" = "closed";

  constructor(socketPath: string, clock: Clock, onLost: () => void) {
    const place = { socketPath, user: POOLER_ROLE, database: OWN_NAMES.watch };
    this.#session = new PoolerSession(place, clock, () => {
      if (this.#state !== "open") return;
      this.close();
      onLost();
    });
  }

  /** If it is not open. Where that fails, the pooler's check fails too, and says why. */
  open(): void {
    if (this.#state !== "closed") return;
    this.#state = "opening";
    const settle = (state: "closed" | "open") => () => {
      if (this.#state === "opening") this.#state = state;
    };
    this.#session.query("SET idle_session_timeout = 0", ANSWER_MS).then(settle("open"), settle("closed"));
  }

  close(): void {
    this.#state = "closed";
    this.#session.close();
  }
}
