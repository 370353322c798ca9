import type { StandbyStatus } from "../observation.ts";
import { forecastReplay, USUAL_REPLAY_BYTES_PER_SECOND, wordForecast } from "./replay-forecast.ts";

/**
 * Why writes would have to wait if this standby took over now, as the end of a sentence that starts with its name.
 * Null: they would not: it has at most a usual second's work left, and is not known to be slow.
 */
export function replayObjection(standby: StandbyStatus): string | null {
  const forecast = forecastReplay(standby);
  if (standby.pace?.isSlow === true) return wordForecast(forecast);
  const { leftBytes } = forecast;
  return leftBytes > USUAL_REPLAY_BYTES_PER_SECOND
    ? `has ${Math.round(leftBytes / 2 ** 20)} MB of WAL left to replay`
    : null;
}
