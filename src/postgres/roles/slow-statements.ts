/**
 * Lets slow statements continue in the background, so that they delay no other declaration. A statement is
 * slow if its work grows with a database, or if it waits for transactions, publishers or standbys.
 */
import type { Clock } from "../../base/clock.ts";
import { messageOf } from "../../base/message-of.ts";
import type { CatalogFailure, CatalogStatement } from "../../cluster/roles/catalog.ts";

interface StartedStatement {
  readonly statement: CatalogStatement;
  readonly text: string;
  /** The sentence that is reported for as long as the statement runs. */
  readonly waitReason: string;
  /** Undefined while the statement runs, and null if it has succeeded. */
  failure?: CatalogFailure | null;
}

/**
 * How long the caller waits for a statement before the statement continues in the background. `waits` applies
 * to a statement about a subscription or a slot, which may wait for transactions, publishers or standbys.
 * `works` applies to any other statement.
 */
const WAIT_BEFORE_BACKGROUND_MS = { waits: 1_000, works: 10_000 };
const WAIT_REASONS: Readonly<Partial<Record<CatalogStatement["kind"], string>>> = {
  "create-subscription":
    "Its slot is being created, which waits for the publisher's open transactions to end.",
  "create-logical-slot":
    "It is being created, which waits for open transactions to end, and for the standbys.",
  "mark-logical-slot": "It waits for the standbys.",
  "drop-logical-slot": "It waits for the standbys.",
};

/** Runs at most one statement at a time for each subscription, slot and database. */
export class SlowStatements {
  readonly #clock: Clock;
  readonly #startedStatements = new Map<string, StartedStatement>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The statements that are still running in the background. */
  get running(): readonly CatalogStatement[] {
    const started = [...this.#startedStatements.values()];
    return started.filter(({ failure }) => failure === undefined).map(({ statement }) => statement);
  }

  /**
   * Returns a transient failure if the statement concerns a database that is still being created or dropped.
   * Otherwise returns null.
   */
  whyDatabaseBusy(statement: CatalogStatement): CatalogFailure | null {
    const database = "inside" in statement ? statement.inside : "database" in statement && statement.database;
    const started = this.#startedStatements.get(JSON.stringify({ database }));
    return started === undefined || started.failure !== undefined
      ? null
      : { isPassing: true, message: started.waitReason };
  }

  /**
   * Starts the statement, and returns its result if it finishes soon. While the statement still runs, the
   * result is a transient failure. If it fails in the background, the next call with the same statement
   * returns that failure.
   */
  async run(
    statement: CatalogStatement,
    work: () => Promise<CatalogFailure | null>,
  ): Promise<CatalogFailure | null> {
    const target = targetOf(statement);
    const key = JSON.stringify(target);
    // The slot name is left out of the comparison, because the next plan sees the slot that this subscription
    // has just created, and chooses another name.
    const text = JSON.stringify({ ...statement, slot: null });
    let started = this.#startedStatements.get(key);
    if (started?.failure === null && started.text === text) {
      this.#startedStatements.delete(key);
      // The statement has succeeded in the background, and the caller's plan may be from before that. So the
      // statement is not run again.
      return { isPassing: true, message: "The statement has finished. Its result is being checked." };
    }
    if (started === undefined || (started.failure !== undefined && started.text !== text)) {
      const isWaitingForOthers = "subscription" in target || "slot" in target;
      const waitReason = isWaitingForOthers
        ? (WAIT_REASONS[statement.kind] ?? "It waits for its publisher.")
        : `PostgreSQL is still running a statement for this database (${statement.kind}). pg_stat_activity shows what its session waits for.`;
      started = { statement, text, waitReason };
      this.#startedStatements.set(key, started);
      await this.#start(
        started,
        work,
        isWaitingForOthers ? WAIT_BEFORE_BACKGROUND_MS.waits : WAIT_BEFORE_BACKGROUND_MS.works,
      );
    }
    if (started.failure === undefined) return { isPassing: true, message: started.waitReason };
    this.#startedStatements.delete(key);
    return started.failure;
  }

  async #start(
    started: StartedStatement,
    work: () => Promise<CatalogFailure | null>,
    foregroundMs: number,
  ): Promise<void> {
    const timer = new AbortController();
    const finished = work()
      .catch((error: unknown) => ({ isPassing: true, message: messageOf(error) }))
      .then((failure) => {
        started.failure = failure;
        timer.abort();
      });
    // The sleep is aborted when the statement finishes.
    await this.#clock.sleep(foregroundMs, timer.signal).catch(() => finished);
  }
}

/**
 * Returns the object of the statement, for which only one statement may run at a time. A database and its
 * contents are separate objects, so that the database can be dropped while a statement in it hangs.
 */
function targetOf(statement: CatalogStatement): Readonly<Record<string, unknown>> {
  if ("subscription" in statement) return { inside: statement.inside, subscription: statement.subscription };
  if ("slot" in statement) return { slot: statement.slot };
  if ("inside" in statement) return { inside: statement.inside };
  return "database" in statement ? { database: statement.database } : {};
}
