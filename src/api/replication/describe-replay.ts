/** Warnings about standbys whose replay is paused, stuck or far behind. */
import { formatLsn } from "../../base/lsn.ts";
import { describeForecast, forecastReplay } from "../../cluster/failover/replay-forecast.ts";
import type { Member } from "../../cluster/member.ts";
import type { StandbyStatus } from "../../cluster/observation.ts";
import { limitLowerThanOnPrimary } from "../../cluster/parameters/low-limit.ts";
import { whyNeverPrimary } from "../../cluster/replication/delays.ts";
import { isNeededByEpoch } from "../../cluster/state.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../../decision/cluster-snapshot.ts";
import type { Warning } from "../status/warning.ts";

/**
 * Returns the warnings about the standbys' replay. A pause gets a warning, because the operator may have
 * forgotten it. A query that blocks replay gets none as long as WAL still arrives.
 */
export function describeReplayProblems(snapshot: ClusterSnapshot): Warning[] {
  const { members, reign } = snapshot.state;
  const primary = reign === null ? null : statusOf(snapshot, reign.primaryId);
  return members.flatMap((member): Warning[] => {
    const { id, name } = member;
    const status = statusOf(snapshot, id);
    const postgres = status?.postgres;
    // A delayed standby with a target time gets no warning, because an operator has asked for that pause.
    if (status === null || postgres?.kind !== "standby" || postgres.late?.untilMs != null) return [];
    if (postgres.isPaused === true)
      return [describePause(name, postgres, limitLowerThanOnPrimary(status, primary))];
    if (postgres.damagedAtLsn !== undefined)
      return [
        {
          code: "replay-stuck",
          member: name,
          text: `${name} has received damaged WAL, and cannot replay beyond ${formatLsn(postgres.damagedAtLsn)}. Commits after that point are safe only on other members.`,
          hint:
            snapshot.state.following == null
              ? `Keep the primary running. guacamole clones such standbys again, one at a time.`
              : `'guacamole member reinit ${name}' clones it again.`,
        },
      ];
    if (status.checks?.isReplayStuck === true && postgres.hasStuckReader === true)
      return [
        {
          code: "replay-stuck",
          member: name,
          text: `${name} has received WAL, but replay waits for a session that PostgreSQL cannot cancel, usually because its client has stopped reading a result. ${INTERVENTION_NOTICE}`,
          hint: `Terminate the sessions that wait for ClientWrite in pg_stat_activity on ${name}. If there are none, run 'guacamole member restart ${name}'.`,
        },
      ];
    if (status.checks?.isReplayStuck === true)
      return [
        {
          code: "replay-stuck",
          member: name,
          text: `${name} has received WAL, but replay is stuck. After a failover it could neither be promoted nor replicate from the new primary.`,
          hint: `Check its data disk and PostgreSQL's startup process. 'guacamole member restart ${name}' restarts replay.`,
        },
      ];
    if (postgres.isHeldUp !== true || isReceiving(postgres) || postgres.late !== undefined)
      return describeSlowReplay(snapshot, member, postgres);
    return [
      {
        code: "replay-held-up",
        member: name,
        text: `${name} receives no WAL, because a query blocks WAL replay there. ${INTERVENTION_NOTICE}`,
        hint: `It resumes streaming when that query ends. pg_stat_activity on ${name} lists the sessions.`,
      },
    ];
  });
}

/**
 * Warns about slow replay on any standby that may be promoted or is a synchronous standby. The successor is
 * whichever standby has received the most WAL at the time of a failover, so each of them matters.
 */
function describeSlowReplay(snapshot: ClusterSnapshot, member: Member, postgres: StandbyStatus): Warning[] {
  const { state } = snapshot;
  const { id, name } = member;
  if (postgres.pace?.isSlow !== true || isUnreachable(snapshot, id)) return [];
  if (whyNeverPrimary(state.spec, member) !== null && !isNeededByEpoch(state, id)) return [];
  return [
    {
      code: "replay-slow",
      member: name,
      text: `${name} ${describeForecast(forecastReplay(postgres))}. Writes would wait that long after a failover in which it is promoted or becomes the synchronous standby.`,
      hint: `Reduce the write load, or check the disk, memory and long-running queries on ${name}. 'guacamole explain' estimates the downtime of a failover now.`,
    },
  ];
}

const INTERVENTION_NOTICE = "guacamole intervenes only if commits have to wait for this standby.";

function isReceiving({ walReceiver }: StandbyStatus): boolean {
  return walReceiver?.status === "streaming";
}

function describePause(name: string, postgres: StandbyStatus, limit: string | undefined): Warning {
  const pausedText =
    isReceiving(postgres) || postgres.late !== undefined
      ? `${name} ${isReceiving(postgres) ? "receives WAL" : "runs"}, but replay is paused there: queries see the data as of the pause.`
      : `${name} receives no WAL, because replay is paused there: queries see the data as of the pause. ${INTERVENTION_NOTICE}`;
  return {
    code: "replay-paused",
    member: name,
    text: limit === undefined ? pausedText : `${pausedText} Its ${limit} is lower than the primary's.`,
    hint:
      limit === undefined
        ? `SELECT pg_wal_replay_resume() on ${name} continues it.`
        : `'guacamole member restart ${name}' resumes replay. If commits need this standby, add --allow-stall.`,
  };
}
