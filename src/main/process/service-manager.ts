/**
 * Notifies the service manager by the protocol of `sd_notify(3)` that the process has started, that it is
 * alive (`WatchdogSec`), and that it is stopping. So a process that hangs is replaced, in every replication
 * mode. Nothing is sent unless the service manager asks for it with `NOTIFY_SOCKET`.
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

/**
 * The number of watchdog pings within the service manager's timeout. There are several, so that one late ping
 * does not get the process killed.
 */
const SHARE = 4;

export class ServiceManager {
  readonly #options: ServiceManagerOptions;
  /** The path of the service manager's socket. Null if no notifications are sent. */
  readonly #path: string | null;
  readonly #abort = new AbortController();
  /**
   * The error of the last notification, or null if it was sent. An error that repeats is logged only once.
   */
  #complaint: string | null = null;

  constructor(options: ServiceManagerOptions) {
    this.#options = options;
    const { environment } = options;
    // The service manager accepts no messages from a process that it has not started, such as a member that
    // the supervisor started.
    const isStandIn = environment[STAND_IN_VARIABLE] !== undefined;
    this.#path = isStandIn ? null : (environment["NOTIFY_SOCKET"] ?? null);
  }

  /**
   * Reports that the process has started. From now on, watchdog pings are sent whenever `isAlive` returns
   * true, if the service manager expects them.
   */
  ready(isAlive: () => boolean): void {
    this.#tell("READY=1");
    const everyMs = this.#everyMs();
    if (everyMs !== null) void this.#keepTelling(everyMs, isAlive);
  }

  /**
   * Reports that the process is stopping, so that it is not taken for hanging, and stops the watchdog pings.
   */
  stopping(): void {
    this.#abort.abort();
    this.#tell("STOPPING=1");
  }

  /**
   * Returns the interval between watchdog pings, or null if the service manager expects none from this
   * process.
   */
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
        // The sleep was aborted, which the loop's condition handles.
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
