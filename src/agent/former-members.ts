/**
 * Ends the sessions that former members still have on the local PostgreSQL. Their certificates open no new ones: `pg_ident.conf` names the
 * members of today. But a session is checked only when it begins.
 */

import { commonNameOf } from "../cluster/identity/common-name.ts";
import type { OwnMember } from "./own-member.ts";
import { LoopBase, type SideLoop } from "./side-loops.ts";
import type { Pause } from "./wakeable-loop.ts";

export interface FormerMembersOptions extends OwnMember {
  /** Ends the sessions of these certificates. Rejects if PostgreSQL does not answer. @returns how many there were. */
  readonly server: { endSessionsOf(commonNames: readonly string[], deadlineMs: number): Promise<number> };
}

const DEADLINE_MS = 5_000;
/** PostgreSQL may not have read its new files yet. */
const AGAIN_MS = 5_000;
const CALM_MS = 60_000;

export class FormerMembers extends LoopBase<FormerMembersOptions> implements SideLoop {
  readonly name = "former-members";
  readonly needsPostgres = true;
  readonly retryMs = AGAIN_MS;
  #seen: string | undefined;

  wakesOn(): string {
    return this.#newest ?? "";
  }

  get #newest(): string | undefined {
    return this.options.consensus.state.removed?.at(-1)?.id;
  }

  async turn(): Promise<Pause> {
    const { consensus, server, log } = this.options;
    const { removed = [] } = consensus.state;
    if (removed.length === 0) return { until: () => this.#newest !== undefined };
    const isNews = this.#newest !== this.#seen;
    this.#seen = this.#newest;
    const names = removed.map(({ id }) => commonNameOf(id));
    const ended = await server.endSessionsOf(names, DEADLINE_MS);
    if (ended > 0) log.warn("former-members.sessions-ended", { ended });
    return isNews || ended > 0 ? AGAIN_MS : CALM_MS;
  }
}
