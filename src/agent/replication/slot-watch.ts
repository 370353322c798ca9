import type { MemberView } from "../../decision/member-view.ts";
import { burdensSource, isCopier } from "../../decision/site/copy-slots.ts";
import { seenSource } from "../../decision/site/follow-source.ts";

/** If a standby gets no WAL through its slot for so long, it does without the slot. */
const HUNGRY_MS_MAX = 500;
/** The same for the head of a site that follows: its source is far away, and no commit waits. */
const FAR_HUNGRY_MS_MAX = 4_000;
/** Then it tries the slot again after this time. */
const AVOIDED_MS = 30_000;

/**
 * Remembers that a standby got nothing through its slot. A slot serves one connection: after a cut of the network the old one can occupy it
 * for seconds, while commits wait for this standby. A head also does without its slot while that is a burden to the other site.
 */
export class SlotWatch {
  #hungrySinceMs: number | null = null;
  #avoidedUntilMs = 0;
  /** When a head had replayed all that its source had. */
  #levelAtMs = Number.NEGATIVE_INFINITY;
  #epoch: number | undefined;

  isAvoided(nowMs: number): boolean {
    return nowMs < this.#avoidedUntilMs;
  }

  /** Adds what the standby was seen to do. Without a slot, or without a primary, the slot is not the reason. @returns whether a head begins to avoid it. */
  note(view: MemberView, nowMs: number): boolean {
    const { state, selfId, postgres, primary } = view;
    const epoch = (state.reign ?? state.following)?.epoch;
    // A primary that shuts down feeds nobody either. That says nothing of the slot on the next one.
    if (epoch !== this.#epoch) [this.#epoch, this.#hungrySinceMs, this.#avoidedUntilMs] = [epoch, null, 0];
    const source = isCopier(view) ? seenSource(view) : null;
    if (postgres.kind === "standby" && postgres.replayedLsn >= (source?.lsn ?? Infinity))
      this.#levelAtMs = nowMs;
    if (source !== null && burdensSource(view, source, nowMs - this.#levelAtMs)) return this.#avoid(nowMs);
    const isFar = source?.logical?.hasSiteSlot === true;
    const isReceivingWal = postgres.kind !== "standby" || postgres.walReceiver?.status === "streaming";
    const hasSlot = primary?.status.logical?.membersWithSlot.includes(selfId) === true;
    const isServed = primary?.isConnected === true && primary.status.postgres.kind === "primary";
    if (isReceivingWal || !(isFar || (hasSlot && isServed && state.reign?.fence === null))) {
      this.#hungrySinceMs = null;
      return false;
    }
    this.#hungrySinceMs ??= nowMs;
    if (nowMs - this.#hungrySinceMs < (isFar ? FAR_HUNGRY_MS_MAX : HUNGRY_MS_MAX)) return false;
    return this.#avoid(nowMs) && isFar;
  }

  /** @returns whether that begins now. */
  #avoid(nowMs: number): boolean {
    const isNew = !this.isAvoided(nowMs);
    this.#avoidedUntilMs = nowMs + AVOIDED_MS;
    this.#hungrySinceMs = null;
    return isNew;
  }
}
