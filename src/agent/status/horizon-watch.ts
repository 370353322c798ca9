/**
 * Watches the xmin horizon: the oldest transaction whose row versions VACUUM must keep.
 *
 * A primary checks once a minute. A standby checks once after its start and after each promotion of another
 * member, to release the horizons of leftover slots. Apart from that, a standby checks only while one of its
 * physical slots has an `xmin`, or while the primary reports a holder of the horizon.
 */
import type { Lsn } from "../../base/lsn.ts";
import { acceptsSessions } from "../../cluster/observation.ts";
import {
  type HorizonStall,
  heldHorizonOf,
  type Obstacles,
  type TransactionIdAges,
  trackHorizonStall,
  wraparoundOf,
} from "../../cluster/status/obstacles.ts";
import {
  findStaleHorizons,
  type IdleSinceBySlot,
  updateIdleSince,
} from "../../decision/replication/stale-horizons.ts";
import type { SupervisorPort } from "../ports.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import type { ThisMember } from "../this-member.ts";
import { IDLE_FOREVER, type IterationPause } from "../wakeable-loop.ts";

export interface HorizonServer {
  readonly supervisor: Pick<SupervisorPort, "request">;
  readonly idAges: () => Promise<TransactionIdAges>;
  readonly releaseHorizon: (slot: string) => Promise<void>;
}

export interface HorizonWatchOptions extends ThisMember {
  /** The local PostgreSQL. Null on a witness. */
  readonly local: HorizonServer | null;
}

const SHORT_INTERVAL_MS = 2_000;
/**
 * The normal check interval. The margin of the wraparound warning lasts for hours even on the busiest server.
 */
const CHECK_INTERVAL_MS = 60_000;
/**
 * How long a standby waits before it checks its slots. A client that still uses a slot on this server has
 * reconnected by then, because a standby retries every five seconds.
 */
const RECONNECT_WAIT_MS = 15_000;

export class HorizonWatch extends LoopBase<HorizonWatchOptions> implements SideLoop {
  readonly name = "horizon";
  readonly iterationOnStop = "leave";
  readonly needsPostgres = true;
  readonly retryMs = [SHORT_INTERVAL_MS, CHECK_INTERVAL_MS] as const;
  findings: Pick<Obstacles, "wraparound" | "horizon" | "holder"> = {};
  #horizonStall: HorizonStall | null = null;
  /**
   * The server instance and timeline with which this standby last streamed, and whether a check since that
   * stream began has found no slot with an xmin horizon remaining.
   */
  #lastStream: { readonly stream: string; areSlotsClear: boolean } | null = null;
  #idleSince: IdleSinceBySlot = new Map();

  async iterate(): Promise<IterationPause> {
    const { local } = this.options;
    if (local === null) return IDLE_FOREVER;
    if (this.#isPrimary()) return this.#watchPrimary(local);
    const stream = this.#streamingInstanceAndTimeline();
    const shouldReportHolder = stream !== null && this.#primaryReportsHolder();
    if (!shouldReportHolder || this.findings.holder === undefined) this.findings = {};
    if (stream === null)
      return { until: () => this.#isPrimary() || this.#streamingInstanceAndTimeline() !== null };
    if (stream !== this.#lastStream?.stream) {
      this.#lastStream = { stream, areSlotsClear: false };
      this.#idleSince = new Map();
      return { until: () => this.#isPrimary(), atMostMs: RECONNECT_WAIT_MS };
    }
    if (shouldReportHolder || !this.#lastStream.areSlotsClear) {
      const { holder, holdingSlots } = await this.#releaseStaleHorizons(local);
      this.#lastStream.areSlotsClear = holdingSlots.length === 0;
      this.findings = shouldReportHolder && holder !== null ? { holder } : {};
    }
    const until = () =>
      this.#streamingInstanceAndTimeline() !== stream || this.#primaryReportsHolder() !== shouldReportHolder;
    return shouldReportHolder || !this.#lastStream.areSlotsClear
      ? { until, atMostMs: CHECK_INTERVAL_MS }
      : { until };
  }

  async #watchPrimary(local: HorizonServer): Promise<IterationPause> {
    const ages = await local.idAges();
    const nowMs = this.options.clock.nowMs();
    this.#horizonStall = trackHorizonStall(this.#horizonStall, ages, nowMs);
    const [wraparound, horizon] = [wraparoundOf(ages), heldHorizonOf(this.#horizonStall, ages, nowMs)];
    this.findings = {
      ...(wraparound === null ? {} : { wraparound }),
      ...(horizon === null ? {} : { horizon }),
    };
    return wraparound === null
      ? { until: () => !this.#isPrimary(), atMostMs: CHECK_INTERVAL_MS }
      : SHORT_INTERVAL_MS;
  }

  /** Releases the horizons of leftover slots. @returns the server's ID ages and slots after that. */
  async #releaseStaleHorizons(local: HorizonServer): Promise<TransactionIdAges> {
    const { consensus, clock, log } = this.options;
    const agesBefore = await local.idAges();
    const slots = agesBefore.holdingSlots;
    const idleSince = updateIdleSince(this.#idleSince, slots, clock.nowMs());
    this.#idleSince = idleSince;
    if (idleSince.size === 0) return agesBefore;
    const view = {
      spec: consensus.state.spec,
      slots,
      idleSince,
      timelineLsn: await timelineStartLsnOf(local),
    };
    const staleSlots = findStaleHorizons(view, clock.nowMs());
    for (const { name } of staleSlots) await local.releaseHorizon(name);
    const agesAfter = await local.idAges();
    for (const { name: slot, reason } of staleSlots) {
      if (agesAfter.holdingSlots.some(({ name, isActive }) => name === slot && !isActive))
        throw new Error(`the replication slot ${slot} still holds back VACUUM`);
      log.info("slots.horizon-released", { slot, why: reason });
    }
    return agesAfter;
  }

  #isPrimary(): boolean {
    return this.options.status()?.postgres.kind === "primary";
  }

  /**
   * Returns the server instance and its timeline as one text. Returns null if the server is not a streaming
   * standby that accepts sessions. A standby that does not stream sends no feedback, and may become primary
   * in a moment.
   */
  #streamingInstanceAndTimeline(): string | null {
    const { postgres, instance } = this.options.status() ?? {};
    const isStreaming = postgres?.kind === "standby" && postgres.walReceiver?.status === "streaming";
    return isStreaming && acceptsSessions(postgres) ? `${instance} ${postgres.timeline}` : null;
  }

  #primaryReportsHolder(): boolean {
    const { state, observations } = this.options.consensus;
    const primaryObstacles =
      state.reign === null ? undefined : observations.get(state.reign.primaryId)?.status.obstacles;
    return (primaryObstacles?.horizon ?? primaryObstacles?.wraparound)?.holder != null;
  }
}

/** Returns the LSN at which the server's present timeline began, or null on the first timeline. */
async function timelineStartLsnOf({ supervisor }: HorizonServer): Promise<Lsn | null> {
  const answer = await supervisor.request({ kind: "look" });
  if (!answer.ok) throw new Error(answer.message);
  return answer.look.ancestors.at(-1)?.endLsn ?? null;
}
