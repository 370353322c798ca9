/**
 * Warms the cache of a standby that may become primary. The loop fetches the primary's list of hot blocks,
 * and has the supervisor read those blocks into the kernel's page cache.
 */

import { defined } from "../../base/assert.ts";
import type { MemberId } from "../../base/ids.ts";
import { inBatches } from "../../base/in-batches.ts";
import type { CallHost } from "../../cluster/host-calls.ts";
import { acceptsSessions } from "../../cluster/observation.ts";
import { HOT_BLOCKS } from "../../cluster/replication/calls.ts";
import { whyNeverPrimary } from "../../cluster/replication/delays.ts";
import {
  type CacheStatus,
  FILE_RANGES_PER_BATCH_MAX,
  type HotFileRange,
} from "../../cluster/replication/hot-blocks.ts";
import { memberById } from "../../cluster/state.ts";
import {
  bytesOf,
  type FileRangeReadPlan,
  HOTNESS_TIERS,
  minimumReadMsOf,
  planFileRangeReads,
} from "../../decision/replication/warming.ts";
import { ask, type SupervisorRequester } from "../../supervisor/socket/ask.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import type { ThisMember } from "../this-member.ts";
import { IDLE_FOREVER, type IterationPause } from "../wakeable-loop.ts";

export interface WarmLoopOptions extends ThisMember {
  readonly supervisor: SupervisorRequester;
  readonly ask: CallHost;
}

/**
 * The interval between checks of the cache. Replay, queries and backups evict blocks even while the list
 * stays the same.
 */
const RECHECK_INTERVAL_MS = 300_000;
/**
 * The share of the memory available for the page cache that hot blocks may take. The rest is for the
 * standby's own queries and its WAL.
 */
const PAGE_CACHE_SHARE_MAX = 0.75;
/**
 * The most runs of adjacent blocks in one request to the supervisor. The loop can stop only between requests,
 * so a request must be short even on a slow disk.
 */
const BLOCK_RUNS_PER_REQUEST = 32;

