/**
 * Follows a fast shutdown of PostgreSQL, and decides how long it may take. The shutdown has three steps:
 * 1. The sessions exit.
 * 2. The checkpointer writes the shutdown checkpoint.
 * 3. The standbys confirm that they have received the checkpoint.
 *
 * Only progress in the step that the shutdown is waiting for extends the time limit. So a process that is
 * merely busy, such as an archiver with a backlog, does not prolong the shutdown. WAL senders that hold the
 * shutdown up are terminated, which keeps the shutdown clean.
 */
import { statSync } from "node:fs";
import { REPLICATION_ROLE } from "../../cluster/hba/hba-own.ts";
import { LINK_ROLE } from "../../cluster/site/link.ts";
import {
  allPostgresIn,
  childIdsOf,
  type OwnProcess,
  postgresChildrenOf,
  postgresIn,
  readProcess,
  signalOwnProcess,
} from "../../system/own-processes.ts";
import { clientSocketOf, keepConnectionsOf, openFilesOf } from "./client-socket.ts";
import { processTitle } from "./process-table.ts";
import { bytesReadAndWrittenBy, type ProgressWatch, procCounterOf, WORKER_TITLES } from "./progress-watch.ts";

const WAL_SEGMENT = /\/[0-9A-F]{24}$/;
const PAGE_BYTES = 8_192;
/**
 * How many bytes of catalog pages logical decoding may read besides WAL. A WAL sender that reads more than a
 * WAL segment plus this amount is taken to be rereading its last page, as it does while it waits for its
 * consumer's confirmation. Such a sender reads this amount within some hundredths of a second.
 */
const DECODING_CATALOG_READ_BYTES_MAX = 64 * 1024 * 1024;
/**
 * How long a logical consumer's connection stays open when its WAL sender is terminated, so that the consumer
 * can read what was sent. A shutdown that waits for the consumer gives it less time.
 */
const CONSUMER_READ_GRACE_MS = 10_000;

/** A WAL sender's counters of bytes read and of read calls, with the WAL segment that it had open. */
interface ReadCounters {
  readonly segment: string;
  readonly bytes: number;
  readonly calls: number;
}

export interface StopLimit {
  /** How long the shutdown may take. With `whileAdvancing`, this is how long it may go without progress. */
  readonly deadlineMs: number;
  readonly whileAdvancing?: true | undefined;
  /**
   * Only with `whileAdvancing`: if set, the work that a session still does is progress. This is for a stop
   * where a clean shutdown matters more than a short downtime.
   */
  readonly awaitsSessions?: true | undefined;
  /**
   * Only with `awaitsSessions`: returns whether a forced stop would empty unlogged tables. If so, even a
   * session that makes no progress extends the time limit.
   */
  readonly wouldLoseUnloggedRows?: (() => boolean) | undefined;
  /**
   * Only with `whileAdvancing`, for the shutdown of a host: the time that PostgreSQL gets to write its
   * shutdown checkpoint, even without progress.
   */
  readonly cleanWithinMs?: number | undefined;
  /**
   * If set, the WAL sender of a logical consumer is not terminated early when it has sent every change, so
   * the consumer can confirm the changes within the shutdown's time limit. `pg_upgrade` and the shutdown of a
   * host need this.
   */
  readonly awaitsConsumers?: true | undefined;
}

export interface FastStopOptions extends StopLimit {
  readonly headway: ProgressWatch | null;
  /** Null if the postmaster exited before it could be identified. */
  readonly postmaster: OwnProcess | null;
  readonly hasShutDown: () => boolean;
  /** Called once, when `hasSentAll` becomes true. */
  readonly onSentAll?: (() => void) | undefined;
}

/** How long a standby may take to confirm the last byte of WAL, once the shutdown checkpoint is written. */
const STANDBY_CONFIRM_GRACE_MS = 400;
/** How long a WAL sender with a full socket may make no progress before it is terminated. */
const SENDER_STUCK_MS = 1_000;
/**
 * The number of unacknowledged bytes from which a socket is treated as full. Linux gives no connection a
 * smaller send buffer.
 */
const FULL_SOCKET_BYTES_MIN = 16 * 1024;
/**
 * The extra time for the shutdown checkpoint to start, after the WAL senders that held it up were terminated.
 */
