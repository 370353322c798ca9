/**
 * Warms the cache of a standby that may become primary. The loop fetches the primary's list of hot blocks,
 * and has the supervisor read those blocks into the kernel's page cache.
 */

import { defined } from "../../base/assert.ts";
import type { MemberId } from "../../base/ids.ts";
import { inBatches } from "../../base/in-batches.ts";
import type { Ask } from "../../cluster/host-calls.ts";
import { isOpen } from "../../cluster/observation.ts";
import { HOT_BLOCKS } from "../../cluster/replication/calls.ts";
import { whyNeverPrimary } from "../../cluster/replication/delays.ts";
import { BATCH_PARTS, type CacheStatus, type HotPart } from "../../cluster/replication/hot-blocks.ts";
import { memberById } from "../../cluster/state.ts";
import { bytesOf, type PartPlan, paceMsOf, planPart, TIERS } from "../../decision/replication/warming.ts";
import { type Askable, ask } from "../../supervisor/socket/ask.ts";
import type { OwnMember } from "../own-member.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import { FOR_EVER, type Pause } from "../wakeable-loop.ts";

export interface WarmLoopOptions extends OwnMember {
  readonly supervisor: Askable;
  readonly ask: Ask;
}

/**
 * The interval between checks of the cache. Replay, queries and backups evict blocks even while the list
 * stays the same.
 */
const RECHECK_MS = 300_000;
/**
 * The share of the memory available for the page cache that hot blocks may take. The rest is for the
 * standby's own queries and its WAL.
 */
const MEMORY_SHARE = 0.75;
/**
 * The most runs of adjacent blocks in one request to the supervisor. The loop can stop only between requests,
 * so a request must be short even on a slow disk.
 */
const STEP_RUNS = 32;

export class WarmLoop extends LoopBase<WarmLoopOptions> implements SideLoop {
  readonly name = "warm-standby";
  readonly needsPostgres = true;
  readonly atStop = "leave";
  readonly retryMs = [2_000, 60_000] as const;
  readonly reports = () => ({ cache: this.#offer === null ? null : this.#cache });
  #cache: CacheStatus | null = null;
  /** The time from which blocks that are already cached are read again. */
  #touchAtMs = Number.NEGATIVE_INFINITY;
  #isClosed = false;

  close(): void {
    this.#isClosed = true;
  }

  get #isOn(): boolean {
    const { selfId, consensus, status } = this.options;
    const { spec } = consensus.state;
    if (this.#isClosed || spec.cache?.warmStandbys !== true) return false;
    const member = memberById(consensus.state, selfId);
    return member !== undefined && whyNeverPrimary(spec, member) === null && isOpen(status()?.postgres);
  }

  /**
   * The primary, and the time of the list of hot blocks that it offers. Null if this member has no list to
   * read.
   */
  get #offer(): { readonly primaryId: MemberId; readonly listedAt: string } | null {
    const { selfId, consensus } = this.options;
    const { reign } = consensus.state;
    if (!this.#isOn || reign === null || reign.fence !== null || reign.primaryId === selfId) return null;
    const listedAt = consensus.observations.get(reign.primaryId)?.status.hotBlocksAt;
    return listedAt === undefined ? null : { primaryId: reign.primaryId, listedAt };
  }

  wakesOn(): string {
    return this.#offer?.listedAt ?? "";
  }

  async turn(): Promise<Pause> {
    const offer = this.#offer;
    if (offer === null) {
      this.#cache = null;
      return FOR_EVER;
    }
    const parts = await this.#fetch(offer.primaryId);
    if (await this.#measure(parts, offer.listedAt)) return RECHECK_MS;
    await this.#read(parts);
    await this.#measure(parts, offer.listedAt);
    return RECHECK_MS;
  }

  /**
   * Fetches the primary's list in batches. If the primary replaces the list meanwhile, the later batches come
   * from the new list. That is harmless, because a new list starts another iteration anyway.
   */
  async #fetch(primaryId: MemberId): Promise<readonly HotPart[]> {
    for (const parts: HotPart[] = []; ; ) {
      const batch = await this.options.ask(primaryId, HOT_BLOCKS, { from: parts.length });
      if (!batch.ok) throw new Error(`the primary has not sent its list of hot blocks: ${batch.error}`);
      parts.push(...batch.value);
      if (batch.value.length < BATCH_PARTS) return parts;
    }
  }

  /**
   * Checks whether to continue with a tier of the list. After a promotion only the hottest tier is finished,
   * because clients will need those blocks at once. Reading the other tiers would only compete with clients
   * for the disk.
   */
  #goesOn(tier: number): boolean {
    return tier === 0 ? this.#isOn : this.#offer !== null;
  }

  /**
   * Yields the missing and the cached blocks of each file part, hottest tier first, until the share of memory
   * is used up.
   */
  async *#plans(parts: readonly HotPart[]): AsyncGenerator<PartPlan & { readonly tier: number }> {
    const { supervisor } = this.options;
    let plannedBytes = 0;
    for (const tier of TIERS) {
      const ofTier = parts.filter(({ tiers }) => tiers[tier] !== "");
      for (const batch of inBatches(ofTier, BATCH_PARTS)) {
        if (!this.#goesOn(tier)) return;
        const { found, roomBytes } = await ask(supervisor, { kind: "find-cached", parts: batch });
        for (const [index, part] of batch.entries()) {
          const here = defined(found[index], "the supervisor answers for each part");
          const plan = planPart(part, tier, here, MEMORY_SHARE * roomBytes - plannedBytes);
          plannedBytes += bytesOf(plan.missing) + bytesOf(plan.cached);
          yield { ...plan, tier };
          if (plan.isCut) return;
        }
      }
    }
  }

  /**
   * Measures how much of the list is cached, for the member's status.
   * @returns true if no block is missing.
   */
  async #measure(parts: readonly HotPart[], listedAt: string): Promise<boolean> {
    const cache = { listedAt, wantedBytes: 0, cachedBytes: 0, isMemoryShort: false };
    for await (const { missing, cached, isCut } of this.#plans(parts)) {
      cache.wantedBytes += bytesOf(missing) + bytesOf(cached);
      cache.cachedBytes += bytesOf(cached);
      cache.isMemoryShort = isCut;
    }
    // If the list was withdrawn meanwhile, the count has stopped early, and is not reported.
    this.#cache = this.#offer === null ? null : cache;
    return cache.cachedBytes === cache.wantedBytes;
  }

  /**
   * Reads the missing blocks at a limited rate. The kernel first evicts blocks that were read only once and
   * long ago, which would be the hottest blocks. So cached blocks are read again too, but only as often as
   * reads at the limited rate could replace them all.
   */
  async #read(parts: readonly HotPart[]): Promise<void> {
    const { supervisor, clock } = this.options;
    const isTouching = clock.nowMs() >= this.#touchAtMs;
    if (isTouching) this.#touchAtMs = clock.nowMs();
    for await (const { path, tier, missing, cached } of this.#plans(parts)) {
      if (isTouching) this.#touchAtMs += paceMsOf(cached) + paceMsOf(missing);
      for (const all of isTouching ? [cached, missing] : [missing])
        for (const runs of inBatches(all, STEP_RUNS)) {
          if (!this.#goesOn(tier)) return;
          const untilMs = clock.nowMs() + paceMsOf(runs);
          await ask(supervisor, { kind: "read-blocks", path, runs });
          if (all === missing) await clock.sleep(Math.max(0, untilMs - clock.nowMs()));
        }
    }
  }
}
