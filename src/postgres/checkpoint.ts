/** Writes checkpoints before a planned stop, so that the shutdown checkpoint has little left to write. */
import type { Clock } from "../base/clock.ts";

/**
 * A checkpoint that takes less than this time is the last one, because nobody notices a shutdown checkpoint
 * of that length.
 */
const SHORT_CHECKPOINT_MS = 100;
/**
 * If a checkpoint takes more than this fraction of the previous one's time, the checkpoints are only keeping
 * pace with the write load. Another one would leave as many dirty pages behind.
 */
const DURATION_RATIO_MAX = 0.75;

/**
 * Repeats the checkpoint until it is short, or stops getting shorter. Each checkpoint writes the pages that
 * were changed during the previous one, and the shutdown has to write the pages that are changed during the
 * last one.
 */
export async function checkpointUntilShort(
  checkpoint: () => PromiseLike<unknown>,
  clock: Clock,
): Promise<void> {
  for (let previousDurationMs = Number.POSITIVE_INFINITY; ;) {
    const startedAtMs = clock.nowMs();
    await checkpoint();
    const durationMs = clock.nowMs() - startedAtMs;
    if (durationMs < SHORT_CHECKPOINT_MS || durationMs > DURATION_RATIO_MAX * previousDurationMs) return;
    previousDurationMs = durationMs;
  }
}
