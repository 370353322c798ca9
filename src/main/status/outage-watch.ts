/** Notes when writes stop, whether or not anybody asks. It has no timer: it looks at each change of what this member knows. */

import { snapshotOf, type Watcher } from "../../agent/monitoring/watcher.ts";
import type { SideLoop } from "../../agent/side-loops.ts";
import { seeWrites, type WritesSeen } from "../../api/status/outage.ts";
import type { Outage } from "../../cluster/status/writable.ts";

export class OutageWatch implements SideLoop {
  readonly name = "outage";
  readonly #watcher: Watcher;
  #seen: WritesSeen | null = null;

  constructor(watcher: Watcher) {
    this.#watcher = watcher;
  }

  onChange(): void {
    this.look();
  }

  /** The present outage. A request may come between a change and its notice, so it looks too. */
  look(): Outage | null {
    this.#seen = seeWrites(this.#seen, snapshotOf(this.#watcher), this.#watcher.clock.wallMs());
    return this.#seen.outage;
  }
}
