/**
 * Ends the sessions that former members still have on the local PostgreSQL. Their certificates open no new ones: `pg_ident.conf` names the
 * members of today. But a session is checked only when it begins.
 */

import type { Log } from "../base/log.ts";
import type { Consensus } from "../cluster/consensus.ts";
import { commonNameOf } from "../cluster/identity/common-name.ts";
import type { SideLoop } from "./side-loops.ts";
import type { Pause } from "./wakeable-loop.ts";

export interface FormerMembersOptions {
  readonly consensus: Pick<Consensus, "state">;
  /** Ends the sessions of these certificates. Rejects if PostgreSQL does not answer. @returns how many there were. */
  readonly endSessions: (commonNames: readonly string[], deadlineMs: number) => Promise<number>;
  readonly log: Log;
}

const DEADLINE_MS = 5_000;
/** PostgreSQL may not have read its new files yet. */
const AGAIN_MS = 5_000;
const CALM_MS = 60_000;

export class FormerMembers implements SideLoop {
  readonly name = "former-members";
  readonly needsPostgres = true;
  readonly retryMs = [AGAIN_MS, AGAIN_MS] as const;
  readonly #options: FormerMembersOptions;
  #seen: string | undefined;

  constructor(options: FormerMembersOptions) {
    this.#options = options;
  }

  wakesOn(): string {
    return this.#newest ?? "";
  }

  get #newest(): string | undefined {
    return this.#options.consensus.state.removed?.at(-1)?.id;
  }

  async turn(): Promise<Pause> {
    const { consensus, endSessions, log } = this.#options;
    const { removed = [] } = consensus.state;
    if (removed.length === 0) return { until: () => this.#newest !== undefined };
    const isNews = this.#newest !== this.#seen;
    this.#seen = this.#newest;
    const names = removed.map(({ id }) => commonNameOf(id));
    const ended = await endSessions(names, DEADLINE_MS);
    if (ended > 0) log.warn("former-members.sessions-ended", { ended });
    return isNews || ended > 0 ? AGAIN_MS : CALM_MS;
  }
}
