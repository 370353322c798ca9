import type { StandbyStatus } from "../observation.ts";

/** How much WAL a standby may have left to replay for a switchover: about one second's work. */
const REPLAY_BYTES_MAX = 64 * 2 ** 20;

/**
 * Why writes would have to wait if this standby took over now, as the end of a sentence that starts with its name.
 * Null: they would not.
 */
export function replayObjection({ receivedLsn, replayedLsn }: StandbyStatus): string | null {
  const leftBytes = receivedLsn - replayedLsn;
  return leftBytes > REPLAY_BYTES_MAX
    ? `has ${Math.round(leftBytes / 2 ** 20)} MB of WAL left to replay`
    : null;
}
