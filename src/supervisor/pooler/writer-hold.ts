/**
 * Lets a pooler that is cut off from the primary serve its readers, while it looks like a dead host to
 * writers. PgBouncer has one port for both, and has no error that makes libpq try its next host. So writers'
 * logins get no answer: they wait for a paused database name until the driver's connect timeout expires.
 */
import type { Clock } from "../../base/clock.ts";
import { INTERNAL_NAMES } from "../../postgres/pooler/render-pooler.ts";
import type { PoolerConsole } from "./pooler-console.ts";

/**
 * How long a writer's login waits before it is disconnected. This is just beyond the connect timeout in the
 * strings of `guacamole dsn`. PgBouncer does not notice that a waiting client has gone, and pgJDBC tries its
 * next host only after an error.
 */
const HOLD_MS_MAX = 5_500;

export class WriterHold {
  readonly #console: PoolerConsole;
  readonly #clock: Clock;
  #isPrepared = false;
  #isHolding = false;
  /** When each waiting login was first seen, by its client id. */
  #firstSeenAtMs = new Map<string, number>();

  constructor(console: PoolerConsole, clock: Clock) {
    this.#console = console;
    this.#clock = clock;
  }

  /**
   * Pauses the internal database name on which logins for the primary will wait. Call it before PgBouncer
   * loads a configuration that makes these logins wait. No other client uses the name, so it can stay paused.
   */
  async prepare(): Promise<void> {
    if (!this.#isPrepared) await this.#console.pauseName(INTERNAL_NAMES.mark);
    this.#isPrepared = true;
  }

  /**
   * Disconnects the logins that have waited long enough.
   *
   * @param isHolding whether the files that PgBouncer has loaded hold writers.
   * @param disconnectWriters disconnects the writers that are connected when the hold starts, so that their
   * new connections try the other poolers.
   */
  async follow(isHolding: boolean, disconnectWriters: () => Promise<void>): Promise<void> {
    if (!isHolding && !this.#isHolding && this.#firstSeenAtMs.size === 0) return;
    if (isHolding && !this.#isHolding) await disconnectWriters();
    const nowMs = this.#clock.nowMs();
    const heldClients = (await this.#console.clients()).filter(
      ({ database }) => database === INTERNAL_NAMES.mark,
    );
    this.#firstSeenAtMs = new Map(heldClients.map(({ id }) => [id, this.#firstSeenAtMs.get(id) ?? nowMs]));
    this.#isHolding = isHolding;
    for (const [id, atMs] of this.#firstSeenAtMs)
      if (nowMs - atMs >= HOLD_MS_MAX) await this.#console.disconnectClient(id);
  }
}
