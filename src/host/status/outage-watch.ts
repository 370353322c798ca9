/**
 * Records when the cluster stops accepting writes, whether or not a client asks. It needs no timer, because
 * it checks at each change of what this member knows.
 */

import { LoopBase, type SideLoop } from "../../agent/side-loops.ts";
import { snapshotOf } from "../../agent/this-member.ts";
import { observeWritability, type WritabilityObservation } from "../../api/status/outage.ts";
import type { Outage } from "../../cluster/safety/writable.ts";

export class OutageWatch extends LoopBase implements SideLoop {
  readonly name = "outage";
  #observedWrites: WritabilityObservation | null = null;

  onChange(): void {
    this.check();
  }

  /**
   * Returns the present outage, or null if there is none. It checks anew, because a request may arrive
   * between a change and the call of `onChange`.
   */
  check(): Outage | null {
    this.#observedWrites = observeWritability(
      this.#observedWrites,
      snapshotOf(this.options),
      this.options.clock.wallMs(),
    );
    return this.#observedWrites.outage;
  }
}
