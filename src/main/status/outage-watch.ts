/** Notes when writes stop, whether or not anybody asks. It has no timer: it looks at each change of what this member knows. */
import { seeWrites, type WritesSeen } from "../../api/status/outage.ts";
import type { Outage } from "../../cluster/status/writable.ts";
import { snapshotOf, type Watcher } from "../monitoring/watcher.ts";

export class OutageWatch {
  readonly #watcher: Watcher;
  #seen: WritesSeen | null = null;
  #unsubscribe: (() => void) | null = null;

  constructor(watcher: Watcher) {
    this.#watcher = watcher;
  }

  start(): void {
    this.#unsubscribe = this.#watcher.consensus.onChange(() => {
      try {
        this.look();
      } catch (error) {
        // A report that cannot be described must not end the member. It would be logged twice a second, so once has to do.
        if (this.#seen !== null) this.#watcher.log.error("outage.not-followed", { error: String(error) });
        this.#seen = null;
      }
    });
  }

  stop(): void {
    this.#unsubscribe?.();
  }

  /** The present outage. A request may come between a change and its notice, so it looks too. */
  look(): Outage | null {
    this.#seen = seeWrites(this.#seen, snapshotOf(this.#watcher), this.#watcher.clock.wallMs());
    return this.#seen.outage;
  }
}
