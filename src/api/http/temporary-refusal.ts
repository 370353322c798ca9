/**
 * Lets a client retry a request that a member has refused only temporarily. A member that is starting refuses
 * every request, and so does the supervisor when it answers in place of a busy or stopped member. Such a
 * request had no effect, and a moment later the member itself may answer.
 */
import { setTimeout } from "node:timers/promises";
import type { HttpAnswer } from "../../system/http.ts";

const RETRY_INTERVAL_MS = 200;

/** The period during which a request is retried. */
export class RetryWindow {
  readonly #untilMs: number;

  constructor(durationMs: number) {
    this.#untilMs = performance.now() + durationMs;
  }

  /** Waits until the next retry is due. Returns false at once if the period is over. */
  async wait(): Promise<boolean> {
    if (performance.now() >= this.#untilMs) return false;
    await setTimeout(RETRY_INTERVAL_MS);
    return true;
  }
}

/** Checks whether the answer is the temporary refusal with the code `starting`. */
export function isTemporaryRefusal({ status, text }: HttpAnswer): boolean {
  return status === 503 && /"code":\s*"starting"/.test(text);
}
