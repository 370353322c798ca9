/**
 * Derives all timeouts of failure detection from the heartbeat timeout, which is stored as `suspectMs`
 * (`roadmap/0002-failover.md`, *Failure detection*).
 *
 * Several detectors watch the same outage, and the quickest one decides. So everything that ends an epoch, a
 * session, a stream or a health check because something is unresponsive must take its timeout from this file.
 *
 * Without `isPatient` in the timing settings, `suspectMs` governs only the timeouts for hosts and the
 * network.
 */

import { type ClusterSpec, failoverOf, type Timing } from "../spec/spec.ts";
import { REFUSAL_GRACE_MS } from "../status/refusal.ts";

export interface FailureTimeouts {
  /** How long a host, or the network to it, may be unresponsive. */
  readonly hostMs: number;
  /**
   * How old the last contact with another member may be, given that a follower learns of it through the
   * leader, up to two heartbeats late. Exceeding this limit terminates nothing, but that member's port is
   * probed.
   */
  readonly relayedContactMs: number;
  /** How long the sync of a small file may take. */
  readonly diskMs: number;
  /** How long the kernel may show the postmaster as stopped. */
  readonly frozenMs: number;
  /**
   * How long a server may accept no new connection, or write no WAL. It may be waiting for its disk, so this
   * is at least `diskMs`.
   */
  readonly serverMs: number;
  /** How long a server may refuse every new session with an error. */
  readonly refusalMs: number;
  /**
   * How long a stream may deliver none of the WAL that its upstream has. After that, a new connection is
   * quicker than TCP's next retransmission.
   */
  readonly streamMs: number;
  /** How long commits may wait for standbys that are running. Those standbys have reconnected by then. */
  readonly commitsMs: number;
  /**
   * How long a primary may have contact with neither a leader nor a standby before it stops accepting writes.
   */
  readonly cutOffMs: number;
  /**
   * The same for a primary that hears no member at all. It is a little shorter, so that this primary has
   * disconnected its clients when a successor acknowledges its first commit.
   */
  readonly unheardMs: number;
  /** How long the leader hears nothing from the primary's host before it begins a failover. */
  readonly lostPrimaryMs: number;
  /** The duration of a primary's lease. */
  readonly leaseMs: number;
}

/** The base of `relayedContactMs`. A leader forwards the other members' statuses at least twice a second. */
const RELAYED_CONTACT_MS = 650;
/** The minimum of `frozenMs`. A debugger stops a postmaster for less than this. */
const FROZEN_MS_MIN = 700;
/** The minimum of `serverMs`. A shorter timeout would replace servers that are only busy. */
const SERVER_STALL_MS_MIN = 4_000;
/** The minimum of `cutOffMs`. A standby reconnects in less than this. */
export const CUT_OFF_MS_MIN = 2_000;
/**
 * How long a primary that is cut off is read-only before its clients are disconnected. Load balancers first learn
 * that this server is no longer the primary, and get this time to send the clients' next connections elsewhere.
 */
export const DISCONNECT_GRACE_MS = 1_000;
/**
 * How long before the heartbeat timeout a primary that hears no member becomes read-only. A longer time would
 * reach into the reconnection after a pause of 5 s (F20).
 */
const UNHEARD_LEAD_MS = 300;
/**
 * How long after the heartbeat timeout the leader still waits for a primary's host. This wait, the lead and the
 * steps of the failover together cover the grace period.
 */
const LOST_PRIMARY_WAIT_MS = 500;
const COMMIT_STALL_MS_MIN = 3_000;
/** The time from the end of an outage until a new connection carries data. */
const RECONNECT_MS = 1_000;
/**
 * How much longer than the heartbeat timeout a default lease lasts. This covers the age of the last renewal's
 * timestamp, an election after the outage, and the shutdown that starts before a lease expires.
 */
const LEASE_MARGIN_MS = 3_000;
/**
 * A default lease lasts this many heartbeat timeouts, unless the timing setting `isPatient` extends the
 * heartbeat timeout to failures other than those of hosts and the network.
 */
const HEARTBEAT_TIMEOUTS_PER_LEASE = 4;

/**
 * The reasons for a failover that are confirmed failures, because they are based on an answer from the
 * primary's host.
 */
const CONFIRMED_FAILURE_REASONS: ReadonlySet<string> = new Set([
  "postmaster-died",
  "member-gone",
  "disk-full",
  "primary-set-back",
]);

/**
 * Returns what an automatic failover was based on: `proof` is a confirmed failure, and `silence` is a
 * timeout. Null for a switchover or a manual failover.
 */
export function failoverBasisOf({
  kind,
  reason,
}: Readonly<Record<"kind" | "reason", string>>): "proof" | "silence" | null {
  if (kind !== "automatic") return null;
  return CONFIRMED_FAILURE_REASONS.has(reason) ? "proof" : "silence";
}

