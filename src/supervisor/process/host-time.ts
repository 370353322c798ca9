import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { hostUptimeMs } from "./libc.ts";

/** The host's own time: equal for all its processes, running during sleep, and impossible to set. */
export interface HostTime {
  /** Identifies this boot of the host. */
  readonly bootId: string;
  /** Milliseconds since an arbitrary moment of this boot, rounded down. */
  nowMs(): number;
}

const BOOT_ID_FILE = "/proc/sys/kernel/random/boot_id";
/** The distance between two boots in this time: 99 days, with 2^18 possible places, which still fits into a whole number. */
const BOOT_SPACING_MS = 2 ** 33;
const BOOT_PLACES = 2 ** 18;

/**
 * The time of this boot. A stamp of another boot lies far in the past or the future, so it cannot extend a lease. Plain uptime would
 * start again, and a stamp of yesterday could look like one of today.
 */
export function hostTime(): HostTime {
  const bootId = readFileSync(BOOT_ID_FILE, "utf8").trim();
  const offsetMs = bootOffsetMs(bootId);
  return { bootId, nowMs: () => Math.floor(offsetMs + hostUptimeMs()) };
}

/** The start of a boot's time. */
export function bootOffsetMs(bootId: string): number {
  const place = createHash("sha256").update(bootId).digest().readUInt32BE(0) % BOOT_PLACES;
  return place * BOOT_SPACING_MS;
}
