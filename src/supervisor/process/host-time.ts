import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { hostUptimeMs } from "./libc.ts";

/**
 * The host's monotonic time. It is the same for all processes of the host, keeps running while the host is
 * suspended, and cannot be set.
 */
export interface HostTime {
  /** Identifies this boot of the host. */
  readonly bootId: string;
  /** Milliseconds since an arbitrary moment of this boot, rounded down. */
  nowMs(): number;
}

const BOOT_ID_FILE = "/proc/sys/kernel/random/boot_id";
/**
 * Each boot's time starts at a multiple of this spacing, which is 99 days. With 2^18 possible starting
 * points, every time is still a safe integer.
 */
const BOOT_OFFSET_SPACING_MS = 2 ** 33;
const BOOT_OFFSET_COUNT = 2 ** 18;

/**
 * Returns the clock of this boot. A timestamp of another boot lies far in the past or the future, so it
 * cannot extend a lease. Plain uptime would start at zero again, and a timestamp of yesterday's boot could
 * look like one of today's.
 */
export function hostTime(): HostTime {
  const bootId = readFileSync(BOOT_ID_FILE, "utf8").trim();
  const offsetMs = bootOffsetMs(bootId);
  return { bootId, nowMs: () => Math.floor(offsetMs + hostUptimeMs()) };
}

/** Returns the value at which a boot's time starts, which is derived from a hash of the boot's id. */
export function bootOffsetMs(bootId: string): number {
  const offsetIndex = createHash("sha256").update(bootId).digest().readUInt32BE(0) % BOOT_OFFSET_COUNT;
  return offsetIndex * BOOT_OFFSET_SPACING_MS;
}
