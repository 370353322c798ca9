/**
 * Distinguishes a *silent* replication stream, whose upstream is dead or unreachable, from an idle one, and
 * decides when the WAL receiver must reconnect.
 *
 * An idle upstream sends nothing, and PostgreSQL requests a reply from it only after half of
 * `wal_receiver_timeout`. So the evidence that the upstream is alive comes from elsewhere. It comes from the
 * status of the upstream's member, and while there is no recent status, from probing the upstream's port.
 */
import type { Lsn } from "../../base/lsn.ts";
import type { Patience } from "../../cluster/failover/patience.ts";
import type { PostgresStatus, StandbyStatus } from "../../cluster/observation.ts";
import type { SeenUpstream } from "../../decision/replication/stream-ends.ts";

/**
 * The timings for an upstream in this cluster:
 * - `askEveryMs` is the interval between probes of the port.
 * - `silentMs` is the time without evidence of life after which the upstream is silent.
 * - `redialMs` is the least time before a reconnect.
 */
const NEAR = { askEveryMs: 300, silentMs: 900, redialMs: 0 };
/**
 * The timings for an upstream at another site. `askAfterMs` is the time without evidence of life after which
 * the port is probed, and also the interval between those probes.
 */
const FAR = { askAfterMs: 4_000, askEveryMs: 1_000, silentMs: 6_000, redialMs: 10_000 };
/** The time that a probe's answer, or WAL that the upstream is known to have, may take to arrive. */
const UNDER_WAY_MS = 200;
/**
 * A port that has not answered for this duration was unreachable. The WAL receiver's SYN packets are then in
 * TCP's backoff, so a new connection is faster.
 */
const BACKOFF_MS = 1_000;
/**
 * The least time that a connection attempt is given. It is then restarted, because the host name may resolve
 * to another address by then.
 */
const CONNECT_MS_MIN = 5_000;
/** Replay that has advanced within this time is treated as making progress. */
const MOVING_MS = 1_000;
/**
 * If two observations are further apart than this limit, this host itself was paused, and knows nothing about
 * the others during that time.
 */
const OWN_PAUSE_MS = 3_000;

const NEVER = Number.NEGATIVE_INFINITY;

export interface StreamLook {
  readonly postgres: PostgresStatus;
  readonly upstream: SeenUpstream | null;
  readonly waitsForDisk: boolean;
  readonly patience: Patience;
}

export interface StreamVerdict {
  /** The server's status, with `silentMs` and `unfedMs` (the time without WAL) added. */
  readonly postgres: PostgresStatus;
  /** True if the upstream's port is to be probed at once. */
  readonly asks: boolean;
  /**
   * The reason to terminate the WAL receiver, so that PostgreSQL reconnects. Null if the receiver is to keep
   * running.
   */
  readonly whyRedial: string | null;
  /** True if the next observation should come soon, because WAL that the upstream has is not arriving. */
  readonly isInDoubt: boolean;
}

/** The state of the connection to one upstream. */
interface Line {
  readonly address: string;
  /** The time of the last evidence, of any kind, that the upstream is alive. */
  signAtMs: number;
  /** The last time at which the standby had all of the upstream's WAL, or was receiving WAL. */
  fedAtMs: number;
  askedAtMs: number;
  /** The time of the first probe since the last evidence of life. Null if no probe is unanswered. */
  unansweredSinceMs: number | null;
  /** Since when the upstream has had more WAL, and none has arrived. Null if no WAL is overdue. */
  lackingSinceMs: number | null;
  connectingSinceMs: number | null;
  /** True if the port answers again, after it did not answer while the WAL receiver was connecting. */
  isBack: boolean;
  redialledAtMs: number;
  /** True if there was no recent contact with the upstream's member at the last observation. */
  isUnheard: boolean;
  /**
   * Until this time, a lack of WAL was not the upstream's fault. The cause was the standby itself, or the
   * network between all members.
   */
  excusedAtMs: number;
  /** The LSN that the standby had received at the last observation. Null if the standby was not streaming. */
  receivedLsn: Lsn | null;
}

export class StreamWatch {
  #line: Line | null = null;
  #lookedAtMs = NEVER;
  #replayedLsn: Lsn | null = null;
  #replayedAtMs = NEVER;

  /** Records that the port at `address` has answered a probe. */
  noteAnswer(address: string, nowMs: number): void {
    const line = this.#line;
    if (line?.address !== address) return;
    const { connectingSinceMs, unansweredSinceMs } = line;
    if (connectingSinceMs !== null && unansweredSinceMs !== null)
      line.isBack ||= nowMs - Math.max(connectingSinceMs, unansweredSinceMs) >= BACKOFF_MS;
    line.unansweredSinceMs = null;
    // An answer from the port is no evidence for a stream that fails to deliver existing WAL, or for one that
    // has not started.
    if (line.lackingSinceMs === null && connectingSinceMs === null) line.signAtMs = nowMs;
  }

