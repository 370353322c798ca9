/**
 * A loop on the Raft leader that records in the cluster state when warnings start and clear. It also deletes
 * the positions of notification receivers that no host configures.
 */

import { NOTIFYING_LEVEL } from "../../cluster/monitoring/receivers.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import { forgottenReceivers } from "../../decision/monitoring/decide-senders.ts";
import { decideWarnings } from "../../decision/monitoring/decide-warnings.ts";
import { canTell, type FoundWarning, recorded } from "../../decision/monitoring/watched-warnings.ts";
import { record } from "../members/note-for-record.ts";
import { leads, type OwnMember, snapshotOf } from "../own-member.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import type { Pause } from "../wakeable-loop.ts";

export interface WarningWatchOptions extends OwnMember {
  /** Returns the warnings that `guacamole status` shows, with the API's texts. */
  readonly findWarnings: (snapshot: ClusterSnapshot) => readonly FoundWarning[];
}

const LOOK_MS = 5_000;
/**
 * The shorter interval while a warning is about to start or clear, so that two short problems are not
 * mistaken for one long problem.
 */
const CLOSE_LOOK_MS = 1_000;

export class WarningWatch extends LoopBase<WarningWatchOptions> implements SideLoop {
  readonly name = "warnings";
  readonly retryMs = LOOK_MS;
  #differsSinceMs: ReadonlyMap<string, number> = new Map();

  #isInCharge(): boolean {
    return leads(this.options) && this.options.consensus.state.featureLevel >= NOTIFYING_LEVEL;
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
    const snapshot = snapshotOf(this.options);
    const found = this.options.findWarnings(snapshot).map(recorded);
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
      await record(this.options, { kind: "note-warnings", begun, ended: keys });
    const [receiverId] = forgottenReceivers(snapshot);
    if (receiverId !== undefined)
      await record(this.options, { kind: "note-delivery", receiverId, eventId: null });
  }
}