export class WarmLoop extends LoopBase<WarmLoopOptions> implements SideLoop {
  readonly name = "warm-standby";
  readonly needsPostgres = true;
  readonly iterationOnStop = "leave";
  readonly retryMs = [2_000, 60_000] as const;
  readonly isBestEffort = () => this.options.consensus.state.spec.cache?.ifPossible === true;
  readonly reports = () => ({ cache: this.#primaryHotBlockList === null ? null : this.#cacheStatus });
  #cacheStatus: CacheStatus | null = null;
  /** The time from which blocks that are already cached are read again. */
  #nextRereadAtMs = Number.NEGATIVE_INFINITY;
  #isClosed = false;

  close(): void {
    this.#isClosed = true;
  }

  get #isEnabled(): boolean {
    const { selfId, consensus, status } = this.options;
    const { spec } = consensus.state;
    if (this.#isClosed || spec.cache?.warmStandbys !== true) return false;
    const member = memberById(consensus.state, selfId);
    return (
      member !== undefined && whyNeverPrimary(spec, member) === null && acceptsSessions(status()?.postgres)
    );
  }

  /**
   * The primary, and the time of the list of hot blocks that it offers. Null if this member has no list to
   * read.
   */
  get #primaryHotBlockList(): { readonly primaryId: MemberId; readonly listedAt: string } | null {
    const { selfId, consensus } = this.options;
    const { reign } = consensus.state;
    if (!this.#isEnabled || reign === null || reign.fence !== null || reign.primaryId === selfId) return null;
    const listedAt = consensus.observations.get(reign.primaryId)?.status.hotBlocksAt;
    return listedAt === undefined ? null : { primaryId: reign.primaryId, listedAt };
  }

  wakeKey(): string {
    return this.#primaryHotBlockList?.listedAt ?? "";
  }

  async iterate(): Promise<IterationPause> {
    const offeredList = this.#primaryHotBlockList;
    if (offeredList === null) {
      this.#cacheStatus = null;
      return IDLE_FOREVER;
    }
    const parts = await this.#fetchHotBlockList(offeredList.primaryId);
    if (await this.#measureCache(parts, offeredList.listedAt)) return RECHECK_INTERVAL_MS;
    await this.#readBlocks(parts);
    await this.#measureCache(parts, offeredList.listedAt);
    return RECHECK_INTERVAL_MS;
  }

  /**
   * Fetches the primary's list in batches. If the primary replaces the list meanwhile, the later batches come
   * from the new list. That is harmless, because a new list starts another iteration anyway.
   */
  async #fetchHotBlockList(primaryId: MemberId): Promise<readonly HotFileRange[]> {
    for (const parts: HotFileRange[] = []; ;) {
      const batch = await this.options.ask(primaryId, HOT_BLOCKS, { from: parts.length });
      if (!batch.ok) throw new Error(`the primary has not sent its list of hot blocks: ${batch.error}`);
      parts.push(...batch.value);
      if (batch.value.length < FILE_RANGES_PER_BATCH_MAX) return parts;
    }
  }

  /**
   * Checks whether to continue with a tier of the list. After a promotion only the hottest tier is finished,
   * because clients will need those blocks at once. Reading the other tiers would only compete with clients
   * for the disk.
   */
  #shouldWarmTier(tier: number): boolean {
    return tier === 0 ? this.#isEnabled : this.#primaryHotBlockList !== null;
  }

  /**
   * Yields the missing and the cached blocks of each file range in the primary's list, hottest tier first,
   * until the share of memory is used up.
   */
  async *#planBlockReads(
    parts: readonly HotFileRange[],
  ): AsyncGenerator<FileRangeReadPlan & { readonly tier: number }> {
    const { supervisor } = this.options;
    let plannedBytes = 0;
    for (const tier of HOTNESS_TIERS) {
      const tierParts = parts.filter(({ tiers }) => tiers[tier] !== "");
      for (const batch of inBatches(tierParts, FILE_RANGES_PER_BATCH_MAX)) {
        if (!this.#shouldWarmTier(tier)) return;
        const { found, roomBytes } = await ask(supervisor, { kind: "find-cached", parts: batch });
        for (const [index, part] of batch.entries()) {
          const localPart = defined(found[index], "the supervisor answers for each part");
          const plan = planFileRangeReads(
            part,
            tier,
            localPart,
            PAGE_CACHE_SHARE_MAX * roomBytes - plannedBytes,
          );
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
  async #measureCache(parts: readonly HotFileRange[], listedAt: string): Promise<boolean> {
    const cache = { listedAt, wantedBytes: 0, cachedBytes: 0, isMemoryShort: false };
    for await (const { missing, cached, isCut } of this.#planBlockReads(parts)) {
      cache.wantedBytes += bytesOf(missing) + bytesOf(cached);
      cache.cachedBytes += bytesOf(cached);
      cache.isMemoryShort = isCut;
    }
    // If the list was withdrawn meanwhile, the count has stopped early, and is not reported.
    this.#cacheStatus = this.#primaryHotBlockList === null ? null : cache;
    return cache.cachedBytes === cache.wantedBytes;
  }

  /**
   * Reads the missing blocks at a limited rate. The kernel first evicts blocks that were read only once and
   * long ago, which would be the hottest blocks. So cached blocks are read again too, but only as often as
   * reads at the limited rate could replace them all.
   */
  async #readBlocks(parts: readonly HotFileRange[]): Promise<void> {
    const { supervisor, clock } = this.options;
    const shouldReread = clock.nowMs() >= this.#nextRereadAtMs;
    if (shouldReread) this.#nextRereadAtMs = clock.nowMs();
    for await (const { path, tier, missing, cached } of this.#planBlockReads(parts)) {
      if (shouldReread) this.#nextRereadAtMs += minimumReadMsOf(cached) + minimumReadMsOf(missing);
      for (const allRuns of shouldReread ? [cached, missing] : [missing])
        for (const runs of inBatches(allRuns, BLOCK_RUNS_PER_REQUEST)) {
          if (!this.#shouldWarmTier(tier)) return;
          const untilMs = clock.nowMs() + minimumReadMsOf(runs);
          await ask(supervisor, { kind: "read-blocks", path, runs });
          if (allRuns === missing) await clock.sleep(Math.max(0, untilMs - clock.nowMs()));
        }
    }
  }
}
