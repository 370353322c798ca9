/**
 * Runs on the primary. It reports when other clients leave too few WAL senders or connections for the
 * members, and terminates another client's process when a member is refused.
 */

import { type Crowd, type Crowding, crowdingOf } from "../../cluster/status/crowding.ts";
import {
  type Claim,
  claimsOn,
  decideEvictions,
  memberCrowdedOut,
} from "../../decision/replication/make-room.ts";
import type { Askable } from "../../supervisor/socket/ask.ts";
import type { OwnMember } from "../own-member.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import type { Pause } from "../wakeable-loop.ts";

export interface CrowdWatchOptions extends OwnMember {
  readonly supervisor: Askable;
  /** The queries to the local PostgreSQL. Each rejects if the server does not answer. */
  readonly server: {
    crowd(deadlineMs: number): Promise<Crowd>;
    /**
     * Terminates a WAL sender or an idle session. Returns false if that process is gone, or if the session is
     * no longer idle.
     */
    evict(pid: number, deadlineMs: number): Promise<boolean>;
  };
}

const TURN_MS = 5_000;
/**
 * The interval while a member is being refused. A standby retries ten times a second, so it usually
 * reconnects before the consumer that was terminated.
 */
const CLAIMED_MS = 250;
/**
 * The interval while a member waits only for a connection. It is longer, because each iteration may cost an
 * application a session.
 */
const SESSIONS_MS = 1_000;
/**
 * How long a refusal is remembered. A member reports a refused rewind only until it has started its server
 * again, which takes just a moment.
 */
const REMEMBERED_MS = 1_500;
const DEADLINE_MS = 1_000;

export class CrowdWatch extends LoopBase<CrowdWatchOptions> implements SideLoop {
  readonly name = "crowding";
  readonly needsPostgres = true;
  readonly retryMs = SESSIONS_MS;
  readonly reports = () => ({ crowding: this.#crowding });
  /** The shortages on this primary. Null if there are none, or if this member is not the primary. */
  #crowding: Crowding | null = null;
  #rewind: { readonly claim: Claim; readonly atMs: number } | null = null;
  #crowdedOut: { readonly member: string; readonly atMs: number } | null = null;

  onChange(): void {
    this.#claims();
    this.#refusedMember();
  }

  /**
   * Returns the name of a member that was just refused for too many clients, or null. It is also called at
   * each change in consensus, so that no refusal is missed.
   */
  #refusedMember(): string | null {
    const { selfId, consensus, status, clock } = this.options;
    const isFull = status()?.checks?.refusal?.cause === "full";
    const member = memberCrowdedOut(consensus.state, consensus.observations, selfId, isFull);
    if (member !== null) this.#crowdedOut = { member, atMs: clock.nowMs() };
    const last = this.#crowdedOut;
    return last !== null && clock.nowMs() - last.atMs < REMEMBERED_MS ? last.member : null;
  }

  /**
   * Has the supervisor terminate stalled logins. That needs no SQL session, which matters because this
   * member's login is refused as well.
   */
  async #endStalledLogins(member: string): Promise<void> {
    const answer = await this.options.supervisor.request({ kind: "end-stalled-logins" });
    // A supervisor of an older release refuses the request.
    if (answer.ok && answer.endedLogins > 0)
      this.options.log.warn("member.room-made", {
        of: "stalled-logins",
        for: member,
        count: answer.endedLogins,
      });
  }

  /**
   * Returns the WAL senders and connections that members are waiting for. It is also called at each change in
   * consensus, so that no claim is missed.
   */
  #claims(): readonly Claim[] {
    const { selfId, consensus, clock } = this.options;
    const claims = claimsOn(consensus.state, consensus.observations, selfId);
    const claim = claims.find(({ of }) => of === "connection");
    if (claim !== undefined) this.#rewind = { claim, atMs: clock.nowMs() };
    if (claim !== undefined || this.#rewind === null) return claims;
    return clock.nowMs() - this.#rewind.atMs < REMEMBERED_MS ? [...claims, this.#rewind.claim] : claims;
  }

  async turn(): Promise<Pause> {
    const { selfId, consensus, status, server, log } = this.options;
    const isPrimary = () => status()?.postgres.kind === "primary";
    const claims = () => this.#claims();
    if (!isPrimary()) {
      this.#crowding = null;
      return { until: isPrimary };
    }
    const refused = this.#refusedMember();
    if (refused !== null) await this.#endStalledLogins(refused);
    const crowd = await server.crowd(DEADLINE_MS);
    const standbys = consensus.state.members.filter(({ id, kind }) => kind === "data" && id !== selfId);
    this.#crowding = crowdingOf(crowd, standbys.length);
    for (const { of, member, pid, role, application } of decideEvictions(claims(), crowd)) {
      if (await server.evict(pid, DEADLINE_MS))
        log.warn("member.room-made", { of, for: member, pid, role, application });
    }
    const waiting = claims();
    if (waiting.length > 0) return waiting.some(({ of }) => of === "sender") ? CLAIMED_MS : SESSIONS_MS;
    const isRefusing = () => this.#refusedMember() !== null;
    if (isRefusing()) return CLAIMED_MS;
    return { until: () => !isPrimary() || claims().length > 0 || isRefusing(), atMostMs: TURN_MS };
  }
}
