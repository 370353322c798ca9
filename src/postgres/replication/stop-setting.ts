/**
 * When a delayed standby stops replay at an LSN instead of at its target time, the reason is stored in a
 * custom setting of the server. So any later session can read from the server why it stopped there.
 */

import { formatLsn, type Lsn } from "../../base/lsn.ts";
import type { DelayedStatus } from "../../cluster/replication/delayed-status.ts";

export const REPLAY_STOP_SETTING = "guacamole.replay_stop";

export interface ReplayStop {
  /**
   * How the stop relates to the target time `untilMs`:
   * - `at`: the standby has every commit up to the target time.
   * - `short`: the standby lacks some of those commits, because they follow a lock or a removal by the open
   *   transaction `xid`.
   * - `waits`: the archive ends before the target time.
   */
  readonly kind: "at" | "short" | "waits";
  readonly untilMs: number;
  readonly xid: number;
  /** The LSN of the first record that is not replayed. */
  readonly lsn: Lsn;
}

/**
 * Returns the server's arguments for stopping at an LSN. They override `recovery_target_time`, which comes
 * earlier on the command line.
 */
export function replayStopArguments({ kind, untilMs, xid, lsn }: ReplayStop): readonly string[] {
  return [
    "recovery_target_time=",
    `recovery_target_lsn=${formatLsn(lsn)}`,
    "recovery_target_inclusive=off",
    "recovery_target_action=pause",
    `${REPLAY_STOP_SETTING}=${kind},${untilMs},${xid}`,
  ].flatMap((setting) => ["-c", setting]);
}

/** Parses the reason for a stop. @param setting the value of `REPLAY_STOP_SETTING`. */
export function parseStopSetting(
  setting: string,
): Pick<DelayedStatus, "untilMs" | "shortOfXid" | "lacksWal"> {
  const [kind, untilMs, xid] = setting.split(",");
  return {
    untilMs: Number(untilMs),
    ...(kind === "short" ? { shortOfXid: Number(xid) } : {}),
    ...(kind === "waits" ? { lacksWal: "still" } : {}),
  };
}
