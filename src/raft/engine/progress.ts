import type { LogIndex } from "../../base/ids.ts";
import type { EngineLimits } from "./limits.ts";
import { indexAfter } from "./log.ts";
import type { Entry } from "./message.ts";

/**
 * The leader's record of how far it has replicated its log to one follower. The follower is in one of three
 * states:
 *
 * - `probe`: The leader does not know where the two logs agree. It sends one append at a time, and waits for
 *   the response.
 * - `replicate`: The leader knows where the logs agree. It sends appends without waiting for responses,
 *   within a window.
 * - `snapshot`: The follower needs entries that were compacted away. It gets a snapshot over another
 *   connection, and no appends until that transfer has finished or failed.
 *
 * Invariant: 0 <= matchIndex < nextIndex.
 */
export class Progress {
  matchIndex = 0 as LogIndex;
  nextIndex: LogIndex;
  state: "probe" | "replicate" | "snapshot" = "probe";
  /**
   * The ticks since the follower last responded. The count starts at 0, so a new follower is active at first.
   */
  ticksSinceResponse = 0;
  /** True once the follower has responded in this term. */
  isKnown = false;
  /** The latest heartbeat round of this term that the follower has answered. */
  answeredRound = 0;
  /**
   * The highest commit index that the leader has sent to this follower in an append. Heartbeats repeat the
   * commit index in case that append was lost.
   */
  sentCommitIndex = 0 as LogIndex;
  /**
   * True if the next append must be sent even if it has no entries, to find out where the follower's log
   * ends.
   */
  mustSendAppend = false;
  /** True while the one append of the `probe` state is in flight. */
  #isProbing = false;
  #inflight: { readonly last: LogIndex; readonly bytes: number }[] = [];
  #inflightBytes = 0;

  constructor(nextIndex: LogIndex) {
    this.nextIndex = nextIndex;
  }

  /** Checks whether appends with entries must wait. */
  isPaused(limits: EngineLimits): boolean {
    switch (this.state) {
      case "probe":
        return this.#isProbing;
      case "replicate":
        return (
          this.#inflight.length >= limits.inflightMessagesMax ||
          this.#inflightBytes >= limits.inflightBytesMax
        );
      case "snapshot":
        return true;
    }
  }

  /** Records that an append with these entries was sent. */
  sent(entries: readonly Entry[]): void {
    this.mustSendAppend = false;
    if (this.state === "probe") this.#isProbing = true;
    const last = entries.at(-1);
    if (this.state !== "replicate" || last === undefined) return;
    const bytes = entries.reduce((sum, { data }) => sum + data.byteLength, 0);
    this.#inflight.push({ last: last.index, bytes });
    this.#inflightBytes += bytes;
    this.nextIndex = indexAfter(last.index);
  }

  /**
   * Records that the follower has the leader's log up to `index`.
   *
   * @param floor the index up to which the leader's log is compacted. A follower below that index still needs
   * its snapshot.
   * @returns true if `matchIndex` grew.
   */
  recordAccepted(index: LogIndex, floor: LogIndex): boolean {
    if (index < this.matchIndex) return false;
    const hasAdvanced = index > this.matchIndex;
    this.matchIndex = index;
    this.nextIndex = Math.max(this.nextIndex, indexAfter(index)) as LogIndex;
    if (this.state === "replicate") this.#freeInflightUpTo(index);
    // The follower leaves `probe` even if `matchIndex` did not grow. Otherwise a follower that has every
    // entry would be probed for ever (etcd PR 10308).
    else if (this.state === "probe" || index >= floor) this.#enterState("replicate", indexAfter(index));
    return hasAdvanced;
  }

  /**
   * Records that the follower rejected an append because it lacks the entry at the index `rejected`. The two
   * logs may agree at `agreement`.
   *
   * @returns false if the response is stale and was ignored. Messages can be reordered.
   */
  rejected(rejected: LogIndex, agreement: LogIndex): boolean {
    if (this.state === "replicate") {
      if (rejected <= this.matchIndex) return false;
      this.#enterState("probe", indexAfter(this.matchIndex));
      // The follower has ignored the commit index in the appends that it rejected, so the commit index must
      // be sent again.
      this.sentCommitIndex = 0 as LogIndex;
      return true;
    }
    if (this.state === "snapshot" || rejected !== this.nextIndex - 1) return false;
    const candidate = Math.min(rejected, agreement + 1);
    this.#enterState("probe", Math.max(candidate, this.matchIndex + 1) as LogIndex);
    return true;
  }

  /**
   * Allows one more append after the follower has answered a heartbeat, because the appends in flight may
   * have been lost.
   */
  resume(): void {
    this.#isProbing = false;
    this.mustSendAppend = true;
  }

  recordResponse(): void {
    this.ticksSinceResponse = 0;
    this.isKnown = true;
  }

  startSnapshot(): void {
    this.#enterState("snapshot", this.nextIndex);
  }

  /**
   * Records that the snapshot transfer has finished or failed. The next probe finds out which. That probe
   * waits until the follower responds, so that a failing transfer is not repeated in a tight loop.
   */
  endSnapshot(nextIndex: LogIndex): void {
    if (this.state !== "snapshot") return;
    this.#enterState("probe", Math.max(nextIndex, indexAfter(this.matchIndex)) as LogIndex);
    this.#isProbing = true;
  }

  /** Records that the connection to the follower broke, so that the appends in flight may be lost. */
  recordUnreachable(): void {
    if (this.state === "replicate") this.#enterState("probe", indexAfter(this.matchIndex));
  }

  #enterState(state: Progress["state"], nextIndex: LogIndex): void {
    this.state = state;
    this.nextIndex = nextIndex;
    this.#isProbing = false;
    // The window and its byte count must be reset together. A count that does not match the window would
    // pause the follower for ever.
    this.#inflight = [];
    this.#inflightBytes = 0;
  }

  #freeInflightUpTo(index: LogIndex): void {
    let count = 0;
    for (const { last, bytes } of this.#inflight) {
      if (last > index) break;
      this.#inflightBytes -= bytes;
      count += 1;
    }
    this.#inflight.splice(0, count);
  }
}
