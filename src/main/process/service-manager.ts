/**
 * Informs the service manager by the protocol of `sd_notify(3)`: the process has started, it is alive (`WatchdogSec`), it is stopping.
 * So a process that hangs is replaced, with every kind of durability. Without a request nothing is sent.
 */
import { closeSync } from "node:fs";
import type { Clock } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import { openDatagram, sendDatagram } from "../../supervisor/process/libc.ts";
import { STAND_IN_VARIABLE } from "../../supervisor/process/member-guard.ts";

export interface ServiceManagerOptions {
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly processId: number;
  readonly clock: Clock;
  readonly log: Log;
}

/** The number of signs of life within the service manager's limit, so that a late one does not end the process. */
const SHARE = 4;

export class ServiceManager {
  readonly #options: ServiceManagerOptions;
  /** Null: nothing is sent. */
  readonly #path: string | null;
  readonly #abort = new AbortController();
  /** The last error. It is logged once. */
  #complaint: string | null = null;

  constructor(options: ServiceManagerOptions) {
    this.#options = options;
    const { environment } = options;
    // The service manager accepts no messages of a process that it has not started.
    const isStandIn = environment[STAND_IN_VARIABLE] !== undefined;
    this.#path = isStandIn ? null : (environment["NOTIFY_SOCKET"] ?? null);
  }

  /** The process has started. From now on it sends signs of life, while `isAlive` is true and this process runs. */
  ready(isAlive: () => boolean): void {
    this.#tell("READY=1");
    const everyMs = this.#everyMs();
    if (everyMs !== null) void this.#keepTelling(everyMs, isAlive);
  }

  /** The process is stopping, and does not hang meanwhile. */
  stopping(): void {
    this.#abort.abort();
    this.#tell("STOPPING=1");
  }

  /** Null: the service manager expects no signs of life of this process. */
  #everyMs(): number | null {
    const { environment, processId } = this.#options;
    const allowedUs = Number(environment["WATCHDOG_USEC"] ?? "");
    const whose = environment["WATCHDOG_PID"] ?? String(processId);
    if (this.#path === null || !Number.isFinite(allowedUs) || allowedUs <= 0) return null;
    return whose === String(processId) ? allowedUs / 1_000 / SHARE : null;
  }

  async #keepTelling(everyMs: number, isAlive: () => boolean): Promise<void> {
    const { signal } = this.#abort;
    while (!signal.aborted) {
      if (isAlive()) this.#tell("WATCHDOG=1");
      await this.#options.clock.sleep(everyMs, signal).catch(() => {
        // Aborted: the loop handles it.
      });
    }
  }

  #tell(state: string): void {
    if (this.#path === null) return;
    const file = openDatagram(this.#path);
    const why = typeof file === "string" ? file : sendDatagram(file, Buffer.from(state));
    if (typeof file !== "string") closeSync(file);
    const complaint = why === "sent" ? null : why;
    if (complaint !== null && complaint !== this.#complaint)
      this.#options.log.warn("service-manager.not-told", { state, why });
    this.#complaint = complaint;
  }
}
