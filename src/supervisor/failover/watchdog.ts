import { renderDuration } from "../../base/duration.ts";
import type { Log } from "../../base/log.ts";
import type { WatchdogDevice } from "./watchdog-device.ts";

/** `automatic`: used if it works. `required`: without it no server is promoted under a lease. */
export type WatchdogMode = "off" | "automatic" | "required";

export const WATCHDOG_MODES: readonly WatchdogMode[] = ["off", "automatic", "required"];

/** Null: there is no such mode. */
export function parseWatchdogMode(text: string): WatchdogMode | null {
  return WATCHDOG_MODES.find((mode) => mode === text) ?? null;
}

export interface WatchdogOptions {
  readonly mode: WatchdogMode;
  /** Opens the device, which starts to count at once. @throws {Error} with the reason if it cannot be used. */
  readonly open: () => WatchdogDevice;
  readonly nowMs: () => number;
  readonly log: Log;
}

/** How often to try a device that is in use (by the previous supervisor, which is about to end). */
const TRY_AGAIN_MS = 1_000;
/** The part of a lease that may pass between two renewals, so that the device is fed in time. */
const RENEWAL_SHARE = 1 / 4;

/**
 * Resets the host if PostgreSQL cannot be stopped before its lease ends: because the whole host hangs, or because this process was
 * killed without a successor.
 *
 * The device resets the host `timeout` after the last feeding. So it is fed only while the lease lasts longer than that: then the reset
 * always comes before the end of the lease.
 */
export class Watchdog {
  readonly #options: WatchdogOptions;
  #device: WatchdogDevice | null = null;
  #timeoutMs = 0;
  #leaseMs = 0;
  #triedAtMs = Number.NEGATIVE_INFINITY;
  #wasWarned = false;
  #isOff = false;

  constructor(options: WatchdogOptions) {
    this.#options = options;
  }

  /**
   * PostgreSQL is primary under a lease of this length, or will be in a moment.
   *
   * @returns false if a watchdog device is required and does not work.
   */
  arm(leaseMs: number): boolean {
    const { mode, open, nowMs, log } = this.#options;
    if (mode === "off") return true;
    if (this.#isOff) return mode !== "required";
    if (this.#device !== null && this.#leaseMs === leaseMs) return true;
    if (nowMs() - this.#triedAtMs < TRY_AGAIN_MS) return mode !== "required";
    this.#triedAtMs = nowMs();
    let device = this.#device;
    this.#device = null;
    try {
      device ??= open();
      this.#timeoutMs = device.setTimeout(timeoutSeconds(leaseMs)) * 1_000;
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

  /** The remaining time of the lease. */
  keep(remainingMs: number): void {
    if (this.#device === null || remainingMs <= this.#timeoutMs) return;
    try {
      this.#device.feed();
    } catch (error) {
      // The device still counts, and may reset the host. The next look opens it again, if that is possible.
      this.#options.log.error("supervisor.watchdog.not-fed", { error: String(error) });
      this.#device = null;
    }
  }

  /** No PostgreSQL is primary under a lease here any more, so the host is not reset. */
  release(): void {
    if (this.#device === null) return;
    this.#disarm(this.#device);
    this.#device = null;
  }

  /** For a wait in which this process may be killed, and nobody would feed the device afterwards. */
  async offDuring(wait: () => Promise<void>): Promise<void> {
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
 * The timeout of the device, in whole seconds. It is as long as possible. But the remaining time of a lease varies between its full
 * length and what is left before the next renewal, so with a longer timeout the device would not be fed although everything works.
 */
export function timeoutSeconds(leaseMs: number): number {
  return Math.max(1, Math.floor((leaseMs * (1 - RENEWAL_SHARE)) / 1_000));
}