  /** Records an observation, and returns the verdict on the stream. */
  note(look: StreamLook, nowMs: number): StreamVerdict {
    const { postgres, upstream, patience } = look;
    const standby = postgres.kind === "standby" ? postgres : null;
    const isConnecting =
      standby === null
        ? postgres.kind === "starting" && postgres.isWaitingForWal === true
        : standby.walReceiver?.upstream === "" && standby.isReplayingOwnWal !== true;
    const wasPaused = nowMs - this.#lookedAtMs > OWN_PAUSE_MS;
    this.#lookedAtMs = nowMs;
    if (upstream === null || (standby === null && !isConnecting)) {
      // One observation in which the server does not answer must not reset the duration of the silence.
      if (postgres.kind !== "unknown" && postgres.kind !== "unresponsive") this.#line = null;
      const plain = standby === null ? postgres : judged(standby, null, null);
      return { postgres: plain, asks: false, whyRedial: null, isInDoubt: false };
    }
    if (this.#line?.address !== upstream.address) this.#line = newLine(upstream, nowMs);
    const line = this.#line;
    if (wasPaused) [line.unansweredSinceMs, line.lackingSinceMs, line.excusedAtMs] = [null, null, nowMs];
    line.connectingSinceMs = isConnecting ? (line.connectingSinceMs ?? nowMs) : null;
    line.isBack &&= isConnecting;
    const isStreaming = standby?.walReceiver?.status === "streaming";
    noteSigns(line, isStreaming ? standby : null, upstream, nowMs);

    const times = upstream.isFar ? FAR : { ...NEAR, askAfterMs: patience.hearsayMs };
    const signlessMs = nowMs - line.signAtMs;
    const wantsSign = isStreaming
      ? line.lackingSinceMs === null &&
        signlessMs >= times.askEveryMs &&
        nowMs - vouchedAtMs(line, upstream) >= times.askAfterMs
      : nowMs - (line.connectingSinceMs ?? nowMs) >= times.askEveryMs;
    const asks =
      wantsSign && nowMs - line.askedAtMs >= (upstream.isFar ? times.askAfterMs : times.askEveryMs);
    if (asks) [line.askedAtMs, line.unansweredSinceMs] = [nowMs, line.unansweredSinceMs ?? nowMs];
    const isOwed = nowMs - (line.lackingSinceMs ?? line.unansweredSinceMs ?? nowMs) >= UNDER_WAY_MS;
    const isSilent = signlessMs >= times.silentMs && isOwed && (isStreaming || isConnecting);

    const isBehind = standby !== null && this.#noteReplay(line, standby, look, nowMs);
    const limitMs = Math.max(patience.streamMs, times.redialMs);
    const whyRedial = isBehind || look.waitsForDisk ? null : decideRedial(line, upstream, limitMs, nowMs);
    if (whyRedial !== null) [line.redialledAtMs, line.connectingSinceMs, line.isBack] = [nowMs, null, false];
    const unfedMs =
      isStreaming && !isSilent ? null : Math.max(0, nowMs - Math.max(line.fedAtMs, line.excusedAtMs));
    // The connection remains open, but after the timeout it must not be reported as streaming.
    const isOver = isStreaming && isSilent && signlessMs >= limitMs && !look.waitsForDisk;
    return {
      postgres: standby === null ? postgres : judged(standby, isSilent ? signlessMs : null, unfedMs, isOver),
      asks,
      whyRedial,
      isInDoubt: line.lackingSinceMs !== null && !isBehind && nowMs - line.fedAtMs < 2 * limitMs,
    };
  }

  /**
   * Records the progress of replay, and whether the standby itself is the cause of a lack of WAL.
   * @returns true if the standby has WAL that it has yet to replay.
   */
  #noteReplay(
    line: Line,
    standby: StandbyStatus,
    { upstream, waitsForDisk, patience }: StreamLook,
    nowMs: number,
  ): boolean {
    const { receivedLsn, replayedLsn, walReceiver, isReplayingOwnWal } = standby;
    if (replayedLsn !== this.#replayedLsn) [this.#replayedLsn, this.#replayedAtMs] = [replayedLsn, nowMs];
    // Replay may be waiting although `replayedLsn` is lower, because a stream may end inside a record.
    // PostgreSQL connects only when it has replayed all complete records.
    const isWaiting = walReceiver?.quiet?.isReplayed === true || line.connectingSinceMs !== null;
    const isBehind = isReplayingOwnWal === true || (replayedLsn < receivedLsn && !isWaiting);
    const isMoving = nowMs - this.#replayedAtMs < MOVING_MS;
    // Without a WAL receiver, replay that makes no progress may only be waiting for the rest of a record.
    const isReplaying = isBehind && (isMoving || (line.receivedLsn !== null && upstream?.wal != null));
    const isUnheard = nowMs - (upstream?.heardAtMs ?? NEVER) >= Math.max(patience.hostMs, NEAR.silentMs);
    const isHeardAgain = line.isUnheard && !isUnheard;
    line.isUnheard = isUnheard;
    if (isReplaying || waitsForDisk || isHeardAgain) line.excusedAtMs = nowMs;
    return isBehind;
  }
}

function newLine({ address }: SeenUpstream, nowMs: number): Line {
  return {
    address,
    signAtMs: nowMs,
    fedAtMs: nowMs,
    askedAtMs: NEVER,
    unansweredSinceMs: null,
    lackingSinceMs: null,
    connectingSinceMs: null,
    isBack: false,
    redialledAtMs: NEVER,
    isUnheard: false,
    excusedAtMs: nowMs,
    receivedLsn: null,
  };
}

/**
 * Records the evidence of life in the standby's stream and in the status of the upstream's member.
 * @param standby null if the standby is not streaming.
 */
function noteSigns(
  line: Line,
  standby: StandbyStatus | null,
  { wal, heardAtMs }: SeenUpstream,
  nowMs: number,
): void {
  const before = line.receivedLsn;
  line.receivedLsn = standby?.receivedLsn ?? null;
  if (standby === null) {
    line.lackingSinceMs = null;
    return;
  }
  // For a standby that accepts no connection, only its position is known, so an advance of the position is
  // taken as the arrival of WAL.
  const quietMs = standby.walReceiver?.quiet?.forMs;
  const hasMoved = before !== standby.receivedLsn;
  const arrivedAtMs = quietMs !== undefined ? nowMs - quietMs : hasMoved ? nowMs : NEVER;
  const isLacking = wal !== null && wal.lsn > standby.receivedLsn;
  line.lackingSinceMs = isLacking && !hasMoved ? (line.lackingSinceMs ?? nowMs) : null;
  const isVouched = wal !== null && !isLacking;
  line.fedAtMs = Math.max(line.fedAtMs, arrivedAtMs, isVouched ? wal.atMs : NEVER);
  const signAtMs = Math.max(arrivedAtMs, isVouched ? (heardAtMs ?? NEVER) : NEVER);
  if (signAtMs <= line.signAtMs) return;
  line.signAtMs = signAtMs;
  if (signAtMs > (line.unansweredSinceMs ?? nowMs)) line.unansweredSinceMs = null;
}

/**
 * Returns the time from which the wait before a probe is measured. For an upstream in this cluster, the
 * port's answers do not restart that wait. So once probing has started, it repeats at the shorter interval,
 * and one late answer does not appear as silence.
 */
function vouchedAtMs({ fedAtMs, signAtMs }: Line, { isFar, wal, heardAtMs }: SeenUpstream): number {
  return isFar ? signAtMs : Math.max(fedAtMs, wal === null ? NEVER : (heardAtMs ?? NEVER));
}

/**
 * Returns the reason to reconnect, or null. After an outage, TCP waits about as long as the outage lasted
 * before it retransmits, whereas a new connection starts at once.
 */
function decideRedial(
  line: Line,
  { unacknowledgedMs }: SeenUpstream,
  limitMs: number,
  nowMs: number,
): string | null {
  if (line.isBack) return "the upstream can be reached again";
  const connectingMs = Math.round(nowMs - (line.connectingSinceMs ?? nowMs));
  if (connectingMs >= Math.max(CONNECT_MS_MIN, limitMs)) return `no connection in ${connectingMs / 1_000} s`;
  if (line.receivedLsn === null || nowMs - line.redialledAtMs < limitMs) return null;
  if (unacknowledgedMs >= limitMs)
    return `the primary has received no acknowledgement for ${(unacknowledgedMs / 1_000).toFixed(1)} s`;
  const unfedMs = Math.round(nowMs - line.fedAtMs);
  const isOwed = nowMs - (line.lackingSinceMs ?? nowMs) >= UNDER_WAY_MS;
  return isOwed && unfedMs >= limitMs
    ? `the upstream has more WAL, and none has arrived for ${(unfedMs / 1_000).toFixed(1)} s`
    : null;
}

function judged(
  standby: StandbyStatus,
  silentMs: number | null,
  unfedMs: number | null,
  isOver = false,
): StandbyStatus {
  const unfed = unfedMs === null ? {} : { unfedMs: Math.round(unfedMs) };
  if (standby.walReceiver === null) return { ...standby, ...unfed };
  const { upstream, status } = standby.walReceiver;
  const silent = silentMs === null ? {} : { silentMs: Math.round(silentMs) };
  return { ...standby, ...unfed, walReceiver: { upstream, status: isOver ? "silent" : status, ...silent } };
}
