/**
 * How long each sort of silence is borne (`roadmap/0002-failover.md`, *Failure detection*). Several detectors watch one event, and the
 * quickest decides. So whatever ends an epoch, a session, a stream or a health check because something is silent takes its limit from here.
 */

import { type ClusterSpec, failoverOf, type Timing } from "../spec/spec.ts";
import { REFUSAL_MS_MAX } from "../status/refusal.ts";

export interface Patience {
  /** A host, or the network to it. */
  readonly hostMs: number;
  /** A follower's word of another member, which has waited for two heartbeats. After that nothing ends, but the port is asked. */
  readonly hearsayMs: number;
  /** A sync of a small file. */
  readonly diskMs: number;
  /** A postmaster that the kernel shows as stopped. */
  readonly frozenMs: number;
  /** A server that takes no new connection, or writes nothing. It may be waiting for its disk. */
  readonly serverMs: number;
  /** A server that refuses every new session with an error. */
  readonly refusalMs: number;
  /** A stream that brings none of the WAL that its upstream has. After that a new connection is quicker than TCP's next try. */
  readonly streamMs: number;
  /** Commits that wait for standbys which run. These have dialled again by then. */
  readonly commitsMs: number;
  /** A primary that hears neither a leader nor a standby, until it takes no more writes. */
  readonly cutOffMs: number;
  /** A primary's lease. */
  readonly leaseMs: number;
}

/** A leader tells of the others at least twice a second. */
const HEARSAY_MS = 650;
/** A debugger stops a postmaster for less. */
const FROZEN_MS_MIN = 700;
/** A shorter limit would replace busy servers. */
const SERVER_MS_MIN = 4_000;
/** A standby that connects anew takes less. */
const CUT_OFF_MS_MIN = 2_000;
const COMMITS_MS_MIN = 3_000;
/** From the end of an outage until a new connection carries data. */
const DIAL_MS = 1_000;
/** The age of the last stamp, an election after the pause, and the shutdown that begins before a lease ends. */
const RENEWAL_MS = 3_000;
const LOOKS_MISSED = 4;

/** The reasons for a failover that rest on an answer from the primary's host. */
const PROVEN: ReadonlySet<string> = new Set([
  "postmaster-died",
  "member-gone",
  "disk-full",
  "primary-set-back",
]);

/** What the decision to end an epoch rested on. Null: a person or a plan asked for it. */
export function basisOf({
  kind,
  reason,
}: Readonly<Record<"kind" | "reason", string>>): "proof" | "silence" | null {
  if (kind !== "automatic") return null;
  return PROVEN.has(reason) ? "proof" : "silence";
}

/** Followers hear of each other through the leader, so what they know is up to twice as old. */
const REST_BEAT_MS_MAX = 500;
const BEATS_PER_PATIENCE = 13;

/**
 * How much later than `heartbeatMs` the next heartbeat comes while the Raft group is at rest. Each limit on the silence of a connected member
 * that is shorter than the patience grows by as much. A lease that was set shorter than the patience must outlast the election, too.
 */
export function beatSlackMsOf({ heartbeatMs, suspectMs, isPatient, leaseMs = suspectMs }: Timing): number {
  const borneMs = Math.min(suspectMs, leaseMs);
  const restBeatMs = Math.min(Math.round(borneMs / BEATS_PER_PATIENCE), REST_BEAT_MS_MAX);
  return isPatient === true ? Math.max(0, restBeatMs - heartbeatMs) : 0;
}

/** From the last heartbeat of a leader that falls silent until an election has begun. */
export function electionMsOf(timing: Timing): number {
  return timing.electionMsMax + beatSlackMsOf(timing);
}

/**
 * For how long a Raft leader may hear no quorum. On busy hosts answers are late, and a leader that gives up for that renews no lease; nor
 * does the next one, whose answers are as late. The limit leaves most of the patience to an election, for a leader that is heard and deaf.
 */
export function quorumMsOf(timing: Timing): number {
  const { electionMsMin, suspectMs, isPatient } = timing;
  return Math.max(electionMsMin + beatSlackMsOf(timing), isPatient === true ? Math.round(suspectMs / 3) : 0);
}

const CALM_MS_MIN = 500;
const CALM_MS_MAX = 2_000;
const LOOKS_PER_PATIENCE = 5;

/** How often a host looks at its server and its disks, and says so, while nothing happens. Proof comes as an event, and waits for no look. */
export function calmMsOf({ suspectMs, isPatient }: Timing): number {
  const shareMs = isPatient === true ? Math.round(suspectMs / LOOKS_PER_PATIENCE) : 0;
  return Math.min(Math.max(CALM_MS_MIN, shareMs), CALM_MS_MAX);
}

/** The limits that follow from these settings. */
export function patienceOf(spec: ClusterSpec): Patience {
  const { suspectMs, isPatient, leaseMs } = spec.timing;
  const { diskStallMs } = failoverOf(spec);
  const pauseMs = isPatient === true ? suspectMs : 0;
  // A stamp for a lease comes from the supervisor's disk thread, so a disk that stalls renews none.
  const renewedMs = isPatient === true ? Math.max(suspectMs, diskStallMs) + RENEWAL_MS : null;
  return {
    hostMs: suspectMs,
    hearsayMs: HEARSAY_MS + beatSlackMsOf(spec.timing),
    diskMs: diskStallMs,
    frozenMs: Math.max(FROZEN_MS_MIN, pauseMs),
    serverMs: Math.max(SERVER_MS_MIN, pauseMs, diskStallMs),
    refusalMs: Math.max(REFUSAL_MS_MAX, pauseMs),
    streamMs: suspectMs + DIAL_MS,
    commitsMs: Math.max(COMMITS_MS_MIN, suspectMs + 2 * DIAL_MS),
    cutOffMs: Math.max(CUT_OFF_MS_MIN, suspectMs),
    leaseMs: leaseMs ?? renewedMs ?? LOOKS_MISSED * suspectMs,
  };
}
