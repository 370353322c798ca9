/**
 * Follows a fast stop through PostgreSQL's steps: the sessions end, the checkpoint is written, the standbys confirm it. Only the step that
 * the stop waits for counts as its advance. So nothing that merely keeps busy holds it, such as an archiver with a backlog.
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
  signalOwn,
} from "../../system/own-processes.ts";
import { clientSocketOf, keepConnectionsOf, openFilesOf } from "./client-socket.ts";
import { bytesMovedBy, counter, type HeadwayWatch, WORKER_TITLES } from "./headway-watch.ts";
import { processTitle } from "./process-table.ts";

const WAL_SEGMENT = /\/[0-9A-F]{24}$/;
const PAGE_BYTES = 8_192;
/** Decoding also reads pages of catalogs. A sender that only waits reads this much in some hundredths of a second. */
const CATALOG_BYTES_MAX = 64 * 1024 * 1024;
/** So long a consumer has to read what was sent. A shutdown that waits for it gives it less. */
const READING_MS = 10_000;

interface Reading {
  readonly segment: string;
  readonly bytes: number;
  readonly calls: number;
}

export interface StopLimit {
  /** How long the stop may take; with `whileAdvancing`, how long it may stand still. */
  readonly deadlineMs: number;
  readonly whileAdvancing?: true | undefined;
  /** With `whileAdvancing`: a session that still works counts as an advance. For a stop whose clean end is worth more than a short pause. */
  readonly awaitsSessions?: true | undefined;
  /** With `awaitsSessions`: an end by force would empty unlogged tables, so a session that stands still counts too. */
  readonly hasRowsAtStake?: (() => boolean) | undefined;
  /** With `whileAdvancing`, for the end of a host: until its checkpoint is written it gets this time, however long it stands still. */
  readonly cleanWithinMs?: number | undefined;
  /** A logical consumer that has every change still gets the stop's time to confirm them, as `pg_upgrade` and the end of a host need. */
  readonly awaitsConsumers?: true | undefined;
}

export interface FastStopOptions extends StopLimit {
  readonly headway: HeadwayWatch | null;
  /** Null: it was gone too soon to ask. */
  readonly postmaster: OwnProcess | null;
  readonly hasShutDown: () => boolean;
  /** Called once, when `hasSentAll` becomes true. */
  readonly onSentAll?: (() => void) | undefined;
}

/** How long a standby may take to confirm the last byte. */
const SENDERS_GRACE_MS = 400;
const SENDER_STUCK_MS = 1_000;
/** Linux gives a connection no smaller buffer. */
const FULL_SOCKET_BYTES_MIN = 16 * 1024;
/** For the checkpoint to begin, once the senders that held it up are ended. */
const RELEASED_MS = 1_000;
/** A query may take no signal for hours. `pg_ctl` waits as long as this. */
const SESSIONS_MS_MAX = 60_000;
/** These outlive the sessions. */
const LATE_TITLE = /^postgres: (?:\S+: )?(?:walsender |archiver\b|logger$|io worker\b)/;

interface Sender extends OwnProcess {
  readonly title: string;
}

export class FastStop {
  readonly #options: FastStopOptions;
  readonly #beganAtMs: number;
  #untilMs: number;
  #writtenAtMs: number | null = null;
  /** Those that the first look found, and that have not ended. Later ones are only refused. */
  #sessions: ReadonlySet<number> | null = null;
  readonly #sent = new Map<number, { readonly sign: string; readonly sinceMs: number }>();
  readonly #consumers = new Map<number, ConsumerWatch>();
  /** The members' senders of the last look that were left to run. */
  #spared: readonly number[];
  #hasStandbyConfirmed = false;
  #hasSentAll = false;
  #commitsNoMore = false;
  /** The consumers' senders that were told to end. Null: they may still finish. */
  #released: ReadonlySet<number> | null = null;