const CHECKPOINT_START_GRACE_MS = 1_000;
/**
 * The longest wait for sessions to exit, which is also how long `pg_ctl` waits. A query may ignore signals
 * for hours.
 */
const SESSIONS_EXIT_MS_MAX = 60_000;
/** Matches the titles of the processes that keep running after the sessions have exited. */
const NON_SESSION_PROCESS_TITLE = /^postgres: (?:\S+: )?(?:walsender |archiver\b|logger$|io worker\b)/;

interface TitledProcess extends OwnProcess {
  readonly title: string;
}

/**
 * The state of one fast shutdown. Its owner calls `pollCheckpoint` and `checkProgress` until the postmaster
 * has exited or `untilMs` has passed.
 */
export class FastStop {
  readonly #options: FastStopOptions;
  readonly #startedAtMs: number;
  #giveUpAtMs: number;
  #checkpointWrittenAtMs: number | null = null;
  /**
   * The process ids of the sessions that the first check found, and that have not exited. Later processes are
   * ignored, because they only refuse new connections.
   */
  #sessionPids: ReadonlySet<number> | null = null;
  readonly #senderProgress = new Map<number, { readonly fingerprint: string; readonly sinceMs: number }>();
  readonly #consumerWatches = new Map<number, ConsumerWatch>();
  /** The process ids of the members' WAL senders that the last check left running. */
  #memberSenderPids: readonly number[];
  #hasStandbyConfirmed = false;
  #hasSentAllWal = false;
  #hasStoppedCommitting = false;
  /**
   * The process ids of the consumers' WAL senders that `#terminateAllConsumers` has terminated. Null while
   * the consumers may still finish by themselves.
   */
  #terminatedConsumerPids: ReadonlySet<number> | null = null;

