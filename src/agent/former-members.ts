/**
 * Ends the sessions that former members still have on the local PostgreSQL. Their certificates open no new ones: `pg_ident.conf` names the
 * members of today. But a session is checked only when it begins.
 */
import type { Clock } from "../base/clock.ts";
import type { Log } from "../base/log.ts";
import type { Consensus } from "../cluster/consensus.ts";
import { commonNameOf } from "../cluster/identity/common-name.ts";
import { type Pause, WakeableLoop } from "./wakeable-loop.ts";

export interface FormerMembersOptions {
  readonly consensus: Pick<Consensus, "state" | "onChange">;
  /** Ends the sessions of these certificates. Rejects if PostgreSQL does not answer. @returns how many there were. */
  readonly endSessions: (commonNames: readonly string[], deadlineMs: number) => Promise<number>;
  readonly clock: Clock;
  readonly log: Log;
}

const DEADLINE_MS = 5_000;
/** PostgreSQL may not have read its new files yet. */
const AGAIN_MS = 5_000;
const CALM_MS = 60_000;

export class FormerMembers {
  readonly #options: FormerMembersOptions;
  readonly #loop: WakeableLoop;
  #seen: string | undefined;

  constructor(options: FormerMembersOptions) {
    this.#options = options;
    this.#loop = new WakeableLoop(options.clock, () => this.#turn());
  }

  start(): void {
    this.#loop.startWith(this.#options.consensus, () => this.#newest ?? "");
  }

  stop(): Promise<void> {
    return this.#loop.stop();
  }

  get #newest(): string | undefined {
    return this.#options.consensus.state.removed?.at(-1)?.id;
  }

  async #turn(): Promise<Pause> {
    const { consensus, endSessions, log } = this.#options;
    const { removed = [] } = consensus.state;
    if (removed.length === 0) return { until: () => this.#newest !== undefined };
    const isNews = this.#newest !== this.#seen;
    this.#seen = this.#newest;
    try {
      const names = removed.map(({ id }) => commonNameOf(id));
      const ended = await endSessions(names, DEADLINE_MS);
      if (ended > 0) log.warn("former-members.sessions-ended", { ended });
      return isNews || ended > 0 ? AGAIN_MS : CALM_MS;
    } catch (error) {
      log.debug("former-members.not-looked", { error: String(error) });
      return AGAIN_MS;
    }
  }
}
