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
import { writeAtomically } from "../../disk/durable-file.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import { snapshotOf, type ThisMember } from "../this-member.ts";
import type { IterationPause } from "../wakeable-loop.ts";
import type { NotificationBuilder } from "./receiver.ts";

/** The contents of the file: the `majority-lost` warning if it is open, and the unsent notifications. */
interface SavedState {
  readonly open: readonly OpenWarning[];
  readonly waiting: readonly { readonly receiverId: string; readonly notification: Notification }[];
}

export interface MajorityWatchOptions extends ThisMember {
  readonly file: string;
  readonly receiverIds: readonly string[];
  readonly notificationBuilder: NotificationBuilder;
}

const CHECK_INTERVAL_MS = 1_000;
/**
 * The maximum number of unsent notifications. Beyond it the oldest are dropped, because the newest describe
 * the current state.
 */
const UNSENT_NOTIFICATIONS_MAX = 100;

export class MajorityWatch extends LoopBase<MajorityWatchOptions> implements SideLoop {
  readonly name = "majority";
  #saved = this.#load();
  #differsSinceMs: ReadonlyMap<string, number> = new Map();

  /** Returns the notifications that this receiver has not accepted yet, oldest first. */
  waitingFor(id: string): readonly Notification[] {
    return this.#saved.waiting.filter(({ receiverId }) => receiverId === id).map((each) => each.notification);
  }

  recordSent(id: string, sent: Notification): void {
    const waiting = this.#saved.waiting.filter(
      (each) => each.receiverId !== id || each.notification.id !== sent.id,
    );
    this.#save({ ...this.#saved, waiting });
  }

  iterate(): IterationPause {
    const { consensus, clock } = this.options;
    const isLeaderless = () => consensus.raft.leaderId === null;
    const snapshot = snapshotOf(this.options);
    const { begun, ended, differsSinceMs } = decideWarnings({
      open: this.#saved.open,
      found: isLeaderless()
        ? [leaderlessWarning(snapshot, this.options.notificationBuilder.describeLostMajority(snapshot))]
        : [],
      isObservable: () => true,
      differsSinceMs: this.#differsSinceMs,
      nowMs: clock.nowMs(),
    });
    this.#differsSinceMs = differsSinceMs;
    const atMs = clock.wallMs();
    for (const { reporters, hint, ...fields } of begun)
      this.#enqueue({ name: "warning.begun", atMs, fields: { ...fields, hint } }, [
        { ...fields, reporters, begunAtMs: atMs },
      ]);
    for (const { reporters: _reporters, ...fields } of ended)
      this.#enqueue({ name: "warning.ended", atMs, fields }, []);
    return isLeaderless() || this.#saved.open.length > 0 ? CHECK_INTERVAL_MS : { until: isLeaderless };
  }

  #enqueue(event: ClusterEvent, open: SavedState["open"]): void {
    const { receiverIds, notificationBuilder: wording } = this.options;
    const notification = wording.notificationOf(this.options.newId(), snapshotOf(this.options), event);
    const added = wording.isChosen(event)
      ? receiverIds.map((receiverId) => ({ receiverId, notification }))
      : [];
    this.#save({ open, waiting: [...this.#saved.waiting, ...added].slice(-UNSENT_NOTIFICATIONS_MAX) });
  }

  #save(savedState: SavedState): void {
    this.#saved = savedState;
    try {
      writeAtomically(this.options.file, JSON.stringify(savedState), 0o600);
    } catch (error) {
      // The notifications are still sent from memory, unless the member restarts first.
      this.options.log.warn("notify.not-kept", { error: String(error) });
    }
  }

  #load(): SavedState {
    const { file, receiverIds } = this.options;
    try {
      if (existsSync(file)) {
        const { open, waiting } = parseJson(readFileSync(file, "utf8")) as SavedState;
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
