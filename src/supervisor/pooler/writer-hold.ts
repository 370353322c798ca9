/**
 * Lets a pooler that is cut off from the primary serve its readers, while it looks like a dead host to
 * writers. PgBouncer has one port for both, and has no error that makes libpq try its next host. So writers'
 * logins get no answer: they wait for a paused database name until the driver's connect timeout expires.
 */
import type { Clock } from "../../base/clock.ts";
import { OWN_NAMES } from "../../postgres/pooler/render-pooler.ts";
import type { PoolerConsole } from "./pooler-console.ts";

/**
 * How long a writer's login waits before it is disconnected. This is just beyond the connect timeout in the
 * strings of `guacamole dsn`. PgBouncer does not notice that a waiting client has gone, and pgJDBC tries its
 * next host only after an error.
 */
const HELD_MS = 5_500;

export class WriterHold {
  readonly #console: PoolerConsole;
  readonly #clock: Clock;
  #isPrepared = false;
  #isHolding = false;
  /** When each waiting login was first seen, by its client id. */
  #seenAtMs = new Map<string, number>();

  constructor(console: PoolerConsole, clock: Clock) {
    this.#console = console;
    this.#clock = clock;
  }

  /**
   * Pauses the name for which writers' logins will wait. Call it before PgBouncer loads files that hold
   * writers. The name serves nobody, so it can stay paused.
   */
  async prepare(): Promise<void> {
    if (!this.#isPrepared) await this.#console.pauseName(OWN_NAMES.mark);
    this.#isPrepared = true;
  }

  /**
   * Disconnects the logins that have waited long enough.
   *
   * @param isHolding whether the files that PgBouncer has loaded hold writers.
   * @param endWriters disconnects the writers that are connected when the hold starts, so that their new
   * connections try the other poolers.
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
