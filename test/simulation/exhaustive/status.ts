/** Translates a host of the small world into what its member observes, as `agent/local-status.ts` does for a real one. */
import type { TimelineId } from "../../../src/base/ids.ts";
import type { Lsn, Position } from "../../../src/base/lsn.ts";
import {
  type MemberStatus,
  type PostgresStatus,
  type PrimaryStatus,
  REPLAYING_OWN_WAL,
  type StandbyStatus,
} from "../../../src/cluster/observation.ts";
import { renderSynchronousStandbyNames } from "../../../src/cluster/safety/synchronous-standby-names.ts";
import { primary, SYSTEM, standby, status } from "../../support/situation.ts";
import { memoized } from "./canonical.ts";
import { canReplay, type Data, isNamed, type Server } from "./postgres.ts";
import { type Host, nameOf } from "./world.ts";

/** No position lies at a page's boundary, where the product would look for a torn record. */
export const lsnOf = (position: number): Lsn => (position * 1000 + 8) as Lsn;

export const endOf = ({ timeline, records }: Data): Position => ({
  timeline: timeline as TimelineId,
  lsn: lsnOf(records.length),
});

const standbyNameOf = (number: number): string => `guacamole:${nameOf(number)}`;

/** The fingerprint of the first record on the server's timeline. Null if it has none yet. */
export function timelineMarkOf({ records, ancestors }: Data): string | null {
  const first = records[ancestors.at(-1)?.end ?? 0];
  return first === undefined ? null : `${first.writer} ${first.epoch} ${first.timeline}`;
}

export function ruleSettingOf({ rule }: Server): string {
  return renderSynchronousStandbyNames(rule?.k ?? 0, rule?.standbys.map(standbyNameOf) ?? []);
}

/** The first checkpoint of a timeline is always over, because a later one would only postpone the rewinds. */
export function primaryStatusOf(server: Server): PrimaryStatus {
  const { timeline, lsn } = endOf(server);
  const standbys = server.senders
    .filter(({ isConnected }) => isConnected)
    .map(({ standby, flushed, rule }) => ({
      pid: 1,
      name: standbyNameOf(standby),
      state: "streaming",
      flushedLsn: lsnOf(flushed),
      replayedLsn: lsnOf(flushed),
      syncState: isNamed(standby, rule) ? "quorum" : "async",
    }));
  return primary(0, [], {
    timeline,
    writtenLsn: lsn,
    checkpointTimeline: timeline,
    standbys,
    ancestors: server.ancestors.map((each) => ({
      timeline: each.timeline as TimelineId,
      endLsn: lsnOf(each.end),
    })),
    timelineMark: timelineMarkOf(server) ?? "",
  });
}

function standbyStatusOf(server: Server): StandbyStatus {
  const { timeline, lsn } = endOf(server);
  const { receiver, damagedAt, isReplayingOwnWal } = server;
  const replayedLsn = lsnOf(server.replayed);
  return standby({
    timeline,
    replayedLsn,
    receivedLsn: lsn,
    walReceiver: receiver === null ? null : { upstream: `${nameOf(receiver)}:5432`, status: "streaming" },
    ...(damagedAt !== null && { damagedAtLsn: lsnOf(damagedAt) }),
    ...(server.mode === "promoting" && { isPromoting: true }),
    // After a start, PostgreSQL reports only what it has replayed (P3).
    ...(isReplayingOwnWal && { ...REPLAYING_OWN_WAL, receivedLsn: replayedLsn }),
  });
}

/** The minimum recovery point says nothing about the end of the WAL, unless a rewind has set it (P3, P11). */
function startingStatusOf(server: Server): PostgresStatus {
  const position = server.needsWalUpTo ?? server.replayed;
  const timeline = server.ancestors.find(({ end }) => position <= end)?.timeline ?? server.timeline;
  const consistentAt = { timeline: timeline as TimelineId, lsn: lsnOf(position) };
  return {
    kind: "starting",
    detail: "",
    recovery: { consistentAt, newestTimeline: endOf(server).timeline },
    ...(!canReplay(server) && server.receiver === null && { isWaitingForWal: true }),
  };
}

function postgresStatusOf({ server, ruleReport }: Host): PostgresStatus {
  if (server.isUnresponsive) return { kind: "unresponsive", detail: "" };
  switch (server.mode) {
    case "witness":
      return { kind: "witness" };
    case "stopped": {
      const { isShutDown, records } = server;
      const checkpointLsn = lsnOf(isShutDown ? records.length - 1 : 1);
      const control = { systemIdentifier: SYSTEM, timeline: endOf(server).timeline, checkpointLsn };
      return { kind: "stopped", ...control, isClean: isShutDown, ...(isShutDown && { isFinal: true }) };
    }
    case "starting":
      return startingStatusOf(server);
    case "stopping":
      return { kind: "starting", detail: "the database system is shutting down" };
    case "standby":
    case "promoting":
      return standbyStatusOf(server);
    case "primary":
      return { ...primaryStatusOf(server), ...(ruleReport && { synchronous: ruleReport.synchronous }) };
  }
}

export const statusOf = memoized((host: Host): MemberStatus => {
  const { server, promises, ruleReport } = host;
  const end = endOf(server);
  const hasFilesRead = server.mode === "stopped" || server.mode === "starting" || server.isReplayingOwnWal;
  const more = {
    ...(hasFilesRead && { reach: { ...end, wholeLsn: end.lsn } }),
    ...(ruleReport && { cohortKnown: ruleReport.cohortKnown }),
  };
  return status(nameOf(server.self), { postgres: postgresStatusOf(host), promises, more });
});
