/** On the leader: records warnings as they begin and end, and forgets receivers that no host names. */

import { type Pause, WakeableLoop } from "../../agent/wakeable-loop.ts";
import { canTell, watchedWarnings } from "../../api/monitoring/watched-warnings.ts";
import { NOTIFYING_LEVEL } from "../../cluster/monitoring/receivers.ts";
import { forgottenReceivers } from "../../decision/monitoring/decide-senders.ts";
import { decideWarnings } from "../../decision/monitoring/decide-warnings.ts";
import { record, snapshotOf, type Watcher } from "./watcher.ts";

const LOOK_MS = 5_000;
/** While a warning is about to begin or end: two short troubles must not pass for a long one. */
const CLOSE_LOOK_MS = 1_000;

export class WarningWatch {
  readonly #watcher: Watcher;
  readonly #loop: WakeableLoop;
  #differsSinceMs: ReadonlyMap<string, number> = new Map();

  constructor(watcher: Watcher) {
    this.#watcher = watcher;
    this.#loop = new WakeableLoop(watcher.clock, () => this.#turn());
  }

  start(): void {
    this.#loop.startWith(this.#watcher.consensus);
  }

  stop(): Promise<void> {
    return this.#loop.stop();
  }

  #isInCharge(): boolean {
    const { raft, state } = this.#watcher.consensus;
    return raft.role === "leader" && raft.isReady && state.featureLevel >= NOTIFYING_LEVEL;
  }

  async #turn(): Promise<Pause> {
    if (!this.#isInCharge()) {
      this.#differsSinceMs = new Map();
      return { until: () => this.#isInCharge() };
    }
    try {
      await this.#look();
    } catch (error) {
      // A report that cannot be described must not end the member that decides on failovers.
      this.#watcher.log.error("warnings.not-recorded", { error: String(error) });
    }
    return this.#differsSinceMs.size === 0 ? LOOK_MS : CLOSE_LOOK_MS;
  }

  async #look(): Promise<void> {
    const snapshot = snapshotOf(this.#watcher);
    const found = watchedWarnings(snapshot);
    const { begun, ended, differsSinceMs } = decideWarnings({
      open: snapshot.state.openWarnings ?? [],
      found,
      canTell: (warning) => canTell(snapshot, found, warning),
      differsSinceMs: this.#differsSinceMs,
      nowMs: snapshot.nowMs,
    });
    this.#differsSinceMs = differsSinceMs;
    const keys = ended.map(({ code, member, about }) => ({ code, member, about }));
    if (begun.length + ended.length > 0)
      await record(this.#watcher, { kind: "note-warnings", begun, ended: keys });
    const [receiverId] = forgottenReceivers(snapshot);
    if (receiverId !== undefined)
      await record(this.#watcher, { kind: "note-delivery", receiverId, eventId: null });
  }
}
