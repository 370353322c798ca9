/**
 * Runs the impact checks that the leader's decisions need, which ask the servers for their unlogged tables,
 * sessions and slots. The checks run outside the leader's loop, because a slow check must not delay a
 * failover.
 */

import type { Clock } from "../../base/clock.ts";
import type { ImpactFacts } from "../../cluster/failover/impact-facts.ts";
import type { FailbackWait } from "../../cluster/failover/placement.ts";
import type { ClusterDecision } from "../../decision/cluster-decision.ts";
import type { ClusterView, ImpactLookup } from "../../decision/cluster-view.ts";
import { dueFailbackCheckId } from "../../decision/failover/decide-failback.ts";
import { restartLossCheckId } from "../../decision/failover/impact-checks.ts";
import { dueLossCheckId } from "../../decision/failover/record-losses.ts";

export interface ImpactWatchOptions {
  readonly clock: Clock;
  /** Gathers the facts for the impact of a switchover. It never rejects. */
  readonly gatherImpactFacts: (view: ClusterView) => Promise<ImpactFacts>;
}

/** How many results are retained: one each for the failover history, a rolling restart and a failback. */
const RESULTS_MAX = 3;

export class ImpactWatch {
  readonly #options: ImpactWatchOptions;
  #isChecking = false;
  checks: readonly ImpactLookup[] = [];

  constructor(options: ImpactWatchOptions) {
    this.#options = options;
  }

  /**
   * Starts a lookup of the servers' unlogged tables, sessions and slots, if a decision needs one and none is
   * running. Call it at each iteration of the leader's loop.
   */
  checkIfNeeded(
    view: ClusterView,
    decision: ClusterDecision,
    wait: FailbackWait | null,
    wake: () => void,
  ): void {
    const keyForRestart = decision.reason === "restart-pricing" ? restartLossCheckId(view) : null;
    const key = dueLossCheckId(view) ?? keyForRestart ?? dueFailbackCheckId(view, wait);
    if (key === null || this.#isChecking) return;
    this.#isChecking = true;
    void this.#options.gatherImpactFacts(view).then((facts) => {
      const others = this.checks.filter((check) => check.key !== key);
      this.checks = [{ key, atMs: this.#options.clock.nowMs(), facts }, ...others].slice(0, RESULTS_MAX);
      this.#isChecking = false;
      wake();
    });
  }
}
