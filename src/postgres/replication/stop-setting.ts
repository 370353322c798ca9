/** A delayed standby that stops by a position has the reason in a setting of its own, so the server says it to whoever asks later. */

import { formatLsn, type Lsn } from "../../base/lsn.ts";
import type { LateStatus } from "../../cluster/replication/late-status.ts";

export const STOP_SETTING = "guacamole.replay_stop";

export interface ReplayStop {
  /** `at`: it has every commit of the moment. `short`: it lacks some, which follow an effect of `xid`. `waits`: the archive ends before the moment. */
  readonly kind: "at" | "short" | "waits";
  readonly untilMs: number;
  readonly xid: number;
  /** The first record that is not replayed. */
  readonly lsn: Lsn;
}

/** They take the place of the time, which stands earlier on the command line. */
export function stopArguments({ kind, untilMs, xid, lsn }: ReplayStop): readonly string[] {
  return [
    "recovery_target_time=",
    `recovery_target_lsn=${formatLsn(lsn)}`,
    "recovery_target_inclusive=off",
    "recovery_target_action=pause",
    `${STOP_SETTING}=${kind},${untilMs},${xid}`,
  ].flatMap((setting) => ["-c", setting]);
}

/** @param setting its value. */
export function stopIn(setting: string): Pick<LateStatus, "untilMs" | "shortOfXid" | "lacksWal"> {
  const [kind, untilMs, xid] = setting.split(",");
  return {
    untilMs: Number(untilMs),
    ...(kind === "short" ? { shortOfXid: Number(xid) } : {}),
    ...(kind === "waits" ? { lacksWal: "still" } : {}),
  };
}
