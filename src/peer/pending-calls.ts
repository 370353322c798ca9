/**
 * Tracks the outgoing calls of one connection that wait for an answer. Their number is limited. Each call is
 * settled by its answer, by its deadline, or by the loss of the connection.
 */

import type { MemberId } from "../base/ids.ts";
import { messageOf } from "../base/message-of.ts";
import { PeerError } from "./peer-error.ts";

interface PendingCall {
  readonly resolve: (value: unknown) => void;
  readonly reject: (error: PeerError) => void;
  readonly timer: ReturnType<typeof setTimeout>;
}

export class PendingCalls {
  readonly #peerId: MemberId;
  readonly #countMax: number;
  readonly #calls = new Map<number, PendingCall>();
  #nextId = 1;

  constructor(peerId: MemberId, countMax: number) {
    this.#peerId = peerId;
    this.#countMax = countMax;
  }

  /**
   * Sends a call through `send`, and waits for the answer.
   *
   * @throws {PeerError} (as a rejection) `unreachable`, `overloaded`, `lost`, `deadline` or `refused`.
   */
  sendAndWait(method: string, deadlineMs: number, send: (id: number) => void): Promise<unknown> {
    if (this.#calls.size >= this.#countMax) {
      const problem = `${this.#calls.size} calls to ${this.#peerId} are already waiting for an answer`;
      return Promise.reject(new PeerError("overloaded", `${problem}: try again later`));
    }
    const id = this.#nextId;
    this.#nextId += 1;
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => {
        this.#calls.delete(id);
        reject(
          new PeerError("deadline", `${this.#peerId} did not answer '${method}' in ${deadlineMs / 1_000} s`),
        );
      }, deadlineMs);
      this.#calls.set(id, { resolve, reject, timer });
      try {
        send(id);
      } catch (error) {
        this.reject(id, new PeerError("unreachable", messageOf(error)));
      }
    });
  }

  resolve(id: number, value: unknown): void {
    this.#remove(id)?.resolve(value);
  }

  reject(id: number, error: PeerError): void {
    this.#remove(id)?.reject(error);
  }

  /** Rejects all pending calls as `lost`, because the connection has closed. */
  rejectAllAsLost(): void {
    for (const id of [...this.#calls.keys()]) {
      this.reject(id, new PeerError("lost", `the connection to ${this.#peerId} was lost before it answered`));
    }
  }

  /**
   * Removes and returns a pending call. Returns undefined if the call is not pending, for example because its
   * deadline has passed.
   */
  #remove(id: number): PendingCall | undefined {
    const call = this.#calls.get(id);
    this.#calls.delete(id);
    clearTimeout(call?.timer);
    return call;
  }
}
