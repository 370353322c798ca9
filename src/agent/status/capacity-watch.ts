/**
 * Runs on the primary. It reports when other clients leave too few WAL senders or connections for the
 * members, and terminates another client's WAL sender or stalled login when a member is refused.
 */

import {
  type ConnectionShortages,
  type ConnectionUsage,
  shortagesOf,
} from "../../cluster/status/connection-shortage.ts";
import {
  connectionNeedsOn,
  decideEvictions,
  memberRefusedForCapacity,
} from "../../decision/replication/decide-evictions.ts";
import type { SupervisorRequester } from "../../supervisor/socket/ask.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import type { ThisMember } from "../this-member.ts";
import type { IterationPause } from "../wakeable-loop.ts";

export interface ConnectionShortageWatchOptions extends ThisMember {
  readonly supervisor: SupervisorRequester;
  /** The queries to the local PostgreSQL. Each rejects if the server does not answer. */
  readonly server: {
    crowd(deadlineMs: number): Promise<ConnectionUsage>;
    /** Terminates a WAL sender. Returns false if that process is gone. */
    evict(pid: number, deadlineMs: number): Promise<boolean>;
  };
}

const IDLE_INTERVAL_MS = 5_000;
/**
 * The interval while a member is being refused. A standby retries ten times a second, so it usually
 * reconnects before the consumer that was terminated.
 */
const URGENT_INTERVAL_MS = 250;
const RETRY_MS = 1_000;
/**
 * How long a refusal is remembered. A member reports a refused rewind only until it has started its server
 * again, which takes just a moment.
 */
const REFUSAL_MEMORY_MS = 1_500;
const DEADLINE_MS = 1_000;

export class ConnectionShortageWatch extends LoopBase<ConnectionShortageWatchOptions> implements SideLoop {
  readonly name = "crowding";
  readonly needsPostgres = true;
  readonly retryMs = RETRY_MS;
  readonly reports = () => ({ crowding: this.#shortages });
  /** The shortages on this primary. Null if there are none, or if this member is not the primary. */
  #shortages: ConnectionShortages | null = null;
  #lastRefusedMember: { readonly member: string; readonly atMs: number } | null = null;

  onChange(): void {
    this.#refusedMember();
  }

  /**
   * Returns the name of a member that was just refused for too many clients, or null. It is also called at
   * each change in consensus, so that no refusal is missed.
   */
  #refusedMember(): string | null {
    const { selfId, consensus, status, clock } = this.options;
    const isFull = status()?.checks?.refusal?.cause === "full";
    const member = memberRefusedForCapacity(consensus.state, consensus.observations, selfId, isFull);
    if (member !== null) this.#lastRefusedMember = { member, atMs: clock.nowMs() };
    const last = this.#lastRefusedMember;
    return last !== null && clock.nowMs() - last.atMs < REFUSAL_MEMORY_MS ? last.member : null;
  }

  /**
   * Has the supervisor terminate stalled logins. That needs no SQL session, which matters because this
   * member's login is refused as well.
   */
  async #terminateStalledLogins(member: string): Promise<void> {
    const answer = await this.options.supervisor.request({ kind: "end-stalled-logins" });
    if (answer.ok && answer.endedLogins > 0)
      this.options.log.warn("member.room-made", {
        of: "stalled-logins",
        for: member,
        count: answer.endedLogins,
      });
  }

  async iterate(): Promise<IterationPause> {
    const { selfId, consensus, status, server, log } = this.options;
    const isPrimary = () => status()?.postgres.kind === "primary";
    const claims = () => connectionNeedsOn(consensus.state, consensus.observations, selfId);
    if (!isPrimary()) {
      this.#shortages = null;
      return { until: isPrimary };
    }
    const refusedName = this.#refusedMember();
    if (refusedName !== null) await this.#terminateStalledLogins(refusedName);
    const usage = await server.crowd(DEADLINE_MS);
    const standbys = consensus.state.members.filter(({ id, kind }) => kind === "data" && id !== selfId);
    this.#shortages = shortagesOf(usage, standbys.length);
    for (const { member, pid, role, application } of decideEvictions(claims(), usage)) {
      if (await server.evict(pid, DEADLINE_MS))
        log.warn("member.room-made", { of: "sender", for: member, pid, role, application });
    }
    const isRefusing = () => this.#refusedMember() !== null;
    if (claims().length > 0 || isRefusing()) return URGENT_INTERVAL_MS;
    return { until: () => !isPrimary() || claims().length > 0 || isRefusing(), atMostMs: IDLE_INTERVAL_MS };
  }
}
