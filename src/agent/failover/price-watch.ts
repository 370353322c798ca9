/**
 * Runs the impact checks that the leader's decisions need, which ask the servers for their unlogged tables,
 * sessions and slots. The checks run outside the leader's loop, because a slow check must not delay a
 * failover.
 */

import type { Clock } from "../../base/clock.ts";
import type { ReturnWait } from "../../cluster/failover/placement.ts";
import type { PriceFacts } from "../../cluster/failover/price-facts.ts";
import type { ClusterDecision } from "../../decision/cluster-decision.ts";
import type { ClusterView, PriceLook } from "../../decision/cluster-view.ts";
import { returnLookKey } from "../../decision/failover/decide-return.ts";
import { restartKey } from "../../decision/failover/price-look.ts";
import { historyLookKey } from "../../decision/failover/tell-lost.ts";

export interface PriceWatchOptions {
  readonly clock: Clock;
  /** Gathers the facts for the impact of a switchover. It never rejects. */
  readonly gatherFacts: (view: ClusterView) => Promise<PriceFacts>;
}

/** How many results are retained: one each for the failover history, a rolling restart and a failback. */
const KEPT_MAX = 3;

export class PriceWatch {
  readonly #options: PriceWatchOptions;
  #isLooking = false;
  looks: readonly PriceLook[] = [];

  constructor(options: PriceWatchOptions) {
    this.#options = options;
  }

  /**
   * Starts an impact check if a decision needs one and no check is running. Call it at each iteration of the
   * leader's loop.
   */
  consider(view: ClusterView, decision: ClusterDecision, wait: ReturnWait | null, wake: () => void): void {
    const ofRestart = decision.reason === "restart-pricing" ? restartKey(view) : null;
    const key = historyLookKey(view) ?? ofRestart ?? returnLookKey(view, wait);
    if (key === null || this.#isLooking) return;
    this.#isLooking = true;
    void this.#options.gatherFacts(view).then((facts) => {
      const others = this.looks.filter((look) => look.key !== key);
      this.looks = [{ key, atMs: this.#options.clock.nowMs(), facts }, ...others].slice(0, KEPT_MAX);
      this.#isLooking = false;
      wake();
    });
  }
}