  /** Before the signal: a standby may have confirmed everything by the first look. */
  constructor(options: FastStopOptions, nowMs: number) {
    const { postmaster, whileAdvancing } = options;
    const pids = postmaster !== null && whileAdvancing ? (childIdsOf(postmaster.pid) ?? []) : [];
    this.#spared = pids.filter((pid) => isOf({ title: processTitle(pid) ?? "" }, REPLICATION_ROLE));
    this.#options = options;
    this.#beganAtMs = nowMs;
    this.#untilMs = nowMs + options.deadlineMs;
  }

  /** When it is given up, unless it advances before. */
  get untilMs(): number {
    const { cleanWithinMs = 0 } = this.#options;
    return this.isWritten ? this.#untilMs : Math.max(this.#untilMs, this.#beganAtMs + cleanWithinMs);
  }

  /** At the end of a host: every process that could commit has ended, and the postmaster starts no other. */
  get commitsNoMore(): boolean {
    return this.#commitsNoMore;
  }

  /** As in `Headway`. Only with `whileAdvancing`. */
  get hasSentAll(): boolean {
    return this.#hasSentAll;
  }

  get isWritten(): boolean {
    return this.#writtenAtMs !== null;
  }

  /**
   * Cheap enough for every few milliseconds. Once the checkpoint is written, the members' senders are told to send the rest and end. Up to
   * PostgreSQL 17 the postmaster gives that signal only after the checkpointer has unmapped all the buffers that it wrote.
   */
  glance(nowMs: number): void {
    const { postmaster, hasShutDown, cleanWithinMs, deadlineMs } = this.#options;
    if (this.isWritten) this.#seeSenders();
    if (this.isWritten || !hasShutDown()) return;
    this.#writtenAtMs = nowMs;
    if (cleanWithinMs !== undefined) this.#untilMs = nowMs + deadlineMs;
    for (const pid of this.#spared) {
      const sender = postmaster === null ? null : postgresIn(postmaster.directory, pid);
      if (sender !== null && isOf({ title: processTitle(pid) ?? "" }, REPLICATION_ROLE))
        signalOwn(sender, "SIGUSR2");
    }
  }

