/** On the primary: tells when others leave members too few WAL senders or connections, and makes room for one that is kept out. */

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
  /** Each rejects if the server does not answer. */
  readonly server: {
    crowd(deadlineMs: number): Promise<Crowd>;
    /** False: that process is gone, or at work. */
    evict(pid: number, deadlineMs: number): Promise<boolean>;
  };
}

const TURN_MS = 5_000;
/** While a member waits. A standby tries ten times a second, so it mostly comes before a consumer that was ended. */
const CLAIMED_MS = 250;
/** Each turn may cost an application a session. */
const SESSIONS_MS = 1_000;
/** A member tells of a refused rewind only until it has started its server again, which takes a moment. */
const REMEMBERED_MS = 1_500;
const DEADLINE_MS = 1_000;

export class CrowdWatch extends LoopBase<CrowdWatchOptions> implements SideLoop {
  readonly name = "crowding";
  readonly needsPostgres = true;
  readonly retryMs = SESSIONS_MS;
  readonly reports = () => ({ crowding: this.#crowding });
  /** Null: there is room, or this is no primary. */
  #crowding: Crowding | null = null;
  #rewind: { readonly claim: Claim; readonly atMs: number } | null = null;
  #crowdedOut: { readonly member: string; readonly atMs: number } | null = null;

  onChange(): void {
    this.#claims();
    this.#refusedMember();
  }

  /** Asked at each change in consensus too. Null: nobody has just been refused for too many clients. */
  #refusedMember(): string | null {
    const { selfId, consensus, status, clock } = this.options;
    const isFull = status()?.checks?.refusal?.cause === "full";
    const member = memberCrowdedOut(consensus.state, consensus.observations, selfId, isFull);
    if (member !== null) this.#crowdedOut = { member, atMs: clock.nowMs() };
    const last = this.#crowdedOut;
    return last !== null && clock.nowMs() - last.atMs < REMEMBERED_MS ? last.member : null;
  }

  /** Needs no session, because the member's own login is refused as well. */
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

  /** Asked at each change in consensus, so that none is missed. */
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
