import type { Clock } from "../../base/clock.ts";
import { MESSAGES } from "../socket/messages.ts";
import type { SupervisorRequest, SupervisorResponse } from "../socket/protocol.ts";
import type { StateLock } from "../state-directory.ts";
import { whyBusy } from "./successor.ts";

/** How long the next supervisor may take to get the lock that it waits for. */
const TAKES_MS_MAX = 5_000;
const POLL_MS = 10;

/**
 * How this supervisor gives its place to the next one, and takes it back if that fails.
 *
 * Only one process may record pledges, because each knows only its own. So the place is given up only while nothing runs, and from then
 * on nothing starts here (F3).
 */
export class HandOver {
  readonly #lock: StateLock;
  readonly #clock: Clock;
  #underWay = 0;
  #granted = Promise.withResolvers<"granted">();
  #isGranted = false;

  constructor(lock: StateLock, clock: Clock) {
    this.#lock = lock;
    this.#clock = clock;
  }

  /** Resolves when the next supervisor was told that it can take over. */
  get granted(): Promise<"granted"> {
    return this.#granted.promise;
  }

  /** Carries out a request. Meanwhile the place is not given up. */
  async during(
    { kind }: SupervisorRequest,
    carryOut: () => Promise<SupervisorResponse>,
  ): Promise<SupervisorResponse> {
    if (this.#isGranted) return refused("a new supervisor is replacing this one");
    if (MESSAGES[kind].lane === "interruptible") return carryOut();
    this.#underWay += 1;
    try {
      return await carryOut();
    } finally {
      this.#underWay -= 1;
    }
  }

  /** @param seen the present state. */
  answer(seen: SupervisorResponse): SupervisorResponse {
    if (!seen.ok) return seen;
    const why = this.#underWay > 0 ? "it is replaced once its current requests are done" : whyBusy(seen.look);
    if (why !== null) return refused(why);
    this.#isGranted = true;
    return seen;
  }

  /** The answer was sent. */
  answered(): void {
    if (this.#isGranted) this.#granted.resolve("granted");
  }

  /**
   * Releases the lock. The next supervisor ends this process once it answers. This resolves if that one crashed before, or never came:
   * then this process has the lock again, and all files are unchanged.
   *
   * @param meanwhile called often.
   */
  async untilNeeded(meanwhile: () => void): Promise<void> {
    const untilMs = this.#clock.nowMs() + TAKES_MS_MAX;
    let wasTaken = false;
    this.#lock.release();
    for (;;) {
      await this.#clock.sleep(POLL_MS);
      meanwhile();
      if (!this.#lock.take()) wasTaken = true;
      else if (wasTaken || this.#clock.nowMs() > untilMs) break;
      else this.#lock.release();
    }
    this.#isGranted = false;
    this.#granted = Promise.withResolvers();
  }
}

function refused(message: string): SupervisorResponse {
  return { ok: false, code: "unavailable", message };
}