  #seeSenders(): void {
    const { postmaster, whileAdvancing, onSentAll } = this.#options;
    if (this.#hasSentAll || whileAdvancing !== true || postmaster === null) return;
    const isSender = (pid: number) => isOf({ title: processTitle(pid) ?? "" }, REPLICATION_ROLE);
    // The list of children may miss one while others end.
    if (this.#spared.some(isSender) || postgresChildrenOf(postmaster).some(({ pid }) => isSender(pid)))
      return;
    this.#hasSentAll = true;
    onSentAll?.();
  }

  /** @returns whether it has got more time. */
  look(nowMs: number): boolean {
    const { postmaster, headway, whileAdvancing, awaitsSessions, hasRowsAtStake, deadlineMs } = this.#options;
    this.glance(nowMs);
    const all = postmaster === null ? [] : allPostgresIn(postmaster.directory);
    const titled = all
      .filter(({ pid }) => pid !== postmaster?.pid)
      .map((own) => ({ ...own, title: processTitle(own.pid) ?? "" }));
    const senders = titled.filter(({ title }) => title.includes(": walsender "));
    const isSending = this.#endSenders(senders, nowMs);
    const awaitsConsumers =
      this.#options.awaitsConsumers === true || this.#options.cleanWithinMs !== undefined;
    if (!this.isWritten && !awaitsConsumers) this.#endServedConsumers(senders);
    if (whileAdvancing !== true || headway === null) return false;
    this.#commitsNoMore ||= this.#options.cleanWithinMs !== undefined && isPastCommits(titled);
    const sessions = titled.filter(
      ({ pid, title }) => isSession(title) && this.#sessions?.has(pid) !== false,
    );
    const isPatient = awaitsSessions === true && nowMs - this.#beganAtMs < SESSIONS_MS_MAX;
    const isWorthWaiting = isPatient && sessions.length > 0 && hasRowsAtStake?.() === true;
    if (isSending || isWorthWaiting || sessions.length < (this.#sessions?.size ?? 0)) headway.note(nowMs);
    else if (isPatient)
      headway.lookAtEnding([...sessions, ...senders.filter(({ pid }) => this.#released?.has(pid))], nowMs);
    this.#sessions = new Set(sessions.map(({ pid }) => pid));
    // Before that the checkpointer may be at a timed checkpoint, for minutes.
    if (sessions.length === 0 && !this.isWritten) headway.look("checkpoint", nowMs);
    const before = this.#untilMs;
    this.#untilMs = Math.max(before, (headway.advancedAtMs ?? Number.NEGATIVE_INFINITY) + deadlineMs);
    if (nowMs >= this.#untilMs && sessions.length === 0 && this.#release(senders))
      this.#untilMs = nowMs + RELEASED_MS;
    return this.#untilMs > before;
  }

  /**
   * A fast stop ends once each standby has confirmed everything. One that is frozen never does, and would hold the stop up for
   * `wal_sender_timeout`: once the shutdown's checkpoint is written, a sender that is still there after a while is ended. One whose
   * socket is full holds up that checkpoint, too, and is ended once nothing leaves.
   *
   * @returns whether no standby has the checkpoint yet, and one is on its way there. Its sender is left to run.
   */
  #endSenders(senders: readonly Sender[], nowMs: number): boolean {
    const hasEnded = (pid: number) => !senders.some((each) => each.pid === pid);
    this.#hasStandbyConfirmed ||= this.isWritten && this.#spared.some(hasEnded);
    const isOver = nowMs - (this.#writtenAtMs ?? Number.POSITIVE_INFINITY) >= SENDERS_GRACE_MS;
    const isAwaited = this.#options.whileAdvancing === true && !this.#hasStandbyConfirmed;
    const spared = senders.filter((sender) => {
      const { unsentBytes = 0, muteMs = 0 } = clientSocketOf(sender.pid) ?? {};
      const isFull = unsentBytes >= FULL_SOCKET_BYTES_MIN;
      const stillMs = Math.max(muteMs, this.#stillMs(sender.pid, unsentBytes, nowMs));
      const isOfMember = isOf(sender, REPLICATION_ROLE);
      const isNeeded = isAwaited && isOfMember && stillMs < SENDERS_GRACE_MS;
      // Nothing leaves a consumer's socket while it works through its own buffer, so it has until `#release`.
      const mayBeReading = this.#options.whileAdvancing === true && isForeign(sender);
      const isToEnd = (isOver && !isNeeded) || (isFull && !mayBeReading && stillMs >= SENDER_STUCK_MS);
      if (isToEnd) signalOwn(sender, "SIGTERM");
      return isOfMember && !isToEnd;
    });
    this.#spared = spared.map(({ pid }) => pid);
    return isOver && spared.length > 0;
  }

  /** PostgreSQL begins the checkpoint only when each consumer has confirmed its last change, and many confirm only every few seconds. */
  #endServedConsumers(senders: readonly Sender[]): void {
    for (const sender of senders.filter(isForeign)) {
      const watch = this.#consumers.get(sender.pid) ?? new ConsumerWatch(sender.pid);
      this.#consumers.set(sender.pid, watch);
      if (watch.release()) signalOwn(sender, "SIGTERM");
    }
  }

  /** For how long a sender has read no WAL, and nothing has left its socket. */
  #stillMs(pid: number, unsentBytes: number, nowMs: number): number {
    // Each signal that wakes it is a small read.
    const sign = `${unsentBytes} ${Math.floor(bytesMovedBy(pid) / FULL_SOCKET_BYTES_MIN)}`;
    if (this.#sent.get(pid)?.sign !== sign) this.#sent.set(pid, { sign, sinceMs: nowMs });
    return nowMs - (this.#sent.get(pid)?.sinceMs ?? nowMs);
  }

  /**
   * The checkpoint does not begin before each logical consumer has everything. An immediate stop would end their senders, too, and cost a crash
   * recovery. @returns whether any was ended.
   */
  #release(senders: readonly Sender[]): boolean {
    if (this.#released !== null || this.isWritten) return false;
    const others = senders.filter(isForeign);
    this.#released = new Set(others.map(({ pid }) => pid));
    for (const sender of others) signalOwn(sender, "SIGTERM");
    return others.length > 0;
  }
}

function isOf({ title }: Pick<Sender, "title">, role: string): boolean {
  return title.includes(`: walsender ${role} `);
}

function isForeign(sender: Sender): boolean {
  return !isOf(sender, REPLICATION_ROLE) && !isOf(sender, LINK_ROLE);
}

/** The background writer counts as a session, and ends only with them. Another's sender may run SQL. */
function isPastCommits(processes: readonly Sender[]): boolean {
  const mayCommit = (each: Sender) =>
    each.title.includes(": walsender ") ? isForeign(each) : isSession(each.title);
  return processes.some(({ title }) => WORKER_TITLES.checkpoint.test(title)) && !processes.some(mayCommit);
}

/** Or any other process that has to end before the checkpoint begins. */
function isSession(title: string): boolean {
  return !LATE_TITLE.test(title) && !WORKER_TITLES.checkpoint.test(title);
}

// Tells in a shutdown that a logical consumer was sent every change, although it has not confirmed them. No session can ask by then.
//
// A quiet sender is no evidence: it may be decoding, or waiting for a standby or for room in its socket. But a sender that has sent the last
// change of a shutdown does not sleep. It opens the last WAL segment and reads one page of it, again and again, until the consumer confirms.

/** Watches one WAL sender. Where the signs are missing, it says no, and the consumer gets the shutdown's whole time. */
class ConsumerWatch {
  readonly #pid: number;
  #since: Reading | null = null;
  #hasSentAll = false;

  constructor(pid: number) {
    this.#pid = pid;
  }

  /**
   * Adds a look. Nothing shows whether the consumer has read what was sent, and once its connection is closed, its next status message
   * fails, and its driver drops the rest. So the connection is kept open beyond the sender's end.
   *
   * @returns true once, when the sender may be ended.
   */
  release(): boolean {
    if (this.#hasSentAll) return false;
    this.#hasSentAll = this.#isRereading();
    return this.#hasSentAll && keepConnectionsOf(this.#pid, READING_MS);
  }

  /** The sender has read far more than its one segment holds, in whole pages. Changes that were spilled to disk are read in other sizes. */
  #isRereading(): boolean {
    const io = readProcess(this.#pid, "io") ?? "";
    const segment = this.#openSegment();
    if (segment === undefined) return false;
    const now = { segment, bytes: counter(io, "rchar"), calls: counter(io, "syscr") };
    const since = this.#since?.segment === segment ? this.#since : now;
    const [bytes, calls] = [now.bytes - since.bytes, now.calls - since.calls];
    const isInPages = Math.abs(bytes - calls * PAGE_BYTES) <= bytes / 100;
    this.#since = isInPages ? since : now;
    const segmentBytes = statSync(segment, { throwIfNoEntry: false })?.size ?? Number.POSITIVE_INFINITY;
    return isInPages && bytes > segmentBytes + CATALOG_BYTES_MAX;
  }

  /** The segment is closed between two reads, so it takes a few tries to see it. */
  #openSegment(): string | undefined {
    for (let tries = 0; tries < 10; tries += 1) {
      const segment = openFilesOf(this.#pid).find(({ path }) => WAL_SEGMENT.test(path))?.path;
      if (segment !== undefined) return segment;
    }
    return undefined;
  }
}
