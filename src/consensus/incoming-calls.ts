/**
 * Forwards calls from other members to this member's main thread. The number of pending calls is limited, and
 * each call gets an answer or a timeout.
 */
import type { MemberId } from "../base/ids.ts";
import type { Answer, RequestId } from "./worker-protocol.ts";

/** The largest number of pending calls. Further calls are refused. */
export const INCOMING_CALLS_MAX = 256;
/** If the main thread does not answer within this time, the calling member gets an error. */
const DEADLINE_MS = 30_000;

type ForwardToMainThread = (requestId: RequestId, from: MemberId, method: string, payload: unknown) => void;

export class IncomingCalls {
  readonly #forward: ForwardToMainThread;
  readonly #countMax: number;
  readonly #pendingCalls = new Map<RequestId, (answer: Answer) => void>();
  #nextId = 1;

  constructor(forward: ForwardToMainThread, countMax = INCOMING_CALLS_MAX) {
    this.#forward = forward;
    this.#countMax = countMax;
  }

  forwardCall(from: MemberId, method: string, payload: unknown): Promise<unknown> {
    if (this.#pendingCalls.size >= this.#countMax) {
      return Promise.reject(
        new Error(
          `overloaded: ${this.#pendingCalls.size} calls are being worked on already, try again later`,
        ),
      );
    }
    const requestId = this.#nextId;
    this.#nextId += 1;
    return new Promise((resolve, reject) => {
      const settle = (answer: Answer) => {
        clearTimeout(timer);
        this.#pendingCalls.delete(requestId);
        if (answer.ok) resolve(answer.value);
        else reject(new Error(answer.message));
      };
      const timer = setTimeout(() => settle({ ok: false, message: "no answer in time" }), DEADLINE_MS);
      this.#pendingCalls.set(requestId, settle);
      this.#forward(requestId, from, method, payload);
    });
  }

  answer(requestId: RequestId, answer: Answer): void {
    this.#pendingCalls.get(requestId)?.(answer);
  }

  close(): void {
    for (const settle of [...this.#pendingCalls.values()])
      settle({ ok: false, message: "this member is shutting down" });
  }
}