/**
 * The longest interval between Raft heartbeats while the group is idle. Followers learn of each other through
 * the leader, so their information is up to twice this old.
 */
const IDLE_HEARTBEAT_MS_MAX = 500;
const IDLE_HEARTBEATS_PER_TIMEOUT = 13;

/**
 * Returns by how much the interval between Raft heartbeats exceeds `heartbeatMs` while the group is idle.
 * Each timeout for a connected member that is shorter than the heartbeat timeout grows by the same amount. If
 * the lease was set shorter than the heartbeat timeout, the interval is derived from the lease, which must
 * outlast an election too.
 */
export function idleHeartbeatExtraMsOf({
  heartbeatMs,
  suspectMs,
  isPatient,
  leaseMs = suspectMs,
}: Timing): number {
  const shortestTimeoutMs = Math.min(suspectMs, leaseMs);
  const idleHeartbeatMs = Math.min(
    Math.round(shortestTimeoutMs / IDLE_HEARTBEATS_PER_TIMEOUT),
    IDLE_HEARTBEAT_MS_MAX,
  );
  return isPatient === true ? Math.max(0, idleHeartbeatMs - heartbeatMs) : 0;
}

/** Returns the longest time from the last heartbeat of a failed leader until an election has started. */
export function electionMsOf(timing: Timing): number {
  return timing.electionMsMax + idleHeartbeatExtraMsOf(timing);
}

/**
 * Returns how long a Raft leader may receive no answers from a quorum before it steps down.
 *
 * On busy hosts answers are late. A leader that stepped down for that would renew no lease, and neither would
 * the next leader, whose answers are just as late. Still, most of the heartbeat timeout must remain for an
 * election, in case a leader can send messages but receives none.
 */
export function quorumTimeoutMsOf(timing: Timing): number {
  const { electionMsMin, suspectMs, isPatient } = timing;
  return Math.max(
    electionMsMin + idleHeartbeatExtraMsOf(timing),
    isPatient === true ? Math.round(suspectMs / 3) : 0,
  );
}

const IDLE_CHECK_INTERVAL_MS_MIN = 500;
const IDLE_CHECK_INTERVAL_MS_MAX = 2_000;
const IDLE_CHECKS_PER_TIMEOUT = 5;

/**
 * Returns the interval at which an idle host checks its server and its disks, and reports the result. A
 * confirmed failure arrives as an event, and does not wait for a check.
 */
export function idleCheckIntervalMsOf({ suspectMs, isPatient }: Timing): number {
  const timeoutFractionMs = isPatient === true ? Math.round(suspectMs / IDLE_CHECKS_PER_TIMEOUT) : 0;
  return Math.min(Math.max(IDLE_CHECK_INTERVAL_MS_MIN, timeoutFractionMs), IDLE_CHECK_INTERVAL_MS_MAX);
}

/** Returns the timeouts that follow from the spec's timing and failover settings. */
export function failureTimeoutsOf(spec: ClusterSpec): FailureTimeouts {
  const { suspectMs, isPatient, leaseMs } = spec.timing;
  const { diskStallMs } = failoverOf(spec);
  const toleratedPauseMs = isPatient === true ? suspectMs : 0;
  // The timestamp for a lease renewal comes from the supervisor's disk thread, so no lease is renewed while a
  // disk stalls. The lease must therefore outlast `diskStallMs` too.
  const defaultLeaseMs = isPatient === true ? Math.max(suspectMs, diskStallMs) + LEASE_MARGIN_MS : null;
  const cutOffMs = Math.max(CUT_OFF_MS_MIN, suspectMs);
  // With a short heartbeat timeout, a successor serves long before the old primary may give up, so no wait helps.
  const mayDisconnectInTime = isPatient === true && suspectMs - UNHEARD_LEAD_MS >= CUT_OFF_MS_MIN;
  return {
    hostMs: suspectMs,
    relayedContactMs: RELAYED_CONTACT_MS + idleHeartbeatExtraMsOf(spec.timing),
    diskMs: diskStallMs,
    frozenMs: Math.max(FROZEN_MS_MIN, toleratedPauseMs),
    serverMs: Math.max(SERVER_STALL_MS_MIN, toleratedPauseMs, diskStallMs),
    refusalMs: Math.max(REFUSAL_GRACE_MS, toleratedPauseMs),
    streamMs: suspectMs + RECONNECT_MS,
    commitsMs: Math.max(COMMIT_STALL_MS_MIN, suspectMs + 2 * RECONNECT_MS),
    cutOffMs,
    unheardMs: mayDisconnectInTime ? suspectMs - UNHEARD_LEAD_MS : cutOffMs,
    lostPrimaryMs: mayDisconnectInTime ? suspectMs + LOST_PRIMARY_WAIT_MS : suspectMs,
    leaseMs: leaseMs ?? defaultLeaseMs ?? HEARTBEAT_TIMEOUTS_PER_LEASE * suspectMs,
  };
}
