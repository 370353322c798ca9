/** Notes when writes stop, whether or not anybody asks. It has no timer: it looks at each change of what this member knows. */

import { snapshotOf } from "../../agent/own-member.ts";
import { LoopBase, type SideLoop } from "../../agent/side-loops.ts";
import { seeWrites, type WritesSeen } from "../../api/status/outage.ts";
import type { Outage } from "../../cluster/status/writable.ts";

export class OutageWatch extends LoopBase implements SideLoop {
  readonly name = "outage";
  #seen: WritesSeen | null = null;

  onChange(): void {
    this.look();
  }

  /** The present outage. A request may come between a change and its notice, so it looks too. */
  look(): Outage | null {
    this.#seen = seeWrites(this.#seen, snapshotOf(this.options), this.options.clock.wallMs());
    return this.#seen.outage;
  }
}
