import { renderDuration } from "../../base/duration.ts";
import type { Log } from "../../base/log.ts";
import type { WatchdogDevice } from "./watchdog-device.ts";

/**
 * Whether a watchdog device is used. With `automatic` it is used if it works. With `required` no server is
 * promoted under a lease unless the device works.
 */
export type WatchdogMode = "off" | "automatic" | "required";

export const WATCHDOG_MODES: readonly WatchdogMode[] = ["off", "automatic", "required"];

/** Returns null if `text` is not a watchdog mode. */
export function parseWatchdogMode(text: string): WatchdogMode | null {
  return WATCHDOG_MODES.find((mode) => mode === text) ?? null;
}

export interface WatchdogOptions {
  readonly mode: WatchdogMode;
  /**
   * Opens the device, whose countdown starts at once.
   * @throws {Error} with the reason if the device cannot be used.
   */
  readonly open: () => WatchdogDevice;
  readonly nowMs: () => number;
  readonly log: Log;
}

/**
 * The interval between attempts to arm the device. It may still be in use by the previous supervisor, which
 * is about to exit.
 */
const RETRY_INTERVAL_MS = 1_000;
/** The share of a lease that may pass between two renewals without the device missing a feeding. */
const RENEWAL_GAP_LEASE_FRACTION = 1 / 4;

/**
 * Has the watchdog device reset the host if PostgreSQL cannot be stopped before its lease expires. That
 * happens if the whole host hangs, or if this process was killed and no other supervisor follows it.
 *
 * The device resets the host one timeout after it was last fed. So it is fed only while more than one timeout
 * of the lease remains. The reset then always comes before the lease expires.
 */
export class Watchdog {
  readonly #options: WatchdogOptions;
  #device: WatchdogDevice | null = null;
  #timeoutMs = 0;
  #leaseMs = 0;
  #armAttemptedAtMs = Number.NEGATIVE_INFINITY;
  #wasWarned = false;
  #isOff = false;

  constructor(options: WatchdogOptions) {
    this.#options = options;
  }

  /**
   * Arms the device for a lease of this length, because PostgreSQL is primary under such a lease or is about
   * to be.
   *
   * @returns false if a watchdog device is required and does not work.
   */
  arm(leaseMs: number): boolean {
    const { mode, open, nowMs, log } = this.#options;
    if (mode === "off") return true;
    if (this.#isOff) return mode !== "required";
    if (this.#device !== null && this.#leaseMs === leaseMs) return true;
    if (nowMs() - this.#armAttemptedAtMs < RETRY_INTERVAL_MS) return mode !== "required";
    this.#armAttemptedAtMs = nowMs();
    let device = this.#device;
    this.#device = null;
    try {
      device ??= open();
      this.#timeoutMs = device.setTimeout(watchdogTimeoutSecondsOf(leaseMs)) * 1_000;
      if (this.#timeoutMs >= leaseMs)
        throw new Error(
          `its minimum timeout is ${renderDuration(this.#timeoutMs)}, and a lease lasts ${renderDuration(leaseMs)}`,
        );
      this.#device = device;
      this.#leaseMs = leaseMs;
      this.#wasWarned = false;
      log.info("supervisor.watchdog.armed", { timeoutMs: this.#timeoutMs, leaseMs });
      return true;
    } catch (error) {
      if (device !== null) this.#disarm(device);
      if (!this.#wasWarned) log.warn("supervisor.watchdog.unusable", { mode, error: String(error) });
      this.#wasWarned = true;
      return mode !== "required";
    }
  }

  /** Feeds the device, but only if the remaining time of the lease is longer than the device's timeout. */
  feedIfSafe(remainingMs: number): void {
    if (this.#device === null || remainingMs <= this.#timeoutMs) return;
    try {
      this.#device.feed();
    } catch (error) {
      // The device's countdown continues, and may reset the host. The next call of `arm` tries to open the
      // device again.
      this.#options.log.error("supervisor.watchdog.not-fed", { error: String(error) });
      this.#device = null;
    }
  }

  /**
   * Disarms the device, so that the host is not reset. Call it when no PostgreSQL on this host is primary
   * under a lease any more.
   */
  release(): void {
    if (this.#device === null) return;
    this.#disarm(this.#device);
    this.#device = null;
  }

  /**
   * Keeps the device disarmed during `wait`. This process may be killed during that wait, and nobody would
   * feed the device afterwards.
   */
  async disarmDuring(wait: () => Promise<void>): Promise<void> {
    this.release();
    this.#isOff = true;
    await wait().finally(() => {
      this.#isOff = false;
    });
  }

  #disarm(device: WatchdogDevice): void {
    try {
      device.disarm();
      this.#options.log.info("supervisor.watchdog.disarmed");
    } catch (error) {
      this.#options.log.error("supervisor.watchdog.not-disarmed", { error: String(error) });
    }
  }
}

/**
 * Returns the device's timeout in whole seconds, which is as long as possible. The remaining time of a lease
 * varies between its full length and what remains just before the next renewal. With a timeout above that
 * minimum, the device would not be fed although everything works.
 */
export function watchdogTimeoutSecondsOf(leaseMs: number): number {
  return Math.max(1, Math.floor((leaseMs * (1 - RENEWAL_GAP_LEASE_FRACTION)) / 1_000));
}
