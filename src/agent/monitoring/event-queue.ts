/** The cluster's events that one receiver has not got yet. Its position is in the cluster state, so any member can go on from there. */

import type { ClusterEvent } from "../../cluster/command.ts";
import type { Notification } from "../../cluster/monitoring/notification.ts";
import { deliveredUpTo, NOTIFYING_LEVEL } from "../../cluster/monitoring/receivers.ts";
import { isSender } from "../../decision/monitoring/decide-senders.ts";
import { CONSENSUS_DEADLINE_MS, record } from "../members/note-for-record.ts";
import { type OwnMember, snapshotOf } from "../own-member.ts";
import type { Wording } from "./receiver.ts";

/** A notification, and what to do once it is accepted. */
export interface Due {
  readonly notification: Notification;
  readonly noteSent: () => Promise<void> | void;
}

const EVENTS_AT_ONCE = 500;
/** Events that are not sent are not worth an entry in the log, until the position could be among those that are removed. */
const PASSED_OVER_MAX = 1_000;

export class EventQueue {
  readonly #self: OwnMember;
  readonly #receiverId: string;
  readonly #wording: Wording;
  /** The last event that this member has sent, and the last that it has sent or passed over. */
  #sentId = 0;
  #handledId = 0;
  /** At this index of the log nothing was left. */
  #emptyAt: number | null = null;

  constructor(self: OwnMember, receiverId: string, wording: Wording) {
    this.#self = self;
    this.#receiverId = receiverId;
    this.#wording = wording;
  }

  /** Whether `next` has something to do. */
  get hasWork(): boolean {
    const { appliedIndex, raft, state } = this.#self.consensus;
    if (appliedIndex === this.#emptyAt || raft.leaderId === null || state.featureLevel < NOTIFYING_LEVEL)
      return false;
    return isSender(snapshotOf(this.#self), this.#receiverId);
  }

  /** Null: nothing is to be sent now. @throws {Error} if the events cannot be read. */
  async next(): Promise<Due | null> {
    const { consensus } = this.#self;
    // A member that has been away would send what others have sent meanwhile.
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

  /** Where a new receiver begins. */
  async #newestId(): Promise<number> {
    for (let id = 0; ; ) {
      const newest = (await this.#self.consensus.readEvents(id, EVENTS_AT_ONCE)).at(-1);
      if (newest === undefined) return id;
      id = newest.id;
    }
  }
}
