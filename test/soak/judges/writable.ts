/** Holds each member to the word "writable", all the time. */
import type { Host } from "../host.ts";
import { Finding } from "../subject.ts";
import type { World } from "../world.ts";

/** Looks in a row. The word may be some seconds old, and a writer may wait for an answer that never comes. */
const UNTRUE_MAX = 20;
const LOOK_MS = 1_000;

/** Until the world is over. @throws {Finding} */
export async function watchWritable(world: World): Promise<void> {
  const untrue = new Map<Host, number>();
  while (!world.isOver) {
    const sinceMs = Date.now();
    await Bun.sleep(LOOK_MS);
    if (world.writers.isPaused || world.writers.hasWrittenSince(sinceMs)) {
      untrue.clear();
      continue;
    }
    // Such a look proves nothing either way.
    if (world.writers.hindrances > 0) continue;
    await Promise.all(
      [...world.members].map(async (host) => {
        const said = await world.said(host);
        const count = said?.isWritable === true ? (untrue.get(host) ?? 0) + 1 : 0;
        untrue.set(host, count);
        if (count >= UNTRUE_MAX)
          throw new Finding(
            "'writable' means that commits are acknowledged",
            `${host.name} says: ${said?.writableReason}`,
          );
      }),
    );
  }
}
