/**
 * Notifies the service manager by the protocol of `sd_notify(3)` that the process has started, that it is
 * alive (`WatchdogSec`), and that it is stopping. So a process that hangs is replaced, in every replication
 * mode. Nothing is sent unless the service manager asks for it with `NOTIFY_SOCKET`.
 */
import { closeSync } from "node:fs";
import type { Clock } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import { openDatagram, sendDatagram } from "../../supervisor/process/libc.ts";
import { STARTED_BY_SUPERVISOR_VARIABLE } from "../../supervisor/process/member-guard.ts";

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
const PINGS_PER_TIMEOUT = 4;

export class ServiceManager {
  readonly #options: ServiceManagerOptions;
  /** The path of the service manager's socket. Null if no notifications are sent. */
  readonly #socketPath: string | null;
  readonly #abort = new AbortController();
  /**
   * The error of the last notification, or null if it was sent. An error that repeats is logged only once.
   */
  #lastError: string | null = null;

  constructor(options: ServiceManagerOptions) {
    this.#options = options;
    const { environment } = options;
    // The service manager accepts no messages from a process that it has not started, such as a member that
    // the supervisor started.
    const isStandIn = environment[STARTED_BY_SUPERVISOR_VARIABLE] !== undefined;
    this.#socketPath = isStandIn ? null : (environment["NOTIFY_SOCKET"] ?? null);
  }

  /**
   * Reports that the process has started. From now on, watchdog pings are sent whenever `isAlive` returns
   * true, if the service manager expects them.
   */
  notifyReady(isAlive: () => boolean): void {
    this.#notify("READY=1");
    const intervalMs = this.#pingIntervalMs();
    if (intervalMs !== null) void this.#pingWatchdog(intervalMs, isAlive);
  }

  /**
   * Reports that the process is stopping, so that it is not taken for hanging, and stops the watchdog pings.
   */
  notifyStopping(): void {
    this.#abort.abort();
    this.#notify("STOPPING=1");
  }

  /**
   * Returns the interval between watchdog pings, or null if the service manager expects none from this
   * process.
   */
  #pingIntervalMs(): number | null {
    const { environment, processId } = this.#options;
    const timeoutUs = Number(environment["WATCHDOG_USEC"] ?? "");
    const watchedPid = environment["WATCHDOG_PID"] ?? String(processId);
    if (this.#socketPath === null || !Number.isFinite(timeoutUs) || timeoutUs <= 0) return null;
    return watchedPid === String(processId) ? timeoutUs / 1_000 / PINGS_PER_TIMEOUT : null;
  }

  async #pingWatchdog(intervalMs: number, isAlive: () => boolean): Promise<void> {
    const { signal } = this.#abort;
    while (!signal.aborted) {
      if (isAlive()) this.#notify("WATCHDOG=1");
      await this.#options.clock.sleep(intervalMs, signal).catch(() => {
        // The sleep was aborted, which the loop's condition handles.
      });
    }
  }

  #notify(state: string): void {
    if (this.#socketPath === null) return;
    const file = openDatagram(this.#socketPath);
    const outcome = typeof file === "string" ? file : sendDatagram(file, Buffer.from(state));
    if (typeof file !== "string") closeSync(file);
    const error = outcome === "sent" ? null : outcome;
    if (error !== null && error !== this.#lastError)
      this.#options.log.warn("service-manager.not-told", { state, why: outcome });
    this.#lastError = error;
  }
}
