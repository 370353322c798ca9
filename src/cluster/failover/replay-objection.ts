import type { StandbyStatus } from "../observation.ts";
import { forecastReplay, USUAL_REPLAY_BYTES_PER_SECOND } from "./replay-forecast.ts";

/**
 * Why writes would have to wait if this standby took over now, as the end of a sentence that starts with its name.
 * Null: it has at most a usual second's work left.
 */
export function replayObjection(standby: StandbyStatus): string | null {
  const { leftBytes } = forecastReplay(standby);
  return leftBytes > USUAL_REPLAY_BYTES_PER_SECOND
    ? `has ${Math.round(leftBytes / 2 ** 20)} MB of WAL left to replay`
    : null;
}
