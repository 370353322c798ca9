/** Waits for an event. If it never comes, the error says which one. */
import { WAIT_MS_MAX } from "./limits.ts";

const LOOK_MS = 10;

/** Looks again and again until there is something. */
export async function until<T>(
  what: string,
  look: () => Promise<T | null>,
  lastSeen: () => string = () => "",
): Promise<T> {
  const deadlineMs = performance.now() + WAIT_MS_MAX;
  while (performance.now() < deadlineMs) {
    const found = await look();
    if (found !== null) return found;
    await Bun.sleep(LOOK_MS);
  }
  throw new Error(`never came: ${what} ${lastSeen()}`);
}

export async function untilTrue(what: string, isTrue: () => boolean | Promise<boolean>): Promise<void> {
  await until(what, async () => (await isTrue()) || null);
}
