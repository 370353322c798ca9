/**
 * The queue of cluster events that one receiver of notifications has not received yet. The receiver's
 * position (the id of the last handled event) is in the cluster state, so any member can continue from there.
 */

import type { ClusterEvent } from "../../cluster/command.ts";
import type { Notification } from "../../cluster/monitoring/notification.ts";
import { deliveredUpTo, NOTIFYING_LEVEL } from "../../cluster/monitoring/receivers.ts";
import { isSender } from "../../decision/monitoring/decide-senders.ts";
import { CONSENSUS_DEADLINE_MS, record } from "../members/note-for-record.ts";
import { type OwnMember, snapshotOf } from "../own-member.ts";
import type { Wording } from "./receiver.ts";

/** A notification that is waiting to be sent, and the callback to run once the receiver has accepted it. */
export interface Due {
  readonly notification: Notification;
  readonly noteSent: () => Promise<void> | void;
}

const EVENTS_AT_ONCE = 500;
/**
 * Events that are skipped instead of sent are not worth a Raft log entry each. The position is recorded only
 * after more than this number of them, before it could point to events that have expired from the history.
 */
const PASSED_OVER_MAX = 1_000;

export class EventQueue {
  readonly #self: OwnMember;
  readonly #receiverId: string;
  readonly #wording: Wording;
  /**
   * `#sentId` is the id of the last event that this member has sent. `#handledId` is the id of the last event
   * that was sent or skipped.
   */
  #sentId = 0;
  #handledId = 0;
  /** The applied Raft index at which the queue was last found empty. */
  #emptyAt: number | null = null;

  constructor(self: OwnMember, receiverId: string, wording: Wording) {
    this.#self = self;
    this.#receiverId = receiverId;
    this.#wording = wording;
  }

  /**
   * Whether `next` may have work: the Raft log has advanced since the queue was last empty, a leader is
   * known, the feature level allows notifications, and this member is the receiver's sender.
   */
  get hasWork(): boolean {
    const { appliedIndex, raft, state } = this.#self.consensus;
    if (appliedIndex === this.#emptyAt || raft.leaderId === null || state.featureLevel < NOTIFYING_LEVEL)
      return false;
    return isSender(snapshotOf(this.#self), this.#receiverId);
  }

  /**
   * Returns the next notification, or null if nothing is to be sent now.
   * @throws {Error} if the events cannot be read.
   */
  async next(): Promise<Due | null> {
    const { consensus } = this.#self;
    // The barrier brings the position up to date. Without it, a member that has been disconnected would
    // repeat what other members have sent meanwhile.
    if (!this.hasWork || (await consensus.barrier(CONSENSUS_DEADLINE_MS)).kind !== "reached") return null;
    const { appliedIndex, state } = consensus;
    const recordedId = deliveredUpTo(state, this.#receiverId);
    if (recordedId === null) {
      await this.#record(await this.#newestId());
      return null;
    }
    const isBehind = this.#sentId > recordedId || this.#handledId > recordedId + PASSED_OVER_MAX;
    if (isBehind && !(await this.#record(this.#handledId))) return null;
    this.#handledId = Math.max(this.#handledId, recordedId);
    const due = await this.#find();
    if (due === null) this.#emptyAt = this.#handledId > recordedId + PASSED_OVER_MAX ? null : appliedIndex;
    return due;
  }

  async #find(): Promise<Due | null> {
    for (;;) {
      const events = await this.#self.consensus.readEvents(this.#handledId, EVENTS_AT_ONCE);
      for (const event of events) {
        if (event.id > this.#handledId + 1) return this.#lost(this.#handledId + 1, event.id - 1);
        if (this.#wording.isChosen(event)) return this.#due(String(event.id), event, event.id);
        this.#handledId = event.id;
      }
      if (events.length < EVENTS_AT_ONCE) return null;
    }
  }

  /**
   * Creates the notification that replaces events which expired from the history before they were handled.
   */
  #lost(firstId: number, lastId: number): Due {
    const count = lastId - firstId + 1;
    const message = `up to ${count} notifications were never sent: their events have expired from the cluster's history`;
    const fields = {
      count,
      hint: "'guacamole status' and 'guacamole history' show what is wrong now, and each failover.",
    };
    const event = { name: "notifications.lost", atMs: this.#self.clock.wallMs(), message, fields };
    return this.#due(`lost-${firstId}`, event, lastId);
  }

  #due(key: string, event: ClusterEvent, eventId: number): Due {
    const snapshot = snapshotOf(this.#self);
    return {
      notification: this.#wording.notificationOf(`${snapshot.state.clusterId}_${key}`, snapshot, event),
      noteSent: async () => {
        this.#sentId = eventId;
        this.#handledId = eventId;
        await this.#record(eventId);
      },
    };
  }

  #record(eventId: number): Promise<boolean> {
    return record(this.#self, { kind: "note-delivery", receiverId: this.#receiverId, eventId });
  }

  /** Returns the id of the newest event, which is the starting position of a new receiver. */
  async #newestId(): Promise<number> {
    for (let id = 0; ; ) {
      const newest = (await this.#self.consensus.readEvents(id, EVENTS_AT_ONCE)).at(-1);
      if (newest === undefined) return id;
      id = newest.id;
    }
  }
}
