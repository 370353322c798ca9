/**
 * Terminates the sessions that removed members still have on the local PostgreSQL. Their certificates cannot
 * open new sessions, because `pg_ident.conf` names only the current members. But PostgreSQL authenticates a
 * session only when it starts.
 */

import { commonNameOf } from "../cluster/identity/common-name.ts";
import { LoopBase, type SideLoop } from "./side-loops.ts";
import type { ThisMember } from "./this-member.ts";
import type { IterationPause } from "./wakeable-loop.ts";

export interface RemovedMemberSessionsOptions extends ThisMember {
  /**
   * `endSessionsOf` terminates the sessions of the certificates with these common names, and returns how many
   * there were. It rejects if PostgreSQL does not answer.
   */
  readonly server: { endSessionsOf(commonNames: readonly string[], deadlineMs: number): Promise<number> };
}

const TERMINATE_DEADLINE_MS = 5_000;
/**
 * The delay before sessions are searched again after a removal or a termination, because PostgreSQL may not
 * have reloaded `pg_ident.conf` yet.
 */
const RECHECK_MS = 5_000;
const IDLE_INTERVAL_MS = 60_000;

export class RemovedMemberSessionsLoop extends LoopBase<RemovedMemberSessionsOptions> implements SideLoop {
  readonly name = "former-members";
  readonly needsPostgres = true;
  readonly retryMs = RECHECK_MS;
  #handledRemovedId: string | undefined;

  wakeKey(): string {
    return this.#newestRemovedId ?? "";
  }

  get #newestRemovedId(): string | undefined {
    return this.options.consensus.state.removed?.at(-1)?.id;
  }

  async iterate(): Promise<IterationPause> {
    const { consensus, server, log } = this.options;
    const { removed = [] } = consensus.state;
    if (removed.length === 0) return { until: () => this.#newestRemovedId !== undefined };
    const isNewRemoval = this.#newestRemovedId !== this.#handledRemovedId;
    this.#handledRemovedId = this.#newestRemovedId;
    const names = removed.map(({ id }) => commonNameOf(id));
    const terminatedCount = await server.endSessionsOf(names, TERMINATE_DEADLINE_MS);
    if (terminatedCount > 0) log.warn("former-members.sessions-ended", { ended: terminatedCount });
    return isNewRemoval || terminatedCount > 0 ? RECHECK_MS : IDLE_INTERVAL_MS;
  }
}
