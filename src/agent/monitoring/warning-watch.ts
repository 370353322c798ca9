/** On the leader: records warnings as they begin and end, and forgets receivers that no host names. */

import { NOTIFYING_LEVEL } from "../../cluster/monitoring/receivers.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import { forgottenReceivers } from "../../decision/monitoring/decide-senders.ts";
import { decideWarnings } from "../../decision/monitoring/decide-warnings.ts";
import { canTell, type FoundWarning, watchedWarnings } from "../../decision/monitoring/watched-warnings.ts";
import type { SideLoop } from "../side-loops.ts";
import type { Pause } from "../wakeable-loop.ts";
import { record, snapshotOf, type Watcher } from "./watcher.ts";

/** The warnings that `status` shows, in the API's words. */
type FindWarnings = (snapshot: ClusterSnapshot) => readonly FoundWarning[];

const LOOK_MS = 5_000;
/** While a warning is about to begin or end: two short troubles must not pass for a long one. */
const CLOSE_LOOK_MS = 1_000;

export class WarningWatch implements SideLoop {
  readonly name = "warnings";
  readonly retryMs = [LOOK_MS, LOOK_MS] as const;
  readonly #watcher: Watcher;
  readonly #findWarnings: FindWarnings;
  #differsSinceMs: ReadonlyMap<string, number> = new Map();

  constructor(watcher: Watcher, findWarnings: FindWarnings) {
    this.#findWarnings = findWarnings;
    this.#watcher = watcher;
  }

  #isInCharge(): boolean {
    const { raft, state } = this.#watcher.consensus;
    return raft.role === "leader" && raft.isReady && state.featureLevel >= NOTIFYING_LEVEL;
  }

  async turn(): Promise<Pause> {
    if (!this.#isInCharge()) {
      this.#differsSinceMs = new Map();
      return { until: () => this.#isInCharge() };
    }
    await this.#look();
    return this.#differsSinceMs.size === 0 ? LOOK_MS : CLOSE_LOOK_MS;
  }

  async #look(): Promise<void> {
    const snapshot = snapshotOf(this.#watcher);
    const found = watchedWarnings(snapshot, this.#findWarnings(snapshot));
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
