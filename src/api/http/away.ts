/**
 * A member that starts refuses every request, and so does the supervisor that answers for one that is busy or stopped. Nothing was done
 * then, and a moment later the member itself may answer.
 */
import { setTimeout } from "node:timers/promises";
import type { HttpAnswer } from "../../system/http.ts";

const AGAIN_MS = 200;

/** How long to go on asking. */
export class Patience {
  readonly #untilMs: number;

  constructor(durationMs: number) {
    this.#untilMs = performance.now() + durationMs;
  }

  /** Resolves when it is time to ask again. False: the time is over. */
  async wait(): Promise<boolean> {
    if (performance.now() >= this.#untilMs) return false;
    await setTimeout(AGAIN_MS);
    return true;
  }
}

/** Whether the member refused only for the moment. */
export function isAway({ status, text }: HttpAnswer): boolean {
  return status === 503 && /"code":\s*"starting"/.test(text);
}
