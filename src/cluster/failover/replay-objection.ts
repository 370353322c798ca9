import type { StandbyStatus } from "../observation.ts";
import { forecastReplay, USUAL_REPLAY_BYTES_PER_SECOND } from "./replay-forecast.ts";

/**
 * Returns why writes would have to wait if this standby were promoted now, as the end of a sentence that
 * starts with its name. Null if it can replay its remaining WAL within one second at the usual rate.
 */
export function replayObjection(standby: StandbyStatus): string | null {
  const { leftBytes } = forecastReplay(standby);
  return leftBytes > USUAL_REPLAY_BYTES_PER_SECOND
    ? `has ${Math.round(leftBytes / 2 ** 20)} MB of WAL left to replay`
    : null;
}
