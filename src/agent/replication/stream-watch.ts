/**
 * Distinguishes a *silent* replication stream, whose upstream is dead or unreachable, from an idle one, and
 * decides when the WAL receiver must reconnect.
 *
 * An idle upstream sends nothing, and PostgreSQL requests a reply from it only after half of
 * `wal_receiver_timeout`. So the evidence that the upstream is alive comes from elsewhere. It comes from the
 * status of the upstream's member, and while there is no recent status, from probing the upstream's port.
 *
 * The port's answers are small packets, which also pass where a wrong MTU has stalled the stream. So they are
 * evidence for a limited time only, which each answer to a probe with packets of full size renews.
 */
import type { Lsn } from "../../base/lsn.ts";
import type { FailureTimeouts } from "../../cluster/failover/timeouts.ts";
import type { PostgresStatus, StandbyStatus } from "../../cluster/observation.ts";
import type { ObservedUpstream } from "../../decision/replication/stream-peers.ts";

/**
 * The timings for an upstream in this cluster:
 * - `askEveryMs` is the interval between probes of the port.
 * - `silentMs` is the time without evidence of life after which the upstream is silent.
 * - `redialMs` is the least time before a reconnect.
 */
const LOCAL_TIMINGS = { askEveryMs: 300, silentMs: 900, redialMs: 0 };
/**
 * The timings for an upstream at another site. `askAfterMs` is the time without evidence of life after which
 * the port is probed, and also the interval between those probes.
 */
const REMOTE_TIMINGS = { askAfterMs: 4_000, askEveryMs: 1_000, silentMs: 6_000, redialMs: 10_000 };
/** The time that a probe's answer, or WAL that the upstream is known to have, may take to arrive. */
const IN_TRANSIT_MS_MAX = 200;
/**
 * A port that has not answered for this duration was unreachable. The WAL receiver's SYN packets are then in
 * TCP's backoff, so a new connection is faster.
 */
const SYN_BACKOFF_AFTER_MS = 1_000;
/**
 * The least time that a connection attempt is given. It is then restarted, because the host name may resolve
 * to another address by then.
 */
const CONNECT_MS_MIN = 5_000;
/** Replay that has advanced within this time is treated as making progress. */
const RECENT_REPLAY_MS = 1_000;
/**
 * If two observations are further apart than this limit, this host itself was paused, and knows nothing about
 * the others during that time.
 */
const OBSERVATION_GAP_MS_MAX = 3_000;
/** The interval between probes with packets of full size, and the time that each may take. */
export const FULL_SIZE_PROBE_MS = 5_000;
/** For how long small answers alone are evidence of life. Four probes of full size fit into this time. */
export const SMALL_ANSWERS_MS_MAX = 5 * FULL_SIZE_PROBE_MS;
/**
 * The most that one small answer uses of that time. An outage or a pause thus uses up next to nothing, and the
 * first small answer after it still counts.
 */
const SMALL_ANSWER_MS_MAX = 2_000;

const NEVER = Number.NEGATIVE_INFINITY;

export interface StreamObservation {
  readonly postgres: PostgresStatus;
  readonly upstream: ObservedUpstream | null;
  readonly waitsForDisk: boolean;
  readonly patience: FailureTimeouts;
}

export interface StreamVerdict {
  /** The server's status, with `silentMs` and `unfedMs` (the time without WAL) added. */
  readonly postgres: PostgresStatus;
  /** True if the upstream's port is to be probed at once. */
  readonly shouldProbe: boolean;
  /** True if the upstream is to be probed with packets of full size at once. */
  readonly shouldProbeAtFullSize: boolean;
  /**
   * The reason to terminate the WAL receiver, so that PostgreSQL reconnects. Null if the receiver is to keep
   * running.
   */
  readonly whyReconnect: string | null;
  /** True if the next observation should come soon, because WAL that the upstream has is not arriving. */
  readonly isWalOverdue: boolean;
}

/** The state of the connection to one upstream. */
interface UpstreamConnection {
  readonly address: string;
  /** The time of the last evidence, of any kind, that the upstream is alive. */
  aliveAtMs: number;
  /** The last time at which the standby had all of the upstream's WAL, or was receiving WAL. */
  suppliedAtMs: number;
  probedAtMs: number;
  probedAtFullSizeAtMs: number;
  /** For how long small answers of the port have been the only evidence of life. */
  smallAnswersMs: number;
  /** The time of the first probe since the last evidence of life. Null if no probe is unanswered. */
  unansweredSinceMs: number | null;
  /** Since when the upstream has had more WAL, and none has arrived. Null if no WAL is overdue. */
  walOverdueSinceMs: number | null;
  connectingSinceMs: number | null;
  /** True if the port answers again, after it did not answer while the WAL receiver was connecting. */
  isReachableAgain: boolean;
  reconnectedAtMs: number;
  /** True if there was no recent contact with the upstream's member at the last observation. */
  isOutOfContact: boolean;
  /**
   * Until this time, a lack of WAL was not the upstream's fault. The cause was the standby itself, or the
   * network between all members.
   */
  upstreamBlamelessUntilMs: number;
  /** The LSN that the standby had received at the last observation. Null if the standby was not streaming. */
  receivedLsn: Lsn | null;
}

