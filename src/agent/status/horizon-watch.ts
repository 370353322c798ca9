/**
 * Watches the xmin horizon: the oldest transaction whose row versions VACUUM must keep.
 *
 * A primary checks once a minute. A standby checks once after its start and after each promotion of another
 * member, to release the horizons of leftover slots. Apart from that, a standby checks only while one of its
 * physical slots has an `xmin`, or while the primary reports a holder of the horizon.
 */
import type { Lsn } from "../../base/lsn.ts";
import { isOpen } from "../../cluster/observation.ts";
import {
  heldHorizonOf,
  type IdAges,
  type Obstacles,
  type Standstill,
  seeStandstill,
  wraparoundOf,
} from "../../cluster/status/obstacles.ts";
import { type IdleSince, leftHorizons, seeIdle } from "../../decision/replication/left-horizons.ts";
import type { OwnMember } from "../own-member.ts";
import type { SupervisorPort } from "../ports.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import { FOR_EVER, type Pause } from "../wakeable-loop.ts";

export interface HorizonServer {
  readonly supervisor: Pick<SupervisorPort, "request">;
  readonly idAges: () => Promise<IdAges>;
  readonly releaseHorizon: (slot: string) => Promise<void>;
}

export interface HorizonWatchOptions extends OwnMember {
  /** The local PostgreSQL. Null on a witness. */
  readonly local: HorizonServer | null;
}

const SOON_MS = 2_000;
/**
 * The normal check interval. The margin of the wraparound warning lasts for hours even on the busiest server.
 */
const AGES_MS = 60_000;
/**
 * How long a standby waits before it checks its slots. A client that still uses a slot on this server has
 * reconnected by then, because a standby retries every five seconds.
 */
const RETURN_MS = 15_000;

export class HorizonWatch extends LoopBase<HorizonWatchOptions> implements SideLoop {
  readonly name = "horizon";
  readonly atStop = "leave";
  readonly needsPostgres = true;
  readonly retryMs = [SOON_MS, AGES_MS] as const;
  found: Pick<Obstacles, "wraparound" | "horizon" | "holder"> = {};
  #standstill: Standstill | null = null;
  /**
   * The last result of `#stream`, and whether a check since that stream began has found no slot with a
   * horizon remaining.
   */
  #last: { readonly stream: string; isTended: boolean } | null = null;
  #idleSince: IdleSince = new Map();

  async turn(): Promise<Pause> {
    const { local } = this.options;
    if (local === null) return FOR_EVER;
    if (this.#isPrimary()) return this.#watchPrimary(local);
    const stream = this.#stream();
    const isAsked = stream !== null && this.#isHolderSought();
    if (!isAsked || this.found.holder === undefined) this.found = {};
    if (stream === null) return { until: () => this.#isPrimary() || this.#stream() !== null };
    if (stream !== this.#last?.stream) {
      this.#last = { stream, isTended: false };
      this.#idleSince = new Map();
      return { until: () => this.#isPrimary(), atMostMs: RETURN_MS };
    }
    if (isAsked || !this.#last.isTended) {
      const { holder, holdingSlots } = await this.#freeSlots(local);
      this.#last.isTended = holdingSlots.length === 0;
      this.found = isAsked && holder !== null ? { holder } : {};
    }
    const until = () => this.#stream() !== stream || this.#isHolderSought() !== isAsked;
    return isAsked || !this.#last.isTended ? { until, atMostMs: AGES_MS } : { until };
  }

  async #watchPrimary(local: HorizonServer): Promise<Pause> {
    const ages = await local.idAges();
    const nowMs = this.options.clock.nowMs();
    this.#standstill = seeStandstill(this.#standstill, ages, nowMs);
    const [wraparound, horizon] = [wraparoundOf(ages), heldHorizonOf(this.#standstill, ages, nowMs)];
    this.found = { ...(wraparound === null ? {} : { wraparound }), ...(horizon === null ? {} : { horizon }) };
    return wraparound === null ? { until: () => !this.#isPrimary(), atMostMs: AGES_MS } : SOON_MS;
  }

  /** Releases the horizons of leftover slots. @returns the server's ID ages and slots after that. */
  async #freeSlots(local: HorizonServer): Promise<IdAges> {
    const { consensus, clock, log } = this.options;
    const before = await local.idAges();
    const slots = before.holdingSlots;
    const idleSince = seeIdle(this.#idleSince, slots, clock.nowMs());
    this.#idleSince = idleSince;
    if (idleSince.size === 0) return before;
    const view = { spec: consensus.state.spec, slots, idleSince, timelineLsn: await timelineLsnOf(local) };
    const left = leftHorizons(view, clock.nowMs());
    for (const { name } of left) await local.releaseHorizon(name);
    const after = await local.idAges();
    for (const { name: slot, reason } of left) {
      if (after.holdingSlots.some(({ name, isActive }) => name === slot && !isActive))
        throw new Error(`the replication slot ${slot} still holds back VACUUM`);
      log.info("slots.horizon-released", { slot, why: reason });
    }
    return after;
  }

  #isPrimary(): boolean {
    return this.options.status()?.postgres.kind === "primary";
  }

  /**
   * Returns a key that identifies the server and its timeline. Returns null if the server is not a streaming
   * standby that accepts sessions. A standby that does not stream sends no feedback, and may become primary
   * in a moment.
   */
  #stream(): string | null {
    const { postgres, instance } = this.options.status() ?? {};
    const isFed = postgres?.kind === "standby" && postgres.walReceiver?.status === "streaming";
    return isFed && isOpen(postgres) ? `${instance} ${postgres.timeline}` : null;
  }

  #isHolderSought(): boolean {
    const { state, observations } = this.options.consensus;
    const theirs =
      state.reign === null ? undefined : observations.get(state.reign.primaryId)?.status.obstacles;
    return (theirs?.horizon ?? theirs?.wraparound)?.holder != null;
  }
}

/** Returns the LSN at which the server's present timeline began, or null on the first timeline. */
async function timelineLsnOf({ supervisor }: HorizonServer): Promise<Lsn | null> {
  const answer = await supervisor.request({ kind: "look" });
  if (!answer.ok) throw new Error(answer.message);
  return answer.look.ancestors.at(-1)?.endLsn ?? null;
}