  /**
   * Must be called before the postmaster is signalled, because a standby may have confirmed everything, and
   * its WAL sender may have exited, by the first check.
   */
  constructor(options: FastStopOptions, nowMs: number) {
    const { postmaster, whileAdvancing } = options;
    const pids = postmaster !== null && whileAdvancing ? (childIdsOf(postmaster.pid) ?? []) : [];
    this.#memberSenderPids = pids.filter((pid) =>
      isSenderOfRole({ title: processTitle(pid) ?? "" }, REPLICATION_ROLE),
    );
    this.#options = options;
    this.#startedAtMs = nowMs;
    this.#giveUpAtMs = nowMs + options.deadlineMs;
  }

  /** The time at which the fast shutdown is given up, unless it makes progress before then. */
  get untilMs(): number {
    const { cleanWithinMs = 0 } = this.#options;
    return this.isCheckpointWritten
      ? this.#giveUpAtMs
      : Math.max(this.#giveUpAtMs, this.#startedAtMs + cleanWithinMs);
  }

  /**
   * True once every process that could commit has exited, and the postmaster starts no new one. It is
   * determined only for the shutdown of a host.
   */
  get hasStoppedCommitting(): boolean {
    return this.#hasStoppedCommitting;
  }

  /**
   * True once the shutdown checkpoint is written and the WAL senders of all members have exited. It is
   * determined only with `whileAdvancing`.
   */
  get hasSentAll(): boolean {
    return this.#hasSentAllWal;
  }

  get isCheckpointWritten(): boolean {
    return this.#checkpointWrittenAtMs !== null;
  }

  /**
   * Checks whether the shutdown checkpoint is written, and is cheap enough to run every few milliseconds.
   * Once the checkpoint is written, it signals the members' WAL senders to send the remaining WAL and exit.
   * Up to PostgreSQL 17, the postmaster sends that signal only after the checkpointer has unmapped all the
   * buffers that it wrote.
   */
  pollCheckpoint(nowMs: number): void {
    const { postmaster, hasShutDown, cleanWithinMs, deadlineMs } = this.#options;
    if (this.isCheckpointWritten) this.#checkMemberSendersExited();
    if (this.isCheckpointWritten || !hasShutDown()) return;
    this.#checkpointWrittenAtMs = nowMs;
    if (cleanWithinMs !== undefined) this.#giveUpAtMs = nowMs + deadlineMs;
    for (const pid of this.#memberSenderPids) {
      const sender = postmaster === null ? null : postgresIn(postmaster.directory, pid);
      if (sender !== null && isSenderOfRole({ title: processTitle(pid) ?? "" }, REPLICATION_ROLE))
        signalOwnProcess(sender, "SIGUSR2");
    }
  }

  #checkMemberSendersExited(): void {
    const { postmaster, whileAdvancing, onSentAll } = this.#options;
    if (this.#hasSentAllWal || whileAdvancing !== true || postmaster === null) return;
    const isSender = (pid: number) => isSenderOfRole({ title: processTitle(pid) ?? "" }, REPLICATION_ROLE);
    // The kernel's list of children may miss a process while others exit, so the known WAL senders are
    // checked as well.
    if (
      this.#memberSenderPids.some(isSender) ||
      postgresChildrenOf(postmaster).some(({ pid }) => isSender(pid))
    )
      return;
    this.#hasSentAllWal = true;
    onSentAll?.();
  }

  /**
   * Checks the progress of the shutdown, and terminates the WAL senders that hold it up.
   * @returns whether the time limit was extended.
   */
  checkProgress(nowMs: number): boolean {
    const {
      postmaster,
      headway: progressWatch,
      whileAdvancing,
      awaitsSessions,
      wouldLoseUnloggedRows: hasRowsAtStake,
      deadlineMs,
    } = this.#options;
    this.pollCheckpoint(nowMs);
    const processes = postmaster === null ? [] : allPostgresIn(postmaster.directory);
    const children = processes
      .filter(({ pid }) => pid !== postmaster?.pid)
      .map((child) => ({ ...child, title: processTitle(child.pid) ?? "" }));
    const senders = children.filter(({ title }) => title.includes(": walsender "));
    const isSending = this.#terminateStuckSenders(senders, nowMs);
    const awaitsConsumers =
      this.#options.awaitsConsumers === true || this.#options.cleanWithinMs !== undefined;
    if (!this.isCheckpointWritten && !awaitsConsumers) this.#terminateCaughtUpConsumers(senders);
    if (whileAdvancing !== true || progressWatch === null) return false;
    this.#hasStoppedCommitting ||=
      this.#options.cleanWithinMs !== undefined && hasStoppedCommitting(children);
    const sessions = children.filter(
      ({ pid, title }) => isSession(title) && this.#sessionPids?.has(pid) !== false,
    );
    const mayAwaitSessions = awaitsSessions === true && nowMs - this.#startedAtMs < SESSIONS_EXIT_MS_MAX;
    const isWorthWaiting = mayAwaitSessions && sessions.length > 0 && hasRowsAtStake?.() === true;
    if (isSending || isWorthWaiting || sessions.length < (this.#sessionPids?.size ?? 0))
      progressWatch.recordProgress(nowMs);
    else if (mayAwaitSessions)
      progressWatch.sampleExiting(
        [...sessions, ...senders.filter(({ pid }) => this.#terminatedConsumerPids?.has(pid))],
        nowMs,
      );
    this.#sessionPids = new Set(sessions.map(({ pid }) => pid));
    // While sessions remain, the checkpointer's work is not the shutdown's progress: it may be busy with a
    // timed checkpoint for minutes.
    if (sessions.length === 0 && !this.isCheckpointWritten) progressWatch.sampleWorker("checkpoint", nowMs);
    const before = this.#giveUpAtMs;
    this.#giveUpAtMs = Math.max(
      before,
      (progressWatch.advancedAtMs ?? Number.NEGATIVE_INFINITY) + deadlineMs,
    );
    if (nowMs >= this.#giveUpAtMs && sessions.length === 0 && this.#terminateAllConsumers(senders))
      this.#giveUpAtMs = nowMs + CHECKPOINT_START_GRACE_MS;
    return this.#giveUpAtMs > before;
  }

  /**
   * Terminates the WAL senders that hold the shutdown up. A fast shutdown finishes only when each standby has
   * confirmed all WAL. A frozen standby never does, and would delay the shutdown by `wal_sender_timeout`. So
   * a sender that still runs `STANDBY_CONFIRM_GRACE_MS` after the shutdown checkpoint is terminated. A sender
   * with a full socket also holds up the checkpoint itself, and is terminated once no data leaves the socket.
   *
   * @returns true if the grace period is over and no standby has the checkpoint yet, but one is still
   * receiving WAL. That standby's sender keeps running.
   */
  #terminateStuckSenders(senders: readonly TitledProcess[], nowMs: number): boolean {
    const hasExited = (pid: number) => !senders.some((each) => each.pid === pid);
    this.#hasStandbyConfirmed ||= this.isCheckpointWritten && this.#memberSenderPids.some(hasExited);
    const isGraceOver =
      nowMs - (this.#checkpointWrittenAtMs ?? Number.POSITIVE_INFINITY) >= STANDBY_CONFIRM_GRACE_MS;
    const isStandbyAwaited = this.#options.whileAdvancing === true && !this.#hasStandbyConfirmed;
    const runningMemberSenders = senders.filter((sender) => {
      const { unsentBytes = 0, unresponsiveMs = 0 } = clientSocketOf(sender.pid) ?? {};
      const isFull = unsentBytes >= FULL_SOCKET_BYTES_MIN;
      const noProgressMs = Math.max(unresponsiveMs, this.#noProgressMsOf(sender.pid, unsentBytes, nowMs));
      const isOfMember = isSenderOfRole(sender, REPLICATION_ROLE);
      const isNeeded = isStandbyAwaited && isOfMember && noProgressMs < STANDBY_CONFIRM_GRACE_MS;
      // No data leaves a logical consumer's socket while the consumer works through its own buffer. So a full
      // socket does not terminate its sender, which has time until `#terminateAllConsumers`.
      const mayBeReading = this.#options.whileAdvancing === true && isConsumerSender(sender);
      const shouldTerminate =
        (isGraceOver && !isNeeded) || (isFull && !mayBeReading && noProgressMs >= SENDER_STUCK_MS);
      if (shouldTerminate) signalOwnProcess(sender, "SIGTERM");
      return isOfMember && !shouldTerminate;
    });
    this.#memberSenderPids = runningMemberSenders.map(({ pid }) => pid);
    return isGraceOver && runningMemberSenders.length > 0;
  }

  /**
   * Terminates the WAL senders of logical consumers that were sent every change. PostgreSQL starts the
   * shutdown checkpoint only when each consumer has confirmed its last change, and many consumers confirm
   * only every few seconds.
   */
  #terminateCaughtUpConsumers(senders: readonly TitledProcess[]): void {
    for (const sender of senders.filter(isConsumerSender)) {
      const watch = this.#consumerWatches.get(sender.pid) ?? new ConsumerWatch(sender.pid);
      this.#consumerWatches.set(sender.pid, watch);
      if (watch.prepareTermination()) signalOwnProcess(sender, "SIGTERM");
    }
  }

  /** Returns how long a WAL sender has read no WAL, while no data has left its socket. */
  #noProgressMsOf(pid: number, unsentBytes: number, nowMs: number): number {
    // Each signal that wakes the sender causes a small read, so the count of bytes is rounded down.
    const fingerprint = `${unsentBytes} ${Math.floor(bytesReadAndWrittenBy(pid) / FULL_SOCKET_BYTES_MIN)}`;
    if (this.#senderProgress.get(pid)?.fingerprint !== fingerprint)
      this.#senderProgress.set(pid, { fingerprint, sinceMs: nowMs });
    return nowMs - (this.#senderProgress.get(pid)?.sinceMs ?? nowMs);
  }

  /**
   * Terminates the WAL senders of all outside consumers, at most once and only before the shutdown checkpoint
   * is written. That checkpoint does not start until each logical consumer has every change. An immediate
   * shutdown would terminate these senders too, and would cost a crash recovery.
   * @returns whether any sender was terminated.
   */
  #terminateAllConsumers(senders: readonly TitledProcess[]): boolean {
    if (this.#terminatedConsumerPids !== null || this.isCheckpointWritten) return false;
    const consumerSenders = senders.filter(isConsumerSender);
    this.#terminatedConsumerPids = new Set(consumerSenders.map(({ pid }) => pid));
    for (const sender of consumerSenders) signalOwnProcess(sender, "SIGTERM");
    return consumerSenders.length > 0;
  }
}

function isSenderOfRole({ title }: Pick<TitledProcess, "title">, role: string): boolean {
  return title.includes(`: walsender ${role} `);
}

/** Checks whether a WAL sender serves an outside consumer, and neither a member nor the other site. */
function isConsumerSender(sender: TitledProcess): boolean {
  return !isSenderOfRole(sender, REPLICATION_ROLE) && !isSenderOfRole(sender, LINK_ROLE);
}

/**
 * Checks whether no remaining process can commit. The background writer is treated as a session, and exits
 * only when the sessions do. The WAL sender of an outside consumer may run SQL, and so may commit.
 */
function hasStoppedCommitting(processes: readonly TitledProcess[]): boolean {
  const mayCommit = (each: TitledProcess) =>
    each.title.includes(": walsender ") ? isConsumerSender(each) : isSession(each.title);
  return processes.some(({ title }) => WORKER_TITLES.checkpoint.test(title)) && !processes.some(mayCommit);
}

/**
 * Checks whether the title is that of a session, or of any other process that must exit before the shutdown
 * checkpoint starts.
 */
function isSession(title: string): boolean {
  return !NON_SESSION_PROCESS_TITLE.test(title) && !WORKER_TITLES.checkpoint.test(title);
}

// During a shutdown no SQL session can ask for a logical consumer's position. So the behaviour of its WAL
// sender has to show that the consumer was sent every change, although it has not confirmed them.
//
// A quiet sender is no evidence: it may be decoding, or waiting for a standby or for free space in its
// socket. But a sender that has sent the last change before a shutdown does not sleep. It opens the last WAL
// segment and reads one page of it, again and again, until the consumer confirms.

/**
 * Watches whether one logical WAL sender reads the last WAL page again and again, which shows that it has
 * sent every change. Without this evidence the sender is left running, and the consumer gets the full time of
 * the shutdown.
 */
class ConsumerWatch {
  readonly #pid: number;
  #baseline: ReadCounters | null = null;
  #hasSentAllWal = false;

  constructor(pid: number) {
    this.#pid = pid;
  }

  /**
   * Samples the WAL sender once more. Nothing shows whether the consumer has read what was sent. Once the
   * connection is closed, the consumer's next status message fails, and its driver drops the unread data. So
   * the connection is kept open after the sender has exited.
   *
   * @returns true at most once, when the sender may be terminated.
   */
  prepareTermination(): boolean {
    if (this.#hasSentAllWal) return false;
    this.#hasSentAllWal = this.#isRereadingLastSegment();
    return this.#hasSentAllWal && keepConnectionsOf(this.#pid, CONSUMER_READ_GRACE_MS);
  }

  /**
   * Checks whether the sender has read far more than its open WAL segment holds, and has read it in whole
   * pages. Changes that were spilled to disk are read in other sizes.
   */
  #isRereadingLastSegment(): boolean {
    const io = readProcess(this.#pid, "io") ?? "";
    const segment = this.#findOpenSegment();
    if (segment === undefined) return false;
    const now = { segment, bytes: procCounterOf(io, "rchar"), calls: procCounterOf(io, "syscr") };
    const baseline = this.#baseline?.segment === segment ? this.#baseline : now;
    const [bytes, calls] = [now.bytes - baseline.bytes, now.calls - baseline.calls];
    const isInPages = Math.abs(bytes - calls * PAGE_BYTES) <= bytes / 100;
    this.#baseline = isInPages ? baseline : now;
    const segmentBytes = statSync(segment, { throwIfNoEntry: false })?.size ?? Number.POSITIVE_INFINITY;
    return isInPages && bytes > segmentBytes + DECODING_CATALOG_READ_BYTES_MAX;
  }

  /**
   * Returns the path of the WAL segment that the sender has open. The sender closes the segment between two
   * reads, so finding it takes a few attempts.
   */
  #findOpenSegment(): string | undefined {
    for (let attempts = 0; attempts < 10; attempts += 1) {
      const segment = openFilesOf(this.#pid).find(({ path }) => WAL_SEGMENT.test(path))?.path;
      if (segment !== undefined) return segment;
    }
    return undefined;
  }
}
