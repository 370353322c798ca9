/** The checkpoints before a planned stop. */
import type { Clock } from "../base/clock.ts";

/** A shutdown that has no more to write than this is not noticed. */
const SHORT_MS = 100;
/** A round that takes more of the time of the one before has met the load: the next would leave as much. */
const SHRINKING_SHARE = 0.75;

/** Each writes the pages that were changed during the one before, and the shutdown has to write those that are changed during the last. */
export async function checkpointUntilShort(
  checkpoint: () => PromiseLike<unknown>,
  clock: Clock,
): Promise<void> {
  for (let beforeMs = Number.POSITIVE_INFINITY; ; ) {
    const beganAtMs = clock.nowMs();
    await checkpoint();
    const tookMs = clock.nowMs() - beganAtMs;
    if (tookMs < SHORT_MS || tookMs > SHRINKING_SHARE * beforeMs) return;
    beforeMs = tookMs;
  }
}
