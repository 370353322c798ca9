/**
 * Notifies the receivers when this member has no Raft leader, and again when it has one. A lost majority
 * cannot be written to the Raft log, so each member detects it by itself. A file preserves the unsent
 * notifications across a restart.
 */

import { existsSync, readFileSync } from "node:fs";
import { parseJson } from "../../base/nesting.ts";
import type { ClusterEvent } from "../../cluster/command.ts";
import type { Notification } from "../../cluster/monitoring/notification.ts";
import type { OpenWarning } from "../../cluster/monitoring/open-warnings.ts";
import { decideWarnings } from "../../decision/monitoring/decide-warnings.ts";
import { leaderlessWarning } from "../../decision/monitoring/watched-warnings.ts";
import { writeWhole } from "../../disk/durable-file.ts";
import { type OwnMember, snapshotOf } from "../own-member.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import type { Pause } from "../wakeable-loop.ts";
import type { Wording } from "./receiver.ts";

/** The contents of the file: the `majority-lost` warning if it is open, and the unsent notifications. */
interface Kept {
  readonly open: readonly OpenWarning[];
  readonly waiting: readonly { readonly receiverId: string; readonly notification: Notification }[];
}

export interface MajorityWatchOptions extends OwnMember {
  readonly file: string;
  readonly receiverIds: readonly string[];
  readonly wording: Wording;
}

const LOOK_MS = 1_000;
/**
 * The maximum number of unsent notifications. Beyond it the oldest are dropped, because the newest describe
 * the current state.
 */
const WAITING_MAX = 100;

export class MajorityWatch extends LoopBase<MajorityWatchOptions> implements SideLoop {
  readonly name = "majority";
  #kept = this.#read();
  #differsSinceMs: ReadonlyMap<string, number> = new Map();

  /** Returns the oldest notification that this receiver has not accepted yet, or null if there is none. */
  waitingFor(id: string): Notification | null {
    return this.#kept.waiting.find(({ receiverId }) => receiverId === id)?.notification ?? null;
  }

  noteSent(id: string, sent: Notification): void {
    const waiting = this.#kept.waiting.filter(
      (each) => each.receiverId !== id || each.notification.id !== sent.id,
    );
    this.#keep({ ...this.#kept, waiting });
  }

  turn(): Pause {
    const { consensus, clock } = this.options;
    const isLeaderless = () => consensus.raft.leaderId === null;
    const snapshot = snapshotOf(this.options);
    const { begun, ended, differsSinceMs } = decideWarnings({
      open: this.#kept.open,
      found: isLeaderless()
        ? [leaderlessWarning(snapshot, this.options.wording.describeLostMajority(snapshot))]
        : [],
      canTell: () => true,
      differsSinceMs: this.#differsSinceMs,
      nowMs: clock.nowMs(),
    });
    this.#differsSinceMs = differsSinceMs;
    const atMs = clock.wallMs();
    for (const { reporters, hint, ...fields } of begun)
      this.#tell({ name: "warning.begun", atMs, fields: { ...fields, hint } }, [
        { ...fields, reporters, begunAtMs: atMs },
      ]);
    for (const { reporters: _reporters, ...fields } of ended)
      this.#tell({ name: "warning.ended", atMs, fields }, []);
    return isLeaderless() || this.#kept.open.length > 0 ? LOOK_MS : { until: isLeaderless };
  }

  #tell(event: ClusterEvent, open: Kept["open"]): void {
    const { receiverIds, wording } = this.options;
    const notification = wording.notificationOf(this.options.newId(), snapshotOf(this.options), event);
    const added = wording.isChosen(event)
      ? receiverIds.map((receiverId) => ({ receiverId, notification }))
      : [];
    this.#keep({ open, waiting: [...this.#kept.waiting, ...added].slice(-WAITING_MAX) });
  }

  #keep(kept: Kept): void {
    this.#kept = kept;
    try {
      writeWhole(this.options.file, JSON.stringify(kept), 0o600);
    } catch (error) {
      // The notifications are still sent from memory, unless the member restarts first.
      this.options.log.warn("notify.not-kept", { error: String(error) });
    }
  }

  #read(): Kept {
    const { file, receiverIds } = this.options;
    try {
      if (existsSync(file)) {
        const { open, waiting } = parseJson(readFileSync(file, "utf8")) as Kept;
        return {
          open: [...open],
          waiting: waiting.filter(({ receiverId }) => receiverIds.includes(receiverId)),
        };
      }
    } catch (error) {
      this.options.log.warn("notify.not-read", { file, error: String(error) });
    }
    return { open: [], waiting: [] };
  }
}
