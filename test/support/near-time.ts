/** A time for a schedule or an expiry that is near enough to wait for, and still ahead when the request arrives. */
import { WAIT_MS_MAX } from "./limits.ts";

/** A request that fails after its time has passed came too late, and is sent again with a time twice as far ahead. */
export async function withNearTime<T>(send: (time: string) => Promise<T>): Promise<T> {
  for (let aheadMs = 2_000; ; aheadMs *= 2) {
    const timeMs = Date.now() + aheadMs;
    try {
      return await send(new Date(timeMs).toISOString());
    } catch (error) {
      if (Date.now() < timeMs || aheadMs > WAIT_MS_MAX / 10) throw error;
    }
  }
}
