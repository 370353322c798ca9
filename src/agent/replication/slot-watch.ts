import type { MemberView } from "../../decision/member-view.ts";
import { holdsBackSourceTooLong, isSlotSynchronizer } from "../../decision/site/copy-slots.ts";
import { observedSourcePrimary } from "../../decision/site/follow-source.ts";

/** A standby that gets no WAL through its slot for this duration streams without the slot. */
const NO_WAL_MS_MAX = 500;
/** The same limit for a standby leader. It is longer because the source is remote, and no commit waits. */
const REMOTE_NO_WAL_MS_MAX = 4_000;
/** The time after which a standby tries its slot again. */
const SLOT_RETRY_MS = 30_000;

/**
 * Decides when a standby streams without its replication slot, because it got no WAL through the slot. A slot
 * serves only one connection. After a network partition, the old connection can occupy the slot for seconds,
 * while commits wait for this standby. A standby leader also avoids its slot while the slot makes the other
 * site retain rows or WAL for too long.
 */
export class SlotAvoidanceWatch {
  #noWalSinceMs: number | null = null;
  #avoidedUntilMs = 0;
  /** The last time at which this standby leader had replayed all WAL that its source had. */
  #caughtUpAtMs = Number.NEGATIVE_INFINITY;
  #epoch: number | undefined;

  isAvoided(nowMs: number): boolean {
    return nowMs < this.#avoidedUntilMs;
  }

  /**
   * Records an observation of the standby. A lack of WAL is blamed on the slot only if the standby has a
   * slot, and its upstream is serving.
   * @returns true if a standby leader starts to avoid its slot.
   */
  observe(view: MemberView, nowMs: number): boolean {
    const { state, selfId, postgres, primary } = view;
    const epoch = (state.reign ?? state.following)?.epoch;
    // A new epoch resets the watch. A primary that shuts down sends no WAL either, which is no evidence about
    // the slot on the next primary.
    if (epoch !== this.#epoch) [this.#epoch, this.#noWalSinceMs, this.#avoidedUntilMs] = [epoch, null, 0];
    const source = isSlotSynchronizer(view) ? observedSourcePrimary(view) : null;
    if (postgres.kind === "standby" && postgres.replayedLsn >= (source?.lsn ?? Infinity))
      this.#caughtUpAtMs = nowMs;
    if (source !== null && holdsBackSourceTooLong(view, source, nowMs - this.#caughtUpAtMs))
      return this.#avoid(nowMs);
    const hasRemoteSlot = source?.logical?.hasSiteSlot === true;
    const isReceivingWal = postgres.kind !== "standby" || postgres.walReceiver?.status === "streaming";
    const hasSlot = primary?.status.logical?.membersWithSlot.includes(selfId) === true;
    const isPrimaryServing = primary?.isConnected === true && primary.status.postgres.kind === "primary";
    if (isReceivingWal || !(hasRemoteSlot || (hasSlot && isPrimaryServing && state.reign?.fence === null))) {
      this.#noWalSinceMs = null;
      return false;
    }
    this.#noWalSinceMs ??= nowMs;
    if (nowMs - this.#noWalSinceMs < (hasRemoteSlot ? REMOTE_NO_WAL_MS_MAX : NO_WAL_MS_MAX)) return false;
    return this.#avoid(nowMs) && hasRemoteSlot;
  }

  /**
   * Avoids the slot for `SLOT_RETRY_MS` from this moment.
   * @returns true if the slot was not being avoided already.
   */
  #avoid(nowMs: number): boolean {
    const isNew = !this.isAvoided(nowMs);
    this.#avoidedUntilMs = nowMs + SLOT_RETRY_MS;
    this.#noWalSinceMs = null;
    return isNew;
  }
}
