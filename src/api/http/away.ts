/**
 * A member that starts refuses every request, and so does the supervisor that answers for one that is busy or stopped. Nothing was done
 * then, and a moment later the member itself may answer.
 */
import { setTimeout } from "node:timers/promises";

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

/** The answer's body can still be read. */
export async function isAway(response: Response): Promise<boolean> {
  return response.status === 503 && /"code":\s*"starting"/.test(await response.clone().text());
}

/** Asks until a member answers, or the time is over. */
export async function askWhenAwake(ask: () => Promise<Response>, durationMs: number): Promise<Response> {
  const patience = new Patience(durationMs);
  let response = await ask();
  while ((await isAway(response)) && (await patience.wait())) response = await ask();
  return response;
}
