/** Converts the rows that the probe reads from PostgreSQL into the server's status. */
import type { TimelineId } from "../base/ids.ts";
import { LSN_ZERO, type Lsn, parseLsn } from "../base/lsn.ts";
import { REPLAYING_OWN_WAL, type WalReceiver, type WalSender } from "../cluster/observation.ts";
import type { ProbedServer, ReplicationProbeResult } from "../cluster/probed-server.ts";
import type { DelayedStatus } from "../cluster/replication/delayed-status.ts";
import type { DelayedReplayRow, ProbeRow, StandbyRow } from "./probe-query.ts";
import { parseStopSetting } from "./replication/stop-setting.ts";

/**
 * Converts the row of the probe query into the status of a primary or a standby.
 * @throws {Error} for an invalid LSN.
 */
export function parseProbeRow(row: ProbeRow): ProbedServer {
  const common = {
    systemIdentifier: row.system_identifier,
    timeline: row.timeline as TimelineId,
    startedAtMs: Math.round(row.started_at * 1_000),
    version: row.version,
    ...(row.lacks_checksums ? { lacksChecksums: true as const } : {}),
    ...(row.pause_done == null ? {} : { pauseDone: row.pause_done }),
  };
  if (row.is_standby) {
    return {
      ...common,
      kind: "standby",
      receivedLsn: lsnOrZero(row.received_lsn),
      replayedLsn: lsnOrZero(row.replayed_lsn),
      ...(row.replayed_at == null ? {} : { replayedAtMs: Math.round(row.replayed_at * 1_000) }),
      walReceiver: walReceiver(row),
      ...(row.is_replaying_own_wal ? REPLAYING_OWN_WAL : {}),
      ...(row.is_held_up ? { isHeldUp: true } : {}),
      ...(row.has_stuck_reader === true ? { isHeldUp: true, hasStuckReader: true } : {}),
      ...(row.is_paused ? { isPaused: true } : {}),
      ...(row.has_slot_copy == null ? {} : { logicalSlots: row.has_slot_copy ? "copies" : "own" }),
      ...(row.late === null ? {} : { late: delayedReplayStatusOf(row.late) }),
    };
  }
  return {
    ...common,
    kind: "primary",
    writtenLsn: lsnOrZero(row.written_lsn),
    checkpointTimeline: row.checkpoint_timeline as TimelineId,
    synchronousStandbyNames: row.synchronous_standby_names,
    standbys: (row.standbys ?? []).map(walSender),
    isProvisioned: row.is_provisioned,
    waitingCommits: row.waiting_commits ?? [],
    ...(row.unguarded === null || row.unguarded.length === 0 ? {} : { unguarded: row.unguarded }),
  };
}

/** The answer to `IDENTIFY_SYSTEM`. */
export interface IdentifySystemRow {
  readonly systemid: string;
  /** The timeline, which the driver returns as text since PostgreSQL 17. */
  readonly timeline: number | string;
  readonly xlogpos: string;
}

/**
 * Converts what a server shows over a replication connection into its status.
 * @throws {Error} for an invalid LSN.
 */
export function parseReplicationProbe(
  { systemid, timeline, xlogpos }: IdentifySystemRow,
  inHotStandby: string,
  synchronousStandbyNames: string,
): ReplicationProbeResult {
  return {
    isStandby: inHotStandby === "on",
    systemIdentifier: systemid,
    timeline: Number(timeline) as TimelineId,
    lsn: lsn(xlogpos),
    synchronousStandbyNames,
  };
}

/** A WAL receiver is reported as quiet once it has received nothing for this time. */
const RECEIVER_QUIET_MS = 300;

function walReceiver(row: ProbeRow): WalReceiver | null {
  if (row.receiver_status !== null) {
    const receiver = { upstream: row.receiver_upstream ?? "", status: row.receiver_status };
    const forMs = Math.round(row.receiver_quiet_ms ?? 0);
    if (forMs < RECEIVER_QUIET_MS) return receiver;
    return { ...receiver, quiet: { forMs, isReplayed: row.is_replay_waiting } };
  }
  return row.has_receiver ? { upstream: "", status: "starting" } : null;
}

function walSender(row: StandbyRow): WalSender {
  return {
    pid: row.pid,
    role: row.role ?? "",
    client: row.client ?? "this host",
    replied: row.replied,
    name: row.name,
    state: row.state ?? "startup",
    flushedLsn: row.flushed === null ? null : lsn(row.flushed),
    replayedLsn: row.replayed === null ? null : lsn(row.replayed),
    syncState: row.sync ?? "async",
    ...(row.slotted ? { usesSlot: true } : {}),
  };
}

function delayedReplayStatusOf({
  until,
  stop,
  replayed,
  waiting,
  halted,
  locks,
  timeline,
  up,
}: DelayedReplayRow): DelayedStatus {
  return {
    ...(stop === null ? { untilMs: until === "" ? null : Date.parse(until) } : parseStopSetting(stop)),
    replayedAtMs: replayed === null ? null : Math.round(replayed * 1_000),
    ...(waiting ? { isWaiting: true } : {}),
    ...(halted ? { isHalted: true } : {}),
    ...(locks ? { hasLocks: true } : {}),
    knownTimeline: timeline as TimelineId,
    upMs: Math.round(up * 1_000),
  };
}

/** Parses an LSN that is null until the server has replayed any WAL, and returns zero for null. */
function lsnOrZero(text: string | null): Lsn {
  return text === null ? LSN_ZERO : lsn(text);
}

function lsn(text: string): Lsn {
  const parsed = parseLsn(text);
  if (!parsed.ok) throw new Error(parsed.error);
  return parsed.value;
}
