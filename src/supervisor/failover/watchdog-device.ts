import { closeSync, constants, openSync, writeSync } from "node:fs";
import { ioctlInteger } from "../process/libc.ts";

/** The Linux watchdog device (`Documentation/watchdog/watchdog-api.rst`). It starts to count when it is opened. */
export interface WatchdogDevice {
  /** @returns the real timeout in seconds: a driver may support only some. @throws {Error} if it cannot be set. */
  setTimeout(seconds: number): number;
  /** Restarts the countdown. */
  feed(): void;
  /** Stops the countdown, unless the kernel forbids that (`nowayout`), and closes the device. */
  disarm(): void;
}

/** `_IOWR('W', 6, int)` and its neighbours, equal on every supported architecture. */
const WDIOC_SETTIMEOUT = 0xc0045706;
const WDIOC_GETTIMEOUT = 0x80045707;
const WDIOC_SETPRETIMEOUT = 0xc0045708;
const FEED = "\0";
/** Written last, it says that the close is intended. */
const MAGIC_CLOSE = "V";

/** Opens the device. @throws {Error} if it does not exist, is in use, or cannot be opened. */
export function openWatchdogDevice(path: string): WatchdogDevice {
  // It is never created, and opening a file that is no device (a pipe without a reader) must not block.
  const file = openSync(path, constants.O_WRONLY | constants.O_NONBLOCK);
  return {
    setTimeout: (seconds) => {
      if (ioctlInteger(file, WDIOC_SETTIMEOUT, seconds) === null)
        throw new Error(`${path} does not accept a timeout: check that it is a watchdog device`);
      // An earlier warning that somebody has configured could do as much harm as the reset. Few drivers support it.
      ioctlInteger(file, WDIOC_SETPRETIMEOUT, 0);
      const taken = ioctlInteger(file, WDIOC_GETTIMEOUT, 0);
      if (taken === null || taken < 1) throw new Error(`${path} does not report its timeout`);
      return taken;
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
