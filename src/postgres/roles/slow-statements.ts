/** Statements that wait for transactions, publishers or standbys go on in the background, so that they hold up no other declaration. */
import type { Clock } from "../../base/clock.ts";
import { messageOf } from "../../base/message-of.ts";
import type { SlotStatement, SubscriptionStatement } from "../../cluster/replication/subscriptions.ts";
import type { CatalogFailure } from "../../cluster/roles/catalog.ts";

type Slow = SlotStatement | SubscriptionStatement;

interface Begun {
  readonly text: string;
  readonly kind: Slow["kind"];
  /** Undefined: it still runs. */
  failure?: CatalogFailure | null;
}

const AWAITED_MS = 1_000;
const WAITS: Readonly<Partial<Record<Slow["kind"], string>>> = {
  "create-subscription":
    "Its slot is being created, which waits for the publisher's open transactions to end.",
  "create-logical-slot":
    "It is being created, which waits for open transactions to end, and for the standbys.",
  "mark-logical-slot": "It waits for the standbys.",
  "drop-logical-slot": "It waits for the standbys.",
};

/** One statement at a time for each subscription and slot. */
export class SlowStatements {
  readonly #clock: Clock;
  readonly #begun = new Map<string, Begun>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** While it runs, that is a passing failure. If it fails later, the next try of the same statement gets that failure. */
  async run(statement: Slow, work: () => Promise<CatalogFailure | null>): Promise<CatalogFailure | null> {
    const key = JSON.stringify(
      "subscription" in statement ? [statement.inside, statement.subscription] : [statement.slot],
    );
    // A subscription's own new slot makes the next plan choose another name.
    const text = JSON.stringify({ ...statement, slot: null });
    let begun = this.#begun.get(key);
    if (begun?.failure === null && begun.text === text) {
      this.#begun.delete(key);
      // The plan may be from before it ended.
      return { isPassing: true, message: "It was just carried out, and is looked at again." };
    }
    if (begun === undefined || (begun.failure !== undefined && begun.text !== text)) {
      begun = { text, kind: statement.kind };
      this.#begun.set(key, begun);
      await this.#begin(begun, work);
    }
    if (begun.failure === undefined)
      return { isPassing: true, message: WAITS[begun.kind] ?? "It waits for its publisher." };
    this.#begun.delete(key);
    return begun.failure;
  }

  async #begin(begun: Begun, work: () => Promise<CatalogFailure | null>): Promise<void> {
    const timer = new AbortController();
    const ended = work()
      .catch((error: unknown) => ({ isPassing: true, message: messageOf(error) }))
      .then((failure) => {
        begun.failure = failure;
        timer.abort();
      });
    // An aborted sleep means that the work has ended.
    await this.#clock.sleep(AWAITED_MS, timer.signal).catch(() => ended);
  }
}
