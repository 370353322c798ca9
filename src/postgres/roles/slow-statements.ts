/** Statements that grow with a database, or wait for transactions, publishers or standbys, go on in the background. So they hold up no other declaration. */
import type { Clock } from "../../base/clock.ts";
import { messageOf } from "../../base/message-of.ts";
import type { CatalogFailure, CatalogStatement } from "../../cluster/roles/catalog.ts";

interface Begun {
  readonly text: string;
  /** A sentence for as long as it runs. */
  readonly wait: string;
  /** Undefined: it still runs. */
  failure?: CatalogFailure | null;
}

/** For a statement that waits for others, and for one that works. */
const AWAITED_MS = { waits: 1_000, works: 10_000 };
const WAITS: Readonly<Partial<Record<CatalogStatement["kind"], string>>> = {
  "create-subscription":
    "Its slot is being created, which waits for the publisher's open transactions to end.",
  "create-logical-slot":
    "It is being created, which waits for open transactions to end, and for the standbys.",
  "mark-logical-slot": "It waits for the standbys.",
  "drop-logical-slot": "It waits for the standbys.",
};

/** One statement at a time for each subscription, slot and database. */
export class SlowStatements {
  readonly #clock: Clock;
  readonly #begun = new Map<string, Begun>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The passing failure of a statement about a database that is still being created or dropped. Null: it is about none. */
  whyEarly(statement: CatalogStatement): CatalogFailure | null {
    const database = "inside" in statement ? statement.inside : "database" in statement && statement.database;
    const begun = this.#begun.get(JSON.stringify({ database }));
    return begun === undefined || begun.failure !== undefined
      ? null
      : { isPassing: true, message: begun.wait };
  }

  /** While it runs, that is a passing failure. If it fails later, the next try of the same statement gets that failure. */
  async run(
    statement: CatalogStatement,
    work: () => Promise<CatalogFailure | null>,
  ): Promise<CatalogFailure | null> {
    const subject = subjectOf(statement);
    const key = JSON.stringify(subject);
    // A subscription's own new slot makes the next plan choose another name.
    const text = JSON.stringify({ ...statement, slot: null });
    let begun = this.#begun.get(key);
    if (begun?.failure === null && begun.text === text) {
      this.#begun.delete(key);
      // The plan may be from before it ended.
      return { isPassing: true, message: "The statement has finished. Its result is being checked." };
    }
    if (begun === undefined || (begun.failure !== undefined && begun.text !== text)) {
      const waits = "subscription" in subject || "slot" in subject;
      const wait = waits
        ? (WAITS[statement.kind] ?? "It waits for its publisher.")
        : `PostgreSQL is still running a statement for this database (${statement.kind}). pg_stat_activity shows what its session waits for.`;
      begun = { text, wait };
      this.#begun.set(key, begun);
      await this.#begin(begun, work, waits ? AWAITED_MS.waits : AWAITED_MS.works);
    }
    if (begun.failure === undefined) return { isPassing: true, message: begun.wait };
    this.#begun.delete(key);
    return begun.failure;
  }

  async #begin(begun: Begun, work: () => Promise<CatalogFailure | null>, awaitedMs: number): Promise<void> {
    const timer = new AbortController();
    const ended = work()
      .catch((error: unknown) => ({ isPassing: true, message: messageOf(error) }))
      .then((failure) => {
        begun.failure = failure;
        timer.abort();
      });
    // An aborted sleep means that the work has ended.
    await this.#clock.sleep(awaitedMs, timer.signal).catch(() => ended);
  }
}

/** A database can be dropped while a statement in it hangs, so these are two subjects. */
function subjectOf(statement: CatalogStatement): Readonly<Record<string, unknown>> {
  if ("subscription" in statement) return { inside: statement.inside, subscription: statement.subscription };
  if ("slot" in statement) return { slot: statement.slot };
  if ("inside" in statement) return { inside: statement.inside };
  return "database" in statement ? { database: statement.database } : {};
}
