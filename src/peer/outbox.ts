/**
 * The bounded queue of frames for a slow peer. When the queue is full, frames that will be sent again anyway
 * are dropped first. If that is not enough, the connection is closed. Heartbeats are sent before other
 * frames, so that a follower that reads slowly does not conclude that its leader is dead.
 */

export interface OutboxLimits {
  readonly bytesMax: number;
  /**
   * The largest number of queued urgent frames. Beyond it the oldest is dropped, because heartbeats are soon
   * outdated.
   */
  readonly urgentMax: number;
}

/**
 * How the queue treats a frame:
 * - `urgent`: the frame is sent first (heartbeats, votes and the like).
 * - `repeated`: the frame may be dropped, because it will be sent again (log entries).
 * - `latest`: a newer frame with the same `topic` replaces the frame (a status).
 * - `once`: the frame must not be dropped, because it is never sent again (a call or an answer).
 */
export type DeliveryPolicy =
  { readonly kind: "urgent" | "repeated" | "once" } | { readonly kind: "latest"; readonly topic: string };

interface QueuedFrame {
  readonly delivery: DeliveryPolicy;
  readonly bytes: Uint8Array;
}

/** The memory that a queued frame needs in addition to its bytes. */
const FRAME_OVERHEAD_BYTES = 64;

export class Outbox {
  readonly #limits: OutboxLimits;
  #urgentFrames: Uint8Array[] = [];
  #ordinaryFrames: QueuedFrame[] = [];
  #queuedBytes = 0;

  constructor(limits: OutboxLimits) {
    this.#limits = limits;
  }

  get bytes(): number {
    return this.#queuedBytes;
  }

  /**
   * @returns false if the queue is over its limit even after all droppable frames were dropped. The caller
   * must then close the connection.
   */
  push(delivery: DeliveryPolicy, bytes: Uint8Array): boolean {
    if (delivery.kind === "urgent") {
      this.#urgentFrames.push(bytes);
      if (this.#urgentFrames.length > this.#limits.urgentMax) this.#urgentFrames.shift();
      return true;
    }
    if (delivery.kind === "latest") this.#dropStale(delivery.topic);
    this.#ordinaryFrames.push({ delivery, bytes });
    this.#queuedBytes += memoryBytesOf(bytes);
    while (this.#queuedBytes > this.#limits.bytesMax) {
      const droppableIndex = this.#ordinaryFrames.findIndex((queued) => queued.delivery.kind !== "once");
      if (droppableIndex < 0) return false;
      this.#remove(droppableIndex);
    }
    return true;
  }

  /** Removes and returns the next frame to send, or null if the queue is empty. */
  shift(): Uint8Array | null {
    const urgent = this.#urgentFrames.shift();
    if (urgent !== undefined) return urgent;
    const [first] = this.#ordinaryFrames;
    if (first === undefined) return null;
    this.#remove(0);
    return first.bytes;
  }

  clear(): void {
    this.#urgentFrames = [];
    this.#ordinaryFrames = [];
    this.#queuedBytes = 0;
  }

  #dropStale(topic: string): void {
    const staleIndex = this.#ordinaryFrames.findIndex(
      ({ delivery }) => delivery.kind === "latest" && delivery.topic === topic,
    );
    if (staleIndex >= 0) this.#remove(staleIndex);
  }

  #remove(index: number): void {
    const [removed] = this.#ordinaryFrames.splice(index, 1);
    if (removed !== undefined) this.#queuedBytes -= memoryBytesOf(removed.bytes);
  }
}

function memoryBytesOf(bytes: Uint8Array): number {
  return bytes.byteLength + FRAME_OVERHEAD_BYTES;
}
