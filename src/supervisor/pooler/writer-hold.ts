/**
 * Lets a pooler that is cut off serve its readers, and look like a dead host to writers. PgBouncer has one port for both, and no error that
 * sends libpq to its next host. So writers' logins get no answer: they wait for a paused name, until the driver's time limit ends.
 */
import type { Clock } from "../../base/clock.ts";
import { OWN_NAMES } from "../../postgres/pooler/render-pooler.ts";
import type { PoolerConsole } from "./pooler-console.ts";

/** Beyond the limit in the strings of `dsn`. PgBouncer does not notice that a waiting client has left, and pgJDBC goes on only after an error. */
const HELD_MS = 5_500;

export class WriterHold {
  readonly #console: PoolerConsole;
  readonly #clock: Clock;
  #isPrepared = false;
  #isHolding = false;
  /** When each waiting login was first seen, by its id. */
  #seenAtMs = new Map<string, number>();

  constructor(console: PoolerConsole, clock: Clock) {
    this.#console = console;
    this.#clock = clock;
  }

  /** Before PgBouncer reads files that hold writers. The name serves nobody, so it can stay paused. */
  async prepare(): Promise<void> {
    if (!this.#isPrepared) await this.#console.pauseName(OWN_NAMES.mark);
    this.#isPrepared = true;
  }

  /**
   * @param isHolding by the files that PgBouncer has read.
   * @param endWriters for those that are connected when the hold begins: a new connection of theirs tries the other poolers.
   */
  async follow(isHolding: boolean, endWriters: () => Promise<void>): Promise<void> {
    if (!isHolding && !this.#isHolding && this.#seenAtMs.size === 0) return;
    if (isHolding && !this.#isHolding) await endWriters();
    const nowMs = this.#clock.nowMs();
    const held = (await this.#console.clients()).filter(({ database }) => database === OWN_NAMES.mark);
    this.#seenAtMs = new Map(held.map(({ id }) => [id, this.#seenAtMs.get(id) ?? nowMs]));
    this.#isHolding = isHolding;
    for (const [id, atMs] of this.#seenAtMs) if (nowMs - atMs >= HELD_MS) await this.#console.endClient(id);
  }
}
