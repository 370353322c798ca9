/** The decisions for which guacamole accepts being worse in an incident. Each excuses one measure in named incidents, and none excuses a lost row. */
import { NEW_CLUSTER_SPEC } from "../../../../src/cluster/spec/spec.ts";
import { MISHAPS } from "./mishap.ts";

/** A measure in which guacamole is worse than the best other set-up. */
export interface Defeat {
  readonly measure: "downtime" | "sessions" | "rows" | "recovery";
  /** The difference, in milliseconds for the downtime. */
  readonly more: number;
  readonly text: string;
}

/** What a trade-off is judged by: one incident, and guacamole's runs of it. */
export interface Runs {
  readonly mishap: string;
  readonly ours: readonly { readonly ended: number; readonly isReplaced: boolean }[];
}

export interface TradeOff {
  readonly name: string;
  readonly reason: string;
  explains(defeat: Defeat, runs: Runs): boolean;
}

/** guacamole's default heartbeat timeout, which is also its limit for a stalled disk. */
const PATIENCE_MS = NEW_CLUSTER_SPEC.timing.suspectMs;
/** A member starts, and then waits up to 2 s for a leader. */
const START_MS_MAX = 3_000;
/** After a power cut, an election and a promotion follow that start. */
const COLD_START_MS_MAX = 5_000;

const TRADE_OFFS: readonly TradeOff[] = [
  {
    name: "early failover",
    reason: `No manager can know when an outage will end. guacamole fails over after its heartbeat timeout of ${PATIENCE_MS / 1000} s so that writes resume, and a failover ends the old primary's sessions.`,
    explains: ({ measure }, { mishap, ours }) =>
      measure === "sessions" &&
      MISHAPS.some(({ name, outageMs = 0 }) => name === mishap && outageMs > PATIENCE_MS) &&
      ours.every(({ ended, isReplaced }) => ended === 0 || isReplaced),
  },
  {
    name: "checked start",
    reason: `After a boot, a member waits up to 2 s for a Raft leader before it starts PostgreSQL, because the leader would tell it if its host were a copy of another. This start can add up to ${START_MS_MAX / 1000} s while commits wait for the standbys.`,
    explains: ({ measure, more }, { mishap }) =>
      measure === "downtime" && mishap === "standbys-away" && more <= START_MS_MAX,
  },
  {
    name: "promotion after a power cut",
    reason: `After a power cut, all members wait briefly for a Raft leader, and all servers recover as standbys. Only then is one promoted, so that a server whose volume was set back to an older state cannot become the primary. This can add up to ${COLD_START_MS_MAX / 1000} s.`,
    explains: ({ measure, more }, { mishap }) =>
      measure === "downtime" && mishap === "power-cut" && more <= COLD_START_MS_MAX,
  },
];

/** @returns null if the defeat is unexplained. */
export function tradeOffFor(defeat: Defeat, runs: Runs): TradeOff | null {
  return TRADE_OFFS.find((tradeOff) => tradeOff.explains(defeat, runs)) ?? null;
}
