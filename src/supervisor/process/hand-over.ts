import type { Clock } from "../../base/clock.ts";
import { MESSAGES } from "../socket/messages.ts";
import type { SupervisorRequest, SupervisorResponse } from "../socket/protocol.ts";
import type { StateLock } from "../state-directory.ts";
import { whySupervisorIsBusy } from "./replace-supervisor.ts";

/**
 * How long the next supervisor may take to acquire the released lock, before this supervisor takes the lock
 * back.
 */
const TAKE_LOCK_MS_MAX = 5_000;
const POLL_MS = 10;

/**
 * The old supervisor's side of its replacement. It hands the lock of the data directory over to the next
 * supervisor, and takes the lock back if that one fails.
 *
 * Only one process may record pledges (a standby's promises to accept no more WAL from a primary), because
 * each process knows only the pledges that it recorded. So the handover is granted only while no work runs,
 * and from then on this supervisor starts no work (invariant F3 in `roadmap/0002-failover.md`).
 */
export class SupervisorHandover {
  readonly #lock: StateLock;
  readonly #clock: Clock;
  #runningRequestCount = 0;
  #grantSent = Promise.withResolvers<"granted">();
  #isGranted = false;

  constructor(lock: StateLock, clock: Clock) {
    this.#lock = lock;
    this.#clock = clock;
  }

  /** Resolves when the answer that allows the next supervisor to take over has been sent. */
  get granted(): Promise<"granted"> {
    return this.#grantSent.promise;
  }

  /** Whether no request runs that must not be interrupted, and no other supervisor is taking over. */
  get isIdle(): boolean {
    return this.#runningRequestCount === 0 && !this.#isGranted;
  }

  /**
   * Carries out a request, or refuses it if the handover is already granted. No handover is granted while a
   * request runs, unless the request is interruptible.
   */
  async runRequest(
    { kind }: SupervisorRequest,
    carryOut: () => Promise<SupervisorResponse>,
  ): Promise<SupervisorResponse> {
    if (this.#isGranted) return unavailableResponse("a new supervisor is replacing this one");
    if (MESSAGES[kind].lane === "interruptible") return carryOut();
    this.#runningRequestCount += 1;
    try {
      return await carryOut();
    } finally {
      this.#runningRequestCount -= 1;
    }
  }

  /**
   * Answers the next supervisor's `hand-over` request, and grants the handover if no work runs.
   * @param response the response with this supervisor's current report.
   */
  answer(response: SupervisorResponse): SupervisorResponse {
    if (!response.ok) return response;
    const why =
      this.#runningRequestCount > 0
        ? "it is replaced once its current requests are done"
        : whySupervisorIsBusy(response.look);
    if (why !== null) return unavailableResponse(why);
    this.#isGranted = true;
    return response;
  }

  /** Must be called after the answer to the `hand-over` request has been sent. */
  onAnswerSent(): void {
    if (this.#isGranted) this.#grantSent.resolve("granted");
  }

  /**
   * Releases the lock and waits. The next supervisor normally kills this process as soon as it serves
   * requests itself. The promise resolves only if the next supervisor crashed before that, or never took the
   * lock. This process then has the lock again, and all files are unchanged.
   *
   * @param onPoll is called at each poll of the lock.
   */
  async releaseLockUntilReplacementFails(onPoll: () => void): Promise<void> {
    const untilMs = this.#clock.nowMs() + TAKE_LOCK_MS_MAX;
    let wasTaken = false;
    this.#lock.release();
    for (;;) {
      await this.#clock.sleep(POLL_MS);
      onPoll();
      if (!this.#lock.take()) wasTaken = true;
      else if (wasTaken || this.#clock.nowMs() > untilMs) break;
      else this.#lock.release();
    }
    this.#isGranted = false;
    this.#grantSent = Promise.withResolvers();
  }
}

function unavailableResponse(message: string): SupervisorResponse {
  return { ok: false, code: "unavailable", message };
}
