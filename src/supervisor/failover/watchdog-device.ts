import { closeSync, constants, openSync, writeSync } from "node:fs";
import { ioctlInteger } from "../process/libc.ts";

/**
 * The Linux watchdog device (`Documentation/watchdog/watchdog-api.rst`). Its countdown starts when it is
 * opened.
 */
export interface WatchdogDevice {
  /**
   * Sets the timeout.
   * @returns the timeout in effect, in seconds, because a driver may support only some values.
   * @throws {Error} if the timeout cannot be set.
   */
  setTimeout(seconds: number): number;
  /** Restarts the countdown. */
  feed(): void;
  /** Stops the countdown, unless the kernel forbids that (`nowayout`), and closes the device. */
  disarm(): void;
}

/**
 * The `ioctl` numbers `_IOWR('W', 6, int)` and the two after it. They are the same on every supported
 * architecture.
 */
const WDIOC_SETTIMEOUT = 0xc0045706;
const WDIOC_GETTIMEOUT = 0x80045707;
const WDIOC_SETPRETIMEOUT = 0xc0045708;
const FEED = "\0";
/**
 * Writing this character last before the close shows the driver that the close is intended, so that it stops
 * the countdown.
 */
const MAGIC_CLOSE = "V";

/**
 * Opens the watchdog device.
 * @throws {Error} if the device does not exist, is in use, or cannot be opened.
 */
export function openWatchdogDevice(path: string): WatchdogDevice {
  // The path is never created. The open must not block if the path is not a device, as it would for a pipe
  // without a reader.
  const file = openSync(path, constants.O_WRONLY | constants.O_NONBLOCK);
  return {
    setTimeout: (seconds) => {
      if (ioctlInteger(file, WDIOC_SETTIMEOUT, seconds) === null)
        throw new Error(`${path} does not accept a timeout: check that it is a watchdog device`);
      // The pretimeout is switched off, because one that somebody has configured could do as much harm as the
      // reset. Few drivers support it, so a failure is ignored.
      ioctlInteger(file, WDIOC_SETPRETIMEOUT, 0);
      const effectiveSeconds = ioctlInteger(file, WDIOC_GETTIMEOUT, 0);
      if (effectiveSeconds === null || effectiveSeconds < 1)
        throw new Error(`${path} does not report its timeout`);
      return effectiveSeconds;
    },
    feed: () => {
      writeSync(file, FEED);
    },
    disarm: () => {
      try {
        writeSync(file, MAGIC_CLOSE);
      } finally {
        closeSync(file);
      }
    },
  };
}
