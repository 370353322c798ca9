/**
 * Tells a stream that is silent from one that is quiet, and says when to dial again. An idle upstream sends nothing, and PostgreSQL asks it
 * for a reply only halfway to ending the stream. So the signs of life come from elsewhere: from the upstream's member, and while that one
 * cannot tell, from the upstream's port.
 */
import type { Lsn } from "../../base/lsn.ts";
import type { Patience } from "../../cluster/failover/patience.ts";
import type { PostgresStatus, StandbyStatus } from "../../cluster/observation.ts";
import type { SeenUpstream } from "../../decision/replication/stream-ends.ts";

/** After how long without a sign the port is asked, how often, and from when on the upstream is silent. */
const NEAR = { askEveryMs: 300, silentMs: 900, redialMs: 0 };
const FAR = { askAfterMs: 4_000, askEveryMs: 1_000, silentMs: 6_000, redialMs: 10_000 };
/** An answer, or WAL that was announced, gets this long to arrive. */
const UNDER_WAY_MS = 200;
/** A port that has not answered for so long was out of reach, and the receiver's SYN backs off. */
const BACKOFF_MS = 1_000;
/** A name may stand for another address meanwhile. */
const CONNECT_MS_MIN = 5_000;
/** Replay that has moved within this time is under way. */
const MOVING_MS = 1_000;
/** Between looks that are further apart this host was paused, and knows nothing of the others. */
const OWN_PAUSE_MS = 3_000;

const NEVER = Number.NEGATIVE_INFINITY;

export interface StreamLook {
  readonly postgres: PostgresStatus;
  readonly upstream: SeenUpstream | null;
  readonly waitsForDisk: boolean;
  readonly patience: Patience;
}

export interface StreamVerdict {
  /** With `silentMs` and `unfedMs`. */
  readonly postgres: PostgresStatus;
  /** The upstream's port is to be asked now. */
  readonly asks: boolean;
  /** Why the WAL receiver is to be ended now. Null: it stays. */
  readonly whyRedial: string | null;
  /** The next look should come soon. */
  readonly isInDoubt: boolean;
}

/** What belongs to one upstream. */
interface Line {
  readonly address: string;
  /** The last sign of any kind. */
  signAtMs: number;
  /** When the standby had all that there was, or was receiving it. */
  fedAtMs: number;
  askedAtMs: number;
  /** The first question since the last sign. */
  unansweredSinceMs: number | null;
  lackingSinceMs: number | null;
  connectingSinceMs: number | null;
  /** The port answers again, and did not while the receiver was connecting. */
  isBack: boolean;
  redialledAtMs: number;
  isUnheard: boolean;
  /** Until then the standby itself was the reason that it got nothing, or the network between all members. */
  excusedAtMs: number;
  /** Null: it does not stream. */
  receivedLsn: Lsn | null;
}

export class StreamWatch {
  #line: Line | null = null;
  #lookedAtMs = NEVER;
  #replayedLsn: Lsn | null = null;
  #replayedAtMs = NEVER;

  /** The port at `address` has answered. */
  noteAnswer(address: string, nowMs: number): void {
    const line = this.#line;
    if (line?.address !== address) return;
    const { connectingSinceMs, unansweredSinceMs } = line;
    if (connectingSinceMs !== null && unansweredSinceMs !== null)
      line.isBack ||= nowMs - Math.max(connectingSinceMs, unansweredSinceMs) >= BACKOFF_MS;
    line.unansweredSinceMs = null;
    // It says nothing of a stream that keeps WAL back, or of one that has not begun.
    if (line.lackingSinceMs === null && connectingSinceMs === null) line.signAtMs = nowMs;
  }

  /** Adds a look. */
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
      // One look without an answer does not begin the silence anew.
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
    // The connection stays, but after the patience nobody may take it for a stream.
    const isOver = isStreaming && isSilent && signlessMs >= limitMs && !look.waitsForDisk;
    return {
      postgres: standby === null ? postgres : judged(standby, isSilent ? signlessMs : null, unfedMs, isOver),
      asks,
      whyRedial,
      isInDoubt: line.lackingSinceMs !== null && !isBehind && nowMs - line.fedAtMs < 2 * limitMs,
    };
  }

  /** @returns whether replay has WAL left. */
  #noteReplay(
    line: Line,
    standby: StandbyStatus,
    { upstream, waitsForDisk, patience }: StreamLook,
    nowMs: number,
  ): boolean {
    const { receivedLsn, replayedLsn, walReceiver, isReplayingOwnWal } = standby;
    if (replayedLsn !== this.#replayedLsn) [this.#replayedLsn, this.#replayedAtMs] = [replayedLsn, nowMs];
    // A stream may end inside a record, and PostgreSQL connects only when it has replayed all the others.
    const isWaiting = walReceiver?.quiet?.isReplayed === true || line.connectingSinceMs !== null;
    const isBehind = isReplayingOwnWal === true || (replayedLsn < receivedLsn && !isWaiting);
    const isMoving = nowMs - this.#replayedAtMs < MOVING_MS;
    // Without a receiver a replay that stands still may only lack the rest of a record.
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

/** @param standby null: it does not stream. */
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
  // Of a standby that gives no session only the position is known.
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

/** Once the port has to be asked, it is asked again sooner than at first: one late answer must not look like silence. */
function vouchedAtMs({ fedAtMs, signAtMs }: Line, { isFar, wal, heardAtMs }: SeenUpstream): number {
  return isFar ? signAtMs : Math.max(fedAtMs, wal === null ? NEVER : (heardAtMs ?? NEVER));
}

/** After an outage TCP waits about as long again before it tries. A new connection does not. */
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