export class StreamWatch {
  #connection: UpstreamConnection | null = null;
  #observedAtMs = NEVER;
  #replayedLsn: Lsn | null = null;
  #replayAdvancedAtMs = NEVER;

  /** Records that the port at `address` has answered a probe. */
  recordProbeAnswer(address: string, nowMs: number): void {
    const connection = this.#connection;
    if (connection?.address !== address) return;
    const { connectingSinceMs, unansweredSinceMs } = connection;
    if (connectingSinceMs === null && connection.smallAnswersMs >= SMALL_ANSWERS_MS_MAX) return;
    if (connectingSinceMs !== null && unansweredSinceMs !== null)
      connection.isReachableAgain ||=
        nowMs - Math.max(connectingSinceMs, unansweredSinceMs) >= SYN_BACKOFF_AFTER_MS;
    connection.unansweredSinceMs = null;
    // An answer from the port is no evidence for a stream that fails to deliver existing WAL, or for one that
    // has not started.
    if (connection.walOverdueSinceMs !== null || connectingSinceMs !== null) return;
    connection.smallAnswersMs += Math.min(nowMs - connection.aliveAtMs, SMALL_ANSWER_MS_MAX);
    connection.aliveAtMs = nowMs;
  }

  /** Records that the server at `address` has answered a probe with packets of full size. */
  recordFullSizeAnswer(address: string, nowMs: number): void {
    if (this.#connection?.address !== address) return;
    this.#connection.smallAnswersMs = 0;
    this.recordProbeAnswer(address, nowMs);
  }

  /** Records an observation, and returns the verdict on the stream. */
  observe(observation: StreamObservation, nowMs: number): StreamVerdict {
    const { postgres, upstream, patience } = observation;
    const standby = postgres.kind === "standby" ? postgres : null;
    const isConnecting =
      standby === null
        ? postgres.kind === "starting" && postgres.isWaitingForWal === true
        : standby.walReceiver?.upstream === "" && standby.isReplayingOwnWal !== true;
    const wasPaused = nowMs - this.#observedAtMs > OBSERVATION_GAP_MS_MAX;
    this.#observedAtMs = nowMs;
    if (upstream === null || (standby === null && !isConnecting)) {
      // One observation in which the server does not answer must not reset the duration of the silence.
      if (postgres.kind !== "unknown" && postgres.kind !== "unresponsive") this.#connection = null;
      const plainStatus = standby === null ? postgres : withStreamVerdict(standby, null, null);
      return {
        postgres: plainStatus,
        shouldProbe: false,
        shouldProbeAtFullSize: false,
        whyReconnect: null,
        isWalOverdue: false,
      };
    }
    if (this.#connection?.address !== upstream.address) this.#connection = newConnection(upstream, nowMs);
    const connection = this.#connection;
    if (wasPaused)
      [connection.unansweredSinceMs, connection.walOverdueSinceMs, connection.upstreamBlamelessUntilMs] = [
        null,
        null,
        nowMs,
      ];
    connection.connectingSinceMs = isConnecting ? (connection.connectingSinceMs ?? nowMs) : null;
    connection.isReachableAgain &&= isConnecting;
    const isStreaming = standby?.walReceiver?.status === "streaming";
    recordEvidenceOfLife(connection, isStreaming ? standby : null, upstream, nowMs);

    const timings = upstream.isFar
      ? REMOTE_TIMINGS
      : { ...LOCAL_TIMINGS, askAfterMs: patience.relayedContactMs };
    const withoutEvidenceMs = nowMs - connection.aliveAtMs;
    const needsProbe = isStreaming
      ? connection.walOverdueSinceMs === null &&
        withoutEvidenceMs >= timings.askEveryMs &&
        nowMs - confirmedAliveAtMs(connection, upstream) >= timings.askAfterMs
      : nowMs - (connection.connectingSinceMs ?? nowMs) >= timings.askEveryMs;
    const shouldProbe =
      needsProbe &&
      nowMs - connection.probedAtMs >= (upstream.isFar ? timings.askAfterMs : timings.askEveryMs);
    if (shouldProbe)
      [connection.probedAtMs, connection.unansweredSinceMs] = [nowMs, connection.unansweredSinceMs ?? nowMs];
    const shouldProbeAtFullSize =
      shouldProbe &&
      isStreaming &&
      connection.smallAnswersMs >= FULL_SIZE_PROBE_MS &&
      nowMs - connection.probedAtFullSizeAtMs >= FULL_SIZE_PROBE_MS;
    if (shouldProbeAtFullSize) connection.probedAtFullSizeAtMs = nowMs;
    const isOverdue =
      nowMs - (connection.walOverdueSinceMs ?? connection.unansweredSinceMs ?? nowMs) >= IN_TRANSIT_MS_MAX;
    const isSilent = withoutEvidenceMs >= timings.silentMs && isOverdue && (isStreaming || isConnecting);

    const isBehind = standby !== null && this.#recordReplay(connection, standby, observation, nowMs);
    const limitMs = Math.max(patience.streamMs, timings.redialMs);
    const whyReconnect =
      isBehind || observation.waitsForDisk ? null : decideReconnect(connection, upstream, limitMs, nowMs);
    if (whyReconnect !== null)
      [connection.reconnectedAtMs, connection.connectingSinceMs, connection.isReachableAgain] = [
        nowMs,
        null,
        false,
      ];
    const unfedMs =
      isStreaming && !isSilent
        ? null
        : Math.max(0, nowMs - Math.max(connection.suppliedAtMs, connection.upstreamBlamelessUntilMs));
    // The connection remains open, but after the timeout it must not be reported as streaming.
    const hasTimedOut = isStreaming && isSilent && withoutEvidenceMs >= limitMs && !observation.waitsForDisk;
    return {
      postgres:
        standby === null
          ? postgres
          : withStreamVerdict(standby, isSilent ? withoutEvidenceMs : null, unfedMs, hasTimedOut),
      shouldProbe,
      shouldProbeAtFullSize,
      whyReconnect,
      isWalOverdue:
        connection.walOverdueSinceMs !== null && !isBehind && nowMs - connection.suppliedAtMs < 2 * limitMs,
    };
  }

  /**
   * Records the progress of replay, and whether the standby itself is the cause of a lack of WAL.
   * @returns true if the standby has WAL that it has yet to replay.
   */
  #recordReplay(
    connection: UpstreamConnection,
    standby: StandbyStatus,
    { upstream, waitsForDisk, patience }: StreamObservation,
    nowMs: number,
  ): boolean {
    const { receivedLsn, replayedLsn, walReceiver, isReplayingOwnWal } = standby;
    if (replayedLsn !== this.#replayedLsn)
      [this.#replayedLsn, this.#replayAdvancedAtMs] = [replayedLsn, nowMs];
    // Replay may be waiting although `replayedLsn` is lower, because a stream may end inside a record.
    // PostgreSQL connects only when it has replayed all complete records.
    const isWaiting = walReceiver?.quiet?.isReplayed === true || connection.connectingSinceMs !== null;
    const isBehind = isReplayingOwnWal === true || (replayedLsn < receivedLsn && !isWaiting);
    const isAdvancing = nowMs - this.#replayAdvancedAtMs < RECENT_REPLAY_MS;
    // Without a WAL receiver, replay that makes no progress may only be waiting for the rest of a record.
    const isReplaying =
      isBehind && (isAdvancing || (connection.receivedLsn !== null && upstream?.wal != null));
    const isOutOfContact =
      nowMs - (upstream?.heardAtMs ?? NEVER) >= Math.max(patience.hostMs, LOCAL_TIMINGS.silentMs);
    const isInContactAgain = connection.isOutOfContact && !isOutOfContact;
    connection.isOutOfContact = isOutOfContact;
    if (isReplaying || waitsForDisk || isInContactAgain) connection.upstreamBlamelessUntilMs = nowMs;
    return isBehind;
  }
}

function newConnection({ address }: ObservedUpstream, nowMs: number): UpstreamConnection {
  return {
    address,
    aliveAtMs: nowMs,
    suppliedAtMs: nowMs,
    probedAtMs: NEVER,
    probedAtFullSizeAtMs: NEVER,
    smallAnswersMs: 0,
    unansweredSinceMs: null,
    walOverdueSinceMs: null,
    connectingSinceMs: null,
    isReachableAgain: false,
    reconnectedAtMs: NEVER,
    isOutOfContact: false,
    upstreamBlamelessUntilMs: nowMs,
    receivedLsn: null,
  };
}

/**
 * Records the evidence of life in the standby's stream and in the status of the upstream's member.
 * @param standby null if the standby is not streaming.
 */
function recordEvidenceOfLife(
  connection: UpstreamConnection,
  standby: StandbyStatus | null,
  { isFar, wal, heardAtMs }: ObservedUpstream,
  nowMs: number,
): void {
  const previousLsn = connection.receivedLsn;
  connection.receivedLsn = standby?.receivedLsn ?? null;
  if (standby === null) {
    connection.walOverdueSinceMs = null;
    return;
  }
  // For a standby that accepts no connection, only its position is known, so an advance of the position is
  // taken as the arrival of WAL.
  const quietMs = standby.walReceiver?.quiet?.forMs;
  const hasAdvanced = previousLsn !== standby.receivedLsn;
  const arrivedAtMs = quietMs !== undefined ? nowMs - quietMs : hasAdvanced ? nowMs : NEVER;
  const isBehindUpstream = wal !== null && wal.lsn > standby.receivedLsn;
  connection.walOverdueSinceMs =
    isBehindUpstream && !hasAdvanced ? (connection.walOverdueSinceMs ?? nowMs) : null;
  const isCaughtUp = wal !== null && !isBehindUpstream;
  connection.suppliedAtMs = Math.max(connection.suppliedAtMs, arrivedAtMs, isCaughtUp ? wal.atMs : NEVER);
  const aliveAtMs = Math.max(arrivedAtMs, isCaughtUp ? (heardAtMs ?? NEVER) : NEVER);
  // Small answers suffice for a server at another site: no failover waits for that stream, and that server's
  // `pg_hba.conf` may lack the rule for a probe of full size.
  connection.smallAnswersMs = isFar ? 0 : Math.min(connection.smallAnswersMs, nowMs - aliveAtMs);
  if (aliveAtMs <= connection.aliveAtMs) return;
  connection.aliveAtMs = aliveAtMs;
  if (aliveAtMs > (connection.unansweredSinceMs ?? nowMs)) connection.unansweredSinceMs = null;
}

/**
 * Returns the time from which the wait before a probe is measured. For an upstream in this cluster, the
 * port's answers do not restart that wait. So once probing has started, it repeats at the shorter interval,
 * and one late answer does not appear as silence.
 */
function confirmedAliveAtMs(
  { suppliedAtMs, aliveAtMs }: UpstreamConnection,
  { isFar, wal, heardAtMs }: ObservedUpstream,
): number {
  return isFar ? aliveAtMs : Math.max(suppliedAtMs, wal === null ? NEVER : (heardAtMs ?? NEVER));
}

/**
 * Returns the reason to reconnect, or null. After an outage, TCP waits about as long as the outage lasted
 * before it retransmits, whereas a new connection starts at once.
 */
function decideReconnect(
  connection: UpstreamConnection,
  { unacknowledgedMs }: ObservedUpstream,
  limitMs: number,
  nowMs: number,
): string | null {
  if (connection.isReachableAgain) return "the upstream can be reached again";
  const connectingMs = Math.round(nowMs - (connection.connectingSinceMs ?? nowMs));
  if (connectingMs >= Math.max(CONNECT_MS_MIN, limitMs)) return `no connection in ${connectingMs / 1_000} s`;
  if (connection.receivedLsn === null || nowMs - connection.reconnectedAtMs < limitMs) return null;
  if (unacknowledgedMs >= limitMs)
    return `the primary has received no acknowledgement for ${(unacknowledgedMs / 1_000).toFixed(1)} s`;
  const unfedMs = Math.round(nowMs - connection.suppliedAtMs);
  const isOverdue = nowMs - (connection.walOverdueSinceMs ?? nowMs) >= IN_TRANSIT_MS_MAX;
  return isOverdue && unfedMs >= limitMs
    ? `the upstream has more WAL, and none has arrived for ${(unfedMs / 1_000).toFixed(1)} s`
    : null;
}

function withStreamVerdict(
  standby: StandbyStatus,
  silentMs: number | null,
  unfedMs: number | null,
  hasTimedOut = false,
): StandbyStatus {
  const noWalField = unfedMs === null ? {} : { unfedMs: Math.round(unfedMs) };
  if (standby.walReceiver === null) return { ...standby, ...noWalField };
  const { upstream, status } = standby.walReceiver;
  const silentField = silentMs === null ? {} : { silentMs: Math.round(silentMs) };
  return {
    ...standby,
    ...noWalField,
    walReceiver: { upstream, status: hasTimedOut ? "silent" : status, ...silentField },
  };
}
