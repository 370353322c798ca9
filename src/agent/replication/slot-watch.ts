import type { MemberView } from "../../decision/member-view.ts";

/** If a standby gets no WAL through its slot for so long, it does without the slot. */
const HUNGRY_MS_MAX = 500;
/** Then it tries the slot again after this time. */
const AVOIDED_MS = 30_000;

/**
 * Remembers that a standby got nothing through its slot. A slot serves one connection: after a cut of the network the old one can occupy it
 * for seconds, while commits wait for this standby.
 */
export class SlotWatch {
  #hungrySinceMs: number | null = null;
  #avoidedUntilMs = 0;

  isAvoided(nowMs: number): boolean {
    return nowMs < this.#avoidedUntilMs;
  }

  /** Adds what the standby was seen to do. Without a slot, or without a primary, the slot is not the reason. */
  note({ state, selfId, postgres, primary }: MemberView, nowMs: number): void {
    const isReceivingWal = postgres.kind !== "standby" || postgres.walReceiver?.status === "streaming";
    const hasSlot = primary?.status.logical?.membersWithSlot.includes(selfId) === true;
    const isServed = primary?.isConnected === true && primary.status.postgres.kind === "primary";
    if (isReceivingWal || !hasSlot || !isServed || state.reign?.fence !== null) {
      this.#hungrySinceMs = null;
      return;
    }
    this.#hungrySinceMs ??= nowMs;
    if (nowMs - this.#hungrySinceMs < HUNGRY_MS_MAX) return;
    this.#avoidedUntilMs = nowMs + AVOIDED_MS;
    this.#hungrySinceMs = null;
  }
}
