/** On the primary: keeps the list of its hot blocks. Its status tells the standbys when there is a new one. */

import { inBatches } from "../../base/in-batches.ts";
import { BATCH_PARTS, type HotPart, withCached } from "../../cluster/replication/hot-blocks.ts";
import type { ListedBuffers } from "../../postgres/replication/list-buffers.ts";
import { type Askable, ask } from "../../supervisor/socket/ask.ts";
import { type OwnMember, reigns } from "../own-member.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import { FOR_EVER, type Pause } from "../wakeable-loop.ts";

export interface HotListLoopOptions extends OwnMember {
  readonly supervisor: Askable;
  readonly probe: { turnover(deadlineMs: number): Promise<number> };
  readonly listBuffers: () => Promise<ListedBuffers>;
}

const TURN_MS = 10_000;
const DEADLINE_MS = 5_000;
/** A list itself counts for less, so an idle primary makes no second one. */
const TURNOVER_MIN = 100;
/** The pause grows with the work, so that lists take about the same small share of a core on every host. */
const PAUSE_MS = { perBuffer: 0.1, perPart: 20 } as const;

export class HotListLoop extends LoopBase<HotListLoopOptions> implements SideLoop {
  readonly name = "hot-blocks";
  readonly needsPostgres = true;
  readonly atStop = "leave";
  readonly retryMs = [TURN_MS, 60_000] as const;
  readonly reports = () => ({ hotBlocksAt: this.#list?.at });
  #list: { readonly parts: readonly HotPart[]; readonly at: string; readonly turnover: number } | null = null;

  /** A server that was just promoted has better things to do, and nothing in its buffers. */
  get #isWanted(): boolean {
    const { consensus, status } = this.options;
    if (consensus.state.spec.cache?.warmStandbys !== true) return false;
    const postgres = status()?.postgres;
    return reigns(this.options) && postgres?.kind === "primary" && postgres.isEstablished === true;
  }

  /** A switchover starts a turn, and does not wait for it. */
  wakesOn(): string {
    return this.#isWanted ? `listing ${this.options.consensus.state.switchover?.operationId}` : "";
  }

  /** The answer is empty beyond the end of the list, and without one. */
  partsFrom(index: number): readonly HotPart[] {
    return this.#list?.parts.slice(index, index + BATCH_PARTS) ?? [];
  }

  async turn(): Promise<Pause> {
    const { supervisor, probe, listBuffers, clock } = this.options;
    if (!this.#isWanted) {
      this.#list = null;
      return FOR_EVER;
    }
    const turnover = await probe.turnover(DEADLINE_MS);
    if (this.#list !== null && Math.abs(turnover - this.#list.turnover) < TURNOVER_MIN) return TURN_MS;
    const [at, listed] = [new Date(clock.wallMs()).toISOString(), await listBuffers()];
    const parts: HotPart[] = [];
    for (const batch of inBatches(listed.parts, BATCH_PARTS)) {
      const { found } = await ask(supervisor, { kind: "find-cached", parts: batch });
      parts.push(...batch.map((part, index) => withCached(part, found[index])));
    }
    this.#list = { parts, at, turnover };
    return Math.max(TURN_MS, listed.bufferCount * PAUSE_MS.perBuffer + parts.length * PAUSE_MS.perPart);
  }
}
