/**
 * Maintains the list of the primary's hot (frequently used) blocks, from which standbys warm their caches.
 * The loop works only on the primary. The member's status has the time of the list, so standbys notice when
 * there is a new one.
 */

import { inBatches } from "../../base/in-batches.ts";
import { whyNeverPrimary } from "../../cluster/replication/delays.ts";
import {
  FILE_RANGES_PER_BATCH_MAX,
  type HotFileRange,
  withKernelCacheTier,
} from "../../cluster/replication/hot-blocks.ts";
import type { ListedBuffers } from "../../postgres/replication/list-buffers.ts";
import { ask, type SupervisorRequester } from "../../supervisor/socket/ask.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import { isActivePrimary, type ThisMember } from "../this-member.ts";
import { IDLE_FOREVER, type IterationPause } from "../wakeable-loop.ts";

export interface HotBlocksLoopOptions extends ThisMember {
  readonly supervisor: SupervisorRequester;
  readonly probe: { turnover(deadlineMs: number): Promise<number> };
  readonly listBuffers: () => Promise<ListedBuffers>;
}

const INTERVAL_MS = 10_000;
const DEADLINE_MS = 5_000;
/**
 * The least change of `BUFFER_ACTIVITY_QUERY` that leads to a new list. Creating a list causes a smaller
 * change, so an idle primary creates no second list.
 */
const BUFFER_ACTIVITY_MIN = 100;
/**
 * The pause after a list grows with the number of buffers and of listed file ranges, so that listing takes
 * about the same small share of a core on every host.
 */
const PAUSE_MS = { perBuffer: 0.1, perPart: 20 } as const;
/**
 * A switchover replaces only a list that is older than this. A newer one would hardly change, and listing and
 * warming would compete with the steps that end the downtime.
 */
const RECENT_LIST_MS = 60_000;

export class HotBlocksLoop extends LoopBase<HotBlocksLoopOptions> implements SideLoop {
  readonly name = "hot-blocks";
  readonly needsPostgres = true;
  readonly iterationOnStop = "leave";
  readonly retryMs = [INTERVAL_MS, 60_000] as const;
  readonly isBestEffort = () => this.options.consensus.state.spec.cache?.ifPossible === true;
  readonly reports = () => ({ hotBlocksAt: this.#list?.at });
  #list: {
    readonly parts: readonly HotFileRange[];
    readonly at: string;
    readonly atMs: number;
    readonly turnover: number;
  } | null = null;

  /**
   * True if this member should list its hot blocks. A server that was just promoted is not asked, because it
   * has more urgent work, and nothing in its buffers yet. Nor is one whose list no standby would read.
   */
  get #shouldList(): boolean {
    const { selfId, consensus, status } = this.options;
    const { spec, members } = consensus.state;
    if (spec.cache?.warmStandbys !== true || !isActivePrimary(this.options)) return false;
    const postgres = status()?.postgres;
    return (
      postgres?.kind === "primary" &&
      postgres.isEstablished === true &&
      members.some(
        (each) => each.id !== selfId && each.kind === "data" && whyNeverPrimary(spec, each) === null,
      )
    );
  }

  /**
   * Returns a value whose change wakes the loop. The start of a switchover changes the value, but the
   * switchover does not wait for the loop.
   */
  wakeKey(): string {
    return this.#shouldList ? `listing ${this.options.consensus.state.switchover?.operationId}` : "";
  }

  /**
   * Returns one batch of the list, from `index` on. The batch is empty beyond the end of the list, and if
   * there is no list.
   */
  fileRangesFrom(index: number): readonly HotFileRange[] {
    return this.#list?.parts.slice(index, index + FILE_RANGES_PER_BATCH_MAX) ?? [];
  }

  async iterate(): Promise<IterationPause> {
    const { consensus, supervisor, probe, listBuffers, clock } = this.options;
    if (!this.#shouldList) {
      this.#list = null;
      return IDLE_FOREVER;
    }
    const atMs = clock.nowMs();
    const isListRecent = this.#list !== null && atMs - this.#list.atMs < RECENT_LIST_MS;
    if (isListRecent && consensus.state.switchover !== null) return INTERVAL_MS;
    const turnover = await probe.turnover(DEADLINE_MS);
    if (this.#list !== null && Math.abs(turnover - this.#list.turnover) < BUFFER_ACTIVITY_MIN)
      return INTERVAL_MS;
    const [at, buffers] = [new Date(clock.wallMs()).toISOString(), await listBuffers()];
    const parts: HotFileRange[] = [];
    for (const batch of inBatches(buffers.parts, FILE_RANGES_PER_BATCH_MAX)) {
      const { found } = await ask(supervisor, { kind: "find-cached", parts: batch });
      parts.push(...batch.map((part, index) => withKernelCacheTier(part, found[index])));
    }
    this.#list = { parts, at, atMs, turnover };
    return Math.max(INTERVAL_MS, buffers.bufferCount * PAUSE_MS.perBuffer + parts.length * PAUSE_MS.perPart);
  }
}
